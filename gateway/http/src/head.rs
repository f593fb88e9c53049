//! Request and response heads, parsed from HTTP/1.1 or the neutral form and validated. A head is
//! stored as bytes plus offsets, so forwarding copies each header once and allocates nothing per
//! header. A request's head can be edited in that form.

use std::mem::MaybeUninit;

use crate::config;
use bytes::{Bytes, BytesMut};

use super::error::CodecError;
use crate::limits;

mod headers;
pub mod neutral;
mod request;
mod response;

pub use headers::WEBSOCKET;
pub(crate) use headers::{HeaderKind, HeaderList, classify, is_token, parse_length};
pub use request::RequestHead;
pub use response::{ResponseHead, reason_phrase};

/// A range within the bytes of a head, whose size limit is far below `u32::MAX`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ByteRange {
    start: u32,
    end: u32,
}

impl ByteRange {
    /// `part` must be a slice of `whole`, or empty.
    fn locate(part: &[u8], whole: &[u8]) -> Self {
        if part.is_empty() {
            return Self::default();
        }
        let start = part.as_ptr().addr().wrapping_sub(whole.as_ptr().addr());
        assert!(start + part.len() <= whole.len(), "a span lies inside its head");
        Self::new(start, part.len())
    }

    fn new(start: usize, length: usize) -> Self {
        let narrow = |position: usize| u32::try_from(position).expect("heads are below 4 GiB");
        Self { start: narrow(start), end: narrow(start + length) }
    }

    /// Removes this range from the end of `prefix`, which begins where the head does. `None` if it
    /// does not end there.
    fn strip_from(self, prefix: &[u8]) -> Option<&[u8]> {
        (prefix.len() == self.end as usize).then(|| &prefix[..self.start as usize])
    }

    fn len(self) -> usize {
        (self.end - self.start) as usize
    }

    fn get(self, whole: &[u8]) -> &[u8] {
        &whole[self.start as usize..self.end as usize]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpVersion {
    Http10,
    Http11,
    /// The message is in the neutral form.
    Http2,
}

impl HttpVersion {
    fn from_minor(minor: Option<u8>) -> Self {
        if minor == Some(0) { Self::Http10 } else { Self::Http11 }
    }
}

/// Rewrites a later minor version to HTTP/1.1 (RFC 9110 section 2.5). `end` is the offset after the
/// version.
fn as_http11(head: Bytes, end: usize) -> Bytes {
    const LATER: std::ops::RangeInclusive<u8> = b'2'..=b'9';
    let is_later = match head[..end] {
        [.., b'H', b'T', b'T', b'P', b'/', b'1', b'.', minor] => LATER.contains(&minor),
        _ => false,
    };
    if !is_later {
        return head;
    }
    let mut head = BytesMut::from(head);
    head[end - 1] = b'1';
    head.freeze()
}

/// How the end of a message body is determined (RFC 9112 section 6.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    None,
    Length(u64),
    Chunked,
    /// Responses only: the body ends when the connection closes.
    UntilClose,
    /// The neutral form, with the `content-length` if there is one.
    Frames(Option<u64>),
}

impl Framing {
    /// The size of the body, if the head states it.
    pub fn length(self) -> Option<u64> {
        match self {
            Self::None => Some(0),
            Self::Length(length) => Some(length),
            Self::Frames(length) => length,
            Self::Chunked | Self::UntilClose => None,
        }
    }
}

/// Size limits for headers and trailers, by the sender's HTTP version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderLimits {
    pub http1: HeaderLimit,
    pub http2: HeaderLimit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderLimit {
    pub bytes: usize,
    pub count: usize,
}

impl HeaderLimits {
    /// No limits, for a message that was already checked.
    pub const NONE: Self = {
        let none = HeaderLimit { bytes: usize::MAX, count: usize::MAX };
        Self { http1: none, http2: none }
    };

    /// Checks the size of an HTTP/2 message's head, and the number of its headers.
    pub fn check_http2(&self, bytes: usize, count: usize) -> Result<(), CodecError> {
        if bytes > self.http2.bytes {
            return Err(CodecError::Http2HeadTooLarge);
        }
        if count > self.http2.count {
            return Err(CodecError::Http2TooManyHeaders);
        }
        Ok(())
    }
}

impl From<&config::HttpConfig> for HeaderLimits {
    fn from(config::HttpConfig { http1, http2, .. }: &config::HttpConfig) -> Self {
        let limit =
            |bytes: u32, count: u32| HeaderLimit { bytes: bytes as usize, count: count as usize };
        Self {
            http1: limit(http1.header_bytes_max, http1.header_count_max),
            http2: limit(http2.header_bytes_max, http2.header_count_max),
        }
    }
}

impl Default for HeaderLimits {
    fn default() -> Self {
        Self::from(&config::HttpConfig::default())
    }
}

/// The number of bytes before the first ASCII control character.
pub(crate) fn count_printable(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // Sets the top bit of the first byte that is below `limit`, and of no byte before it.
    let below = |word: u64, limit: u64| word.wrapping_sub(limit * ONES) & !word & (0x80 * ONES);
    let (blocks, rest) = bytes.as_chunks();
    for (index, block) in blocks.iter().enumerate() {
        let word = u64::from_le_bytes(*block);
        let controls = below(word, 0x20) | below(word ^ (0x7f * ONES), 1);
        if controls != 0 {
            return 8 * index + controls.trailing_zeros() as usize / 8;
        }
    }
    8 * blocks.len() + rest.iter().take_while(|byte| !byte.is_ascii_control()).count()
}

type HeaderSlot<'a> = MaybeUninit<httparse::Header<'a>>;

/// Calls `parse` with storage for the headers of `head`: on the stack, unless there are too many.
fn with_header_slots<'a, T>(
    head: &'a [u8],
    parse: impl Fn(&mut [HeaderSlot<'a>]) -> Result<T, CodecError>,
) -> Result<T, CodecError> {
    let mut slots = [const { MaybeUninit::uninit() }; limits::HTTP1_HEADER_COUNT_MAX as usize];
    match parse(&mut slots) {
        Err(CodecError::TooManyHeaders) => {
            parse(&mut vec![MaybeUninit::uninit(); head.split(|byte| *byte == b'\n').count()])
        }
        parsed => parsed,
    }
}

#[cfg(test)]
mod tests;
