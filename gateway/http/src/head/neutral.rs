//! The neutral form of a message head, in which HTTP/2 messages cross the gateway and the tunnel.
//!
//! ```text
//!   flags (1 byte) | "METHOD TARGET" or "STATUS" CRLF | "name: value" CRLF ... | CRLF
//! ```
//!
//! The flags byte is a control character, which no HTTP/1.1 message may start with. A neutral head
//! has no connection or framing headers: the flags say whether frames follow.

use bytes::{BufMut, BytesMut};

use super::count_printable;
use crate::error::CodecError;

const MARK: u8 = 0x10;
const HAS_BODY: u8 = 1;
const IS_LAST: u8 = 2;

/// The first byte of a neutral head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flags {
    /// Frames follow the head.
    pub has_body: bool,
    /// The sender accepts no further request on this tunnel stream.
    pub is_last: bool,
}

impl Flags {
    /// `None` if `head` is not in the neutral form.
    pub fn parse(head: &[u8]) -> Option<Self> {
        let byte = head.first().filter(|byte| *byte & !(HAS_BODY | IS_LAST) == MARK)?;
        Some(Self { has_body: byte & HAS_BODY != 0, is_last: byte & IS_LAST != 0 })
    }

    pub fn write(self, out: &mut BytesMut) {
        let has_body = if self.has_body { HAS_BODY } else { 0 };
        let is_last = if self.is_last { IS_LAST } else { 0 };
        out.put_u8(MARK | has_body | is_last);
    }
}

/// Splits off the first line, which must end with CR LF and have no control character but tabs.
pub(crate) fn split_line(bytes: &[u8]) -> Result<(&[u8], &[u8]), CodecError> {
    let is_control = |byte: &u8| (*byte < b' ' && *byte != b'\t') || *byte == 0x7f;
    let skipped = count_printable(bytes);
    let end =
        skipped + bytes[skipped..].iter().position(is_control).ok_or(CodecError::Truncated)?;
    let rest = bytes[end..].strip_prefix(b"\r\n").ok_or(CodecError::HeaderValue)?;
    Ok((&bytes[..end], rest))
}
