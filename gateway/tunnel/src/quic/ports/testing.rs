//! Simulates a host that has lost power.

use super::*;

impl QuicEndpoint {
    /// From here on nothing is sent or received.
    pub fn freeze(&self) {
        self.each(endpoint::SocketEndpoint::freeze);
    }

    /// Resumes sending and receiving, as if the host had only been slow.
    pub fn thaw(&self) {
        self.each(endpoint::SocketEndpoint::thaw);
    }

    fn each(&self, act: impl Fn(&endpoint::SocketEndpoint)) {
        [Some(&self.listener), self.dialer.as_ref()].into_iter().flatten().for_each(act);
    }
}
