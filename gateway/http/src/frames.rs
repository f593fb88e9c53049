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

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};

use super::error::CodecError;
use crate::limits;

const DATA: u8 = 0;
const END: u8 = 1;
const RESET: u8 = 2;
const HEADER_BYTES: usize = 5;
/// Most bodies end with their first piece, and their trailers are short.
const END_BYTES_HINT: usize = 64;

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

/// Encodes a message into a queue of chunks. Small pieces of data are joined into one frame.
#[derive(Debug, Default)]
pub struct FrameEncoder {
    chunks: VecDeque<Bytes>,
    /// The total size of `chunks`.
    chunk_bytes: usize,
    /// Follows `chunks`.
    tail: BytesMut,
    /// Where the DATA frame at the end of `tail` begins. More data may be added to it.
    open_frame: Option<usize>,
}

impl FrameEncoder {
    pub fn push_data(&mut self, data: &[u8]) {
        if data.is_empty() {
            return;
        }
        self.make_room(HEADER_BYTES + data.len());
        let start = *self.open_frame.get_or_insert_with(|| {
            put_header(DATA, 0, &mut self.tail);
            self.tail.len() - HEADER_BYTES
        });
        self.tail.extend_from_slice(data);
        let length = self.tail.len() - start - HEADER_BYTES;
        put_header(DATA, length, &mut &mut self.tail[start..]);
    }

    /// Returns the buffer to append about `size_hint` bytes to, without a frame around them.
    pub fn unframed(&mut self, size_hint: usize) -> &mut BytesMut {
        self.make_room(size_hint);
        self.open_frame = None;
        &mut self.tail
    }

    /// `trailers` is a sequence of lines.
    pub fn push_end(&mut self, trailers: &[u8]) {
        let buffer = self.unframed(HEADER_BYTES + trailers.len());
        put_header(END, trailers.len(), buffer);
        buffer.extend_from_slice(trailers);
    }

    pub fn push_reset(&mut self, code: u32) {
        let buffer = self.unframed(HEADER_BYTES + 4);
        put_header(RESET, 4, buffer);
        buffer.put_u32(code);
    }

    #[inline]
    pub fn pop(&mut self) -> Option<Bytes> {
        let Some(chunk) = self.chunks.pop_front() else { return self.take_tail() };
        self.chunk_bytes -= chunk.len();
        Some(chunk)
    }

    /// Puts back a chunk that was popped.
    pub fn push_front(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.chunk_bytes += chunk.len();
            self.chunks.push_front(chunk);
        }
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.chunk_bytes + self.tail.len()
    }

    /// Only a small tail grows. Growing a large one would copy it and leave half of it unused.
    fn make_room(&mut self, bytes: usize) {
        let needed = self.tail.len() + bytes;
        if needed <= self.tail.capacity() {
            return;
        }
        if needed > limits::READ_COPIED_BYTES_MAX
            && let Some(chunk) = self.take_tail()
        {
            self.chunk_bytes += chunk.len();
            self.chunks.push_back(chunk);
        }
        let extra = (bytes + END_BYTES_HINT).max(self.tail.len());
        let mut grown = BytesMut::with_capacity(self.tail.len() + extra);
        grown.extend_from_slice(&self.tail);
        self.tail = grown;
    }

    fn take_tail(&mut self) -> Option<Bytes> {
        self.open_frame = None;
        (!self.tail.is_empty()).then(|| std::mem::take(&mut self.tail).freeze())
    }
}

/// What precedes `length` bytes of data.
pub(crate) fn data_header(length: usize) -> Bytes {
    let mut header = BytesMut::with_capacity(HEADER_BYTES);
    put_header(DATA, length, &mut header);
    header.freeze()
}

fn put_header(kind: u8, length: usize, out: &mut impl BufMut) {
    out.put_u8(kind);
    out.put_u32(u32::try_from(length).expect("HTTP/2 frames and header lists are below 4 GiB"));
}

#[cfg(test)]
mod tests;
