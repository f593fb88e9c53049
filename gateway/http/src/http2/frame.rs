//! The wire format of HTTP/2 frames (RFC 9113 sections 4 and 6).

use super::error::{ErrorCode, Violation};

/// A client's first bytes.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub const HEADER_BYTES: usize = 9;
/// The largest payload that every peer accepts. The gateway sends and accepts no larger ones, so
/// that streams take short turns.
pub(crate) const PAYLOAD_BYTES: usize = 16 * 1024;
/// The size of each flow control window until the receiver changes it.
pub(crate) const DEFAULT_WINDOW: u32 = 65_535;
/// Stream identifiers and windows have 31 bits.
pub(crate) const LARGEST_U31: u32 = (1 << 31) - 1;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const PRIORITY: u8 = 2;
pub(crate) const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

pub mod flag {
    pub const ACK: u8 = 0x01;
    pub(crate) const END_STREAM: u8 = 0x01;
    pub(crate) const END_HEADERS: u8 = 0x04;
    pub(crate) const PADDED: u8 = 0x08;
    pub(crate) const PRIORITY: u8 = 0x20;
}

pub(crate) const WRONG_SIZE: Violation =
    ErrorCode::FRAME_SIZE_ERROR.because("a frame has the wrong size");

pub(crate) const WINDOW_OVERFLOW: Violation =
    ErrorCode::FLOW_CONTROL_ERROR.because("a window exceeds 2 GiB");

pub type StreamId = u32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Frame<'a> {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    /// Zero for a frame that concerns the whole connection.
    pub(crate) stream: StreamId,
    pub(crate) payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Takes the first frame from `input`. Returns `None` if it is incomplete.
    pub(crate) fn take(input: &mut &'a [u8]) -> Result<Option<Self>, Violation> {
        let Some((bytes, rest)) = input.split_at_checked(size_of_first(input)?) else {
            return Ok(None);
        };
        *input = rest;
        let stream = u31([bytes[5], bytes[6], bytes[7], bytes[8]]);
        Ok(Some(Self { kind: bytes[3], flags: bytes[4], stream, payload: &bytes[HEADER_BYTES..] }))
    }

    pub(crate) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The payload of a DATA or HEADERS frame, without its padding.
    pub(crate) fn unpadded(&self) -> Result<&'a [u8], Violation> {
        if !self.has(flag::PADDED) {
            return Ok(self.payload);
        }
        let (padding, rest) = self.payload.split_first().ok_or(WRONG_SIZE)?;
        let length = rest.len().checked_sub(usize::from(*padding));
        Ok(&rest[..length.ok_or(Violation::protocol("the padding is longer than its frame"))?])
    }

    /// The payload of a frame whose type has a fixed size.
    pub(crate) fn fixed<const BYTES: usize>(&self) -> Result<[u8; BYTES], Violation> {
        self.payload.try_into().map_err(|_| WRONG_SIZE)
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&header(self.kind, self.flags, self.stream, self.payload.len()));
        out.extend_from_slice(self.payload);
    }
}

/// The size of the frame that `input` begins with, or of a frame header if the length is missing.
pub(crate) fn size_of_first(input: &[u8]) -> Result<usize, Violation> {
    let [high, middle, low, ..] = *input else { return Ok(HEADER_BYTES) };
    match u32::from_be_bytes([0, high, middle, low]) as usize {
        length @ ..=PAYLOAD_BYTES => Ok(HEADER_BYTES + length),
        _ => Err(ErrorCode::FRAME_SIZE_ERROR.because("a frame is larger than 16 KiB")),
    }
}

/// Reads a number whose first bit is reserved.
pub(crate) fn u31(bytes: [u8; 4]) -> u32 {
    u32::from_be_bytes(bytes) & LARGEST_U31
}

#[inline]
pub fn header(kind: u8, flags: u8, stream: StreamId, length: usize) -> [u8; HEADER_BYTES] {
    let [.., high, middle, low] = length.to_be_bytes();
    let mut header = [high, middle, low, kind, flags, 0, 0, 0, 0];
    header[5..].copy_from_slice(&stream.to_be_bytes());
    header
}

/// Writes the block that `encode` appends as a HEADERS frame, with CONTINUATION frames if needed.
pub(crate) fn write_header_block(
    stream: StreamId,
    flags: u8,
    encode: impl FnOnce(&mut Vec<u8>),
    out: &mut Vec<u8>,
) {
    let end_flag = |is_last: bool| if is_last { flag::END_HEADERS } else { 0 };
    out.extend_from_slice(&[0; HEADER_BYTES]);
    let start = out.len();
    encode(out);
    let length = (out.len() - start).min(PAYLOAD_BYTES);
    let rest = out.split_off(start + length);
    let header = header(HEADERS, flags | end_flag(rest.is_empty()), stream, length);
    out[start - HEADER_BYTES..start].copy_from_slice(&header);
    let mut pieces = rest.chunks(PAYLOAD_BYTES);
    while let Some(payload) = pieces.next() {
        let flags = end_flag(pieces.len() == 0);
        Frame { kind: CONTINUATION, flags, stream, payload }.write(out);
    }
}
