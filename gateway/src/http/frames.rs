//! Bodies in the neutral form: data, then either the end with its trailers, or a reset.
//!
//! ```text
//!   frame:  type u8 | length u32 | payload
//!   DATA    a piece of the body
//!   END     the trailers as "name: value" CRLF, or nothing
//!   RESET   an HTTP/2 error code, u32
//! ```
//!
//! Unlike chunked encoding, this allows a `content-length` together with trailers, and a reset that
//! keeps its code and does not overtake the data before it.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::chunks::Chunks;
use super::error::CodecError;
use crate::limits;

const DATA: u8 = 0;
const END: u8 = 1;
const RESET: u8 = 2;
const HEADER_BYTES: usize = 5;

/// What a [`FrameDecoder`] found at the front of its input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FramePart {
    /// A frame header or a reset code.
    Framing,
    Data,
    Trailers,
}

/// Decodes a framed body, however its bytes are split into chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FrameDecoder {
    state: FrameState,
    /// Remaining bytes according to `content-length`.
    length_left: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FrameState {
    Header { value: u64, seen: usize },
    Data { left: usize },
    Trailers { left: usize },
    ResetCode { code: u32, seen: usize },
    Ended,
    Reset(u32),
}

const NEXT_FRAME: FrameState = FrameState::Header { value: 0, seen: 0 };

impl FrameDecoder {
    pub(crate) fn new(content_length: Option<u64>) -> Self {
        Self { state: NEXT_FRAME, length_left: content_length }
    }

    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.state, FrameState::Ended | FrameState::Reset(_))
    }

    /// Whether all the data that the `content-length` announced has been read.
    pub(crate) fn is_at_length(&self) -> bool {
        self.length_left == Some(0) && !matches!(self.state, FrameState::Data { .. })
    }

    /// The error code, if the body ended with a reset.
    pub(crate) fn reset_code(&self) -> Option<u32> {
        if let FrameState::Reset(code) = self.state { Some(code) } else { None }
    }

    /// Classifies the first bytes of `input`, which must not be empty, and returns how many.
    pub(crate) fn decode_part(&mut self, input: &[u8]) -> Result<(FramePart, usize), CodecError> {
        match self.state {
            FrameState::Data { left } => {
                let count = left.min(input.len());
                self.state = if count == left {
                    NEXT_FRAME
                } else {
                    FrameState::Data { left: left - count }
                };
                Ok((FramePart::Data, count))
            }
            FrameState::Trailers { left } => {
                let count = left.min(input.len());
                self.state = trailers_or_end(left - count);
                Ok((FramePart::Trailers, count))
            }
            FrameState::Header { value, seen } => {
                let count = input.len().min(HEADER_BYTES - seen);
                let value = input[..count].iter().fold(value, |all, it| all << 8 | u64::from(*it));
                self.state = match seen + count {
                    HEADER_BYTES => self.begin_frame(value)?,
                    seen => FrameState::Header { value, seen },
                };
                Ok((FramePart::Framing, count))
            }
            FrameState::ResetCode { code, seen } => {
                let code = code << 8 | u32::from(input[0]);
                self.state = match seen + 1 {
                    4 => FrameState::Reset(code),
                    seen => FrameState::ResetCode { code, seen },
                };
                Ok((FramePart::Framing, 1))
            }
            FrameState::Ended | FrameState::Reset(_) => Ok((FramePart::Framing, 0)),
        }
    }

    /// The length is enforced here because an HTTP/1.1 end would read any excess as a new message.
    fn begin_frame(&mut self, header: u64) -> Result<FrameState, CodecError> {
        let [_, _, _, kind, length @ ..] = header.to_be_bytes();
        let length = u32::from_be_bytes(length);
        match kind {
            DATA if length > 0 => {
                if let Some(left) = &mut self.length_left {
                    *left = left.checked_sub(length.into()).ok_or(CodecError::LengthMismatch)?;
                }
                Ok(FrameState::Data { left: length as usize })
            }
            END if self.length_left.is_some_and(|left| left > 0) => Err(CodecError::LengthMismatch),
            END => Ok(trailers_or_end(length as usize)),
            RESET if length == 4 => Ok(FrameState::ResetCode { code: 0, seen: 0 }),
            _ => Err(CodecError::Frame),
        }
    }
}

fn trailers_or_end(left: usize) -> FrameState {
    if left == 0 { FrameState::Ended } else { FrameState::Trailers { left } }
}

/// Encodes a body as frames into a queue of chunks.
///
/// Small pieces of data are copied into one frame. Otherwise each would keep its whole read buffer
/// alive.
#[derive(Debug, Default)]
pub(crate) struct FrameEncoder {
    chunks: Chunks,
    /// Follows `chunks`.
    tail: BytesMut,
    /// Whether `tail` is one DATA frame that more data may be added to.
    is_tail_open: bool,
}

impl FrameEncoder {
    pub(crate) fn push_data(&mut self, data: Bytes) {
        if data.len() > limits::READ_COPIED_BYTES_MAX {
            self.close_tail();
            put_header(DATA, data.len(), &mut self.tail);
            self.close_tail();
            self.chunks.push(data);
            return;
        }
        if data.is_empty() {
            return;
        }
        if !self.is_tail_open || self.tail.len() > limits::READ_COPIED_BYTES_MAX {
            self.close_tail();
            // Most bodies end with their first piece, and their trailers are short.
            self.tail.reserve(data.len() + 64);
            put_header(DATA, 0, &mut self.tail);
            self.is_tail_open = true;
        }
        self.tail.put_slice(&data);
        let length = self.tail.len() - HEADER_BYTES;
        put_header(DATA, length, &mut &mut self.tail[..HEADER_BYTES]);
    }

    /// Queues bytes without a frame around them.
    pub(crate) fn push_raw(&mut self, bytes: &[u8]) {
        if self.tail.len() > limits::READ_COPIED_BYTES_MAX {
            self.close_tail();
        }
        self.is_tail_open = false;
        self.tail.put_slice(bytes);
    }

    pub(crate) fn push_end<'a>(&mut self, trailers: impl Iterator<Item = (&'a [u8], &'a [u8])>) {
        self.is_tail_open = false;
        let start = self.tail.len();
        put_header(END, 0, &mut self.tail);
        for (name, value) in trailers {
            super::hop::write_header(name, value, &mut self.tail);
        }
        let length = self.tail.len() - start - HEADER_BYTES;
        put_header(END, length, &mut &mut self.tail[start..start + HEADER_BYTES]);
    }

    pub(crate) fn push_reset(&mut self, code: u32) {
        self.is_tail_open = false;
        put_header(RESET, 4, &mut self.tail);
        self.tail.put_u32(code);
    }

    pub(crate) fn pop(&mut self) -> Option<Bytes> {
        if self.chunks.is_empty() {
            self.close_tail();
        }
        self.chunks.pop()
    }

    /// Puts back a chunk that was popped.
    pub(crate) fn push_front(&mut self, chunk: Bytes) {
        self.chunks.push_front(chunk);
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.chunks.remaining() + self.tail.len()
    }

    fn close_tail(&mut self) {
        self.is_tail_open = false;
        if !self.tail.is_empty() {
            self.chunks.push(std::mem::take(&mut self.tail).freeze());
        }
    }
}

fn put_header(kind: u8, length: usize, out: &mut impl BufMut) {
    out.put_u8(kind);
    out.put_u32(u32::try_from(length).expect("HTTP/2 frames and header lists are below 4 GiB"));
}

#[cfg(test)]
mod tests;
