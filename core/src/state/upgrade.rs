//! Up to which format the members may store.

use rialto_types::format::Format;

use super::{Effect, State, Success};

impl State {
    /// The format from which there is no way back, whether or not anything uses it.
    pub fn agreed_format(&self) -> Format {
        self.agreed
    }

    /// The format of the state's bytes. Releases that agreed on none show theirs by what is in use.
    pub fn stored_format(&self) -> Format {
        if self.agreed == Format::CURRENT { self.agreed } else { self.agreed.max(self.format()) }
    }

    pub(super) fn finish_upgrade(&mut self, format: Format) -> Effect {
        if format <= self.agreed {
            return Effect::new(Success::Accepted, String::new());
        }
        self.agreed = format;
        let summary = format!("finished the upgrade to format {}", format.number());
        Effect::new(Success::Accepted, summary).audited()
    }
}
