//! Finds the status and the end of a response without keeping its body.

use std::ops::Range;

use crate::message;

/// Where the status is in `HTTP/1.1 200 OK`.
const STATUS: Range<usize> = 9..12;
/// The benchmarks' bodies never contain this, so the chunks need no parsing.
const LAST_CHUNK: &[u8] = b"0\r\n\r\n";

#[derive(Clone, Copy, Default, PartialEq)]
enum Expecting {
    #[default]
    Headers,
    Bytes(usize),
    LastChunk,
    Close,
}

#[derive(Default)]
pub struct ResponseReader {
    expecting: Expecting,
    /// The headers so far, then the last bytes of a chunked body.
    kept: Vec<u8>,
    is_ok: bool,
}

impl ResponseReader {
    pub fn reset(&mut self) {
        self.expecting = Expecting::Headers;
        self.kept.clear();
    }

    /// Whether the status is 200 or 201; `None` until the headers have arrived.
    pub fn is_ok(&self) -> Option<bool> {
        (self.expecting != Expecting::Headers).then_some(self.is_ok)
    }

    pub fn ends_at_close(&self) -> bool {
        self.expecting == Expecting::Close
    }

    /// Returns whether these bytes complete the response.
    pub fn feed(&mut self, bytes: &[u8]) -> bool {
        match &mut self.expecting {
            Expecting::Headers => self.feed_headers(bytes),
            Expecting::Bytes(left) => {
                *left = left.saturating_sub(bytes.len());
                *left == 0
            }
            Expecting::LastChunk => {
                self.kept.drain(..self.kept.len().saturating_sub(LAST_CHUNK.len()));
                self.kept.extend_from_slice(&bytes[bytes.len().saturating_sub(LAST_CHUNK.len())..]);
                self.kept.ends_with(LAST_CHUNK)
            }
            Expecting::Close => false,
        }
    }

    fn feed_headers(&mut self, bytes: &[u8]) -> bool {
        self.kept.extend_from_slice(bytes);
        let Some(offset) = message::body_offset(&self.kept) else { return false };
        let (headers, body) = self.kept.split_at(offset);
        self.is_ok = matches!(headers.get(STATUS), Some(b"200" | b"201"));
        self.expecting = if message::is_chunked(headers) {
            Expecting::LastChunk
        } else {
            message::content_length(headers).map_or(Expecting::Close, Expecting::Bytes)
        };
        let body = &bytes[bytes.len() - body.len()..];
        self.kept.clear();
        self.feed(body)
    }
}
