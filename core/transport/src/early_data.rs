//! Which of a TCP client's first bytes a source gateway sends before the destination gateway has
//! accepted the connection.
//!
//! Sending them saves a round trip. But if the destination gateway then goes silent, it may have
//! delivered them. The connection can fail over only if they carry no application data, and merely
//! begin a handshake that the first server will never finish.

/// PostgreSQL's SSLRequest message, which precedes TLS (Frontend/Backend Protocol).
pub const POSTGRES_SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EarlyDataPolicy {
    /// Only the first message of a known handshake.
    Handshakes,
    /// Any bytes, even if the connection then cannot fail over.
    All,
}

/// The start of a client's bytes that is sent early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EarlyData {
    pub length: usize,
    /// Whether the connection may still fail over after these bytes were sent.
    pub may_resend: bool,
}

impl EarlyData {
    const NONE: Self = Self { length: 0, may_resend: true };
}

impl EarlyDataPolicy {
    /// `is_enabled` is the setting `tunnel.earlyData`. On a short path, looking for a handshake
    /// would cost about as much time as it saves.
    pub fn new(is_enabled: bool, is_long_path: impl FnOnce() -> bool) -> Option<Self> {
        if is_enabled { Some(Self::All) } else { is_long_path().then_some(Self::Handshakes) }
    }

    /// What to send of `first`, the bytes that the client has sent so far. `None` until that is
    /// known; a post-quantum ClientHello, for example, arrives in two segments.
    pub fn select(self, first: &[u8]) -> Option<EarlyData> {
        match (handshake_length(first), self) {
            _ if first.is_empty() => None,
            (Some(length), _) => {
                (length <= first.len()).then_some(EarlyData { length, may_resend: true })
            }
            (None, Self::All) => Some(EarlyData { length: first.len(), may_resend: false }),
            (None, Self::Handshakes) => Some(EarlyData::NONE),
        }
    }
}

fn handshake_length(first: &[u8]) -> Option<usize> {
    if first.starts_with(&POSTGRES_SSL_REQUEST) {
        return Some(POSTGRES_SSL_REQUEST.len());
    }
    client_hello_length(first)
}

/// The end of the TLS ClientHello that `first` begins with, or of its first record (RFC 8446, 5.1
/// and 4.1.2). Any 0-RTT data follows in other records.
fn client_hello_length(first: &[u8]) -> Option<usize> {
    const HANDSHAKE: u8 = 22;
    const CLIENT_HELLO: u8 = 1;
    const RECORD_HEADER_BYTES: usize = 5;
    const MESSAGE_HEADER_BYTES: usize = 4;
    let &[HANDSHAKE, 3, 0..=3, record_high, record_low, CLIENT_HELLO, 0, high, low, 3, 0..=3] =
        first.first_chunk()?
    else {
        return None;
    };
    let record = usize::from(u16::from_be_bytes([record_high, record_low]));
    let message = MESSAGE_HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]));
    Some(RECORD_HEADER_BYTES + record.min(message))
}

#[cfg(test)]
mod tests;
