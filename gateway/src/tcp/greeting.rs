//! Whether the servers of a port speak before their clients.

use std::cell::Cell;

#[derive(Debug, Default)]
pub(crate) struct Greeting(Cell<bool>);

impl Greeting {
    pub(crate) fn has_come(&self) -> bool {
        self.0.get()
    }

    /// Takes the first bytes of a server whose client has said nothing. Servers of HTTP say
    /// something, too: that they have waited long enough, or their settings of HTTP/2.
    pub(super) fn hear(&self, first: &[u8]) {
        let is_settings = matches!(first, [0, 0, _, 4, 0, 0, 0, 0, 0, ..]);
        self.0.set(!first.starts_with(b"HTTP/") && !is_settings);
    }
}
