//! Fault injection for tunnel endpoints.

use super::*;

impl TunnelEndpoint {
    /// From here on nothing is sent or received, as if the host had lost power.
    pub fn freeze(&self) {
        self.quic.iter().for_each(quic::QuicEndpoint::freeze);
        self.tls.iter().for_each(|tls| tls.freeze(true));
    }

    /// Resumes sending and receiving, as if the host had only been slow.
    pub fn thaw(&self) {
        self.quic.iter().for_each(quic::QuicEndpoint::thaw);
        self.tls.iter().for_each(|tls| tls.freeze(false));
    }
}
