//! Encodes and decodes the frames of the TCP transport: `kind u8 | flags u8 | length u16 | stream
//! u32 | payload`.
//!
//! A frame may span TLS records. Frames of unknown kinds are skipped.

use bytes::BufMut;

use crate::credit::{self, CreditUpdate};
use crate::limits;

pub(super) const HEADER_BYTES: usize = 8;

/// The ID of the control stream, which carries messages between the two gateways.
pub(super) const CONTROL: u32 = 0;

const DATA: u8 = 1;
const RESET: u8 = 2;
const STOP: u8 = 3;
const CONNECTION_CREDIT: u8 = 5;
const PING: u8 = 6;
const PONG: u8 = 7;
const CLOSE: u8 = 8;
/// Kinds 4, and 9 up to this one, are credit updates.
const LAST_KIND: u8 = credit::CreditKind::ReturnSpare as u8;

/// Marks the first frame of a stream. IDs are reused, so this is never inferred from the ID.
const FIRST: u8 = 1;
/// Marks the last frame of a direction that finished normally.
const LAST: u8 = 2;

/// The header of a data frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DataHeader {
    pub(super) stream: u32,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

/// A frame that carries no stream data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ControlFrame {
    /// The sender aborts its direction.
    Reset {
        stream: u32,
        code: u32,
    },
    /// The receiver asks the peer to stop sending.
    Stop {
        stream: u32,
        code: u32,
    },
    Credit(CreditUpdate),
    /// Additional credit for all streams together. Version 1 only.
    ConnectionCredit {
        bytes: u32,
    },
    /// The peer replies with a `Pong` of the same number.
    Ping {
        number: u32,
    },
    Pong {
        number: u32,
    },
    /// The last frame of a connection.
    Close {
        reason: String,
    },
}

/// One item from the decoder.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DecodedFrame<'a> {
    /// A piece of a data frame. Only the first and last piece carry the respective flag.
    Data(DataHeader, &'a [u8]),
    Frame(ControlFrame),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Error {
    #[error("a frame of kind {kind} has {length} bytes")]
    Length { kind: u8, length: usize },
}

impl DataHeader {
    pub(super) fn encode(self, length: usize, buffer: &mut impl BufMut) {
        let flags = if self.is_first { FIRST } else { 0 } | if self.is_last { LAST } else { 0 };
        put_header(buffer, DATA, flags, length, self.stream);
    }
}

impl ControlFrame {
    pub(super) fn encode(&self, buffer: &mut impl BufMut) {
        let (kind, stream, number) = match self {
            Self::Reset { stream, code } => (RESET, *stream, *code),
            Self::Stop { stream, code } => (STOP, *stream, *code),
            Self::Credit(CreditUpdate { kind, stream, bytes }) => {
                (*kind as u8, u32::try_from(*stream).expect("an id of this transport"), *bytes)
            }
            Self::ConnectionCredit { bytes } => (CONNECTION_CREDIT, CONTROL, *bytes),
            Self::Ping { number } => (PING, CONTROL, *number),
            Self::Pong { number } => (PONG, CONTROL, *number),
            Self::Close { reason } => {
                let reason = &reason.as_bytes()[..reason.len().min(limits::TLS_CLOSE_BYTES_MAX)];
                put_header(buffer, CLOSE, 0, reason.len(), CONTROL);
                buffer.put_slice(reason);
                return;
            }
        };
        put_header(buffer, kind, 0, 4, stream);
        buffer.put_u32(number);
    }
}

fn put_header(buffer: &mut impl BufMut, kind: u8, flags: u8, length: usize, stream: u32) {
    buffer.put_u8(kind);
    buffer.put_u8(flags);
    buffer.put_u16(u16::try_from(length).expect("a frame fits a record"));
    buffer.put_u32(stream);
}

/// An incremental frame decoder that accepts input in pieces of any size.
#[derive(Debug, Default)]
pub(super) struct TlsFrameDecoder {
    /// The bytes received so far of a header or a control frame.
    partial: Vec<u8>,
    /// The current data frame and its remaining payload length.
    data: Option<(DataHeader, usize)>,
    /// Remaining bytes of an unknown frame.
    bytes_to_skip: usize,
}

impl TlsFrameDecoder {
    /// Decodes the next item. Returns `None` when `input` is exhausted.
    pub(super) fn next<'a>(
        &mut self,
        input: &mut &'a [u8],
    ) -> Result<Option<DecodedFrame<'a>>, Error> {
        loop {
            if let Some((data, left)) = self.data.take() {
                if input.is_empty() {
                    self.data = Some((data, left));
                    return Ok(None);
                }
                let piece = take(input, left);
                let left = left - piece.len();
                if left > 0 {
                    self.data = Some((DataHeader { is_first: false, ..data }, left));
                }
                let header = DataHeader { is_last: data.is_last && left == 0, ..data };
                return Ok(Some(DecodedFrame::Data(header, piece)));
            }
            self.bytes_to_skip -= take(input, self.bytes_to_skip).len();
            if self.bytes_to_skip > 0 || !self.fill(HEADER_BYTES, input) {
                return Ok(None);
            }
            let header = TlsFrameHeader::parse(&self.partial);
            match header.kind {
                DATA => {
                    self.partial.clear();
                    let data = header.data_header();
                    if header.length == 0 {
                        return Ok(Some(DecodedFrame::Data(data, &[])));
                    }
                    self.data = Some((data, header.length));
                }
                RESET..=LAST_KIND => {
                    if header.length > limits::TLS_CLOSE_BYTES_MAX
                        || (header.length != 4 && header.kind != CLOSE)
                    {
                        return Err(Error::Length { kind: header.kind, length: header.length });
                    }
                    if !self.fill(HEADER_BYTES + header.length, input) {
                        return Ok(None);
                    }
                    let frame = header.control_frame(&self.partial[HEADER_BYTES..]);
                    self.partial.clear();
                    return Ok(Some(DecodedFrame::Frame(frame)));
                }
                _ => {
                    self.partial.clear();
                    self.bytes_to_skip = header.length;
                }
            }
        }
    }

    /// Fills `partial` up to `length` bytes. Returns `false` if more input is needed.
    fn fill(&mut self, length: usize, input: &mut &[u8]) -> bool {
        let missing = length.saturating_sub(self.partial.len());
        self.partial.extend_from_slice(take(input, missing));
        self.partial.len() >= length
    }
}

/// Fuzz target: the decoded frames must not depend on how the input is split.
pub(crate) fn fuzz_decode(bytes: &[u8]) {
    let read = |pieces: [&[u8]; 2]| {
        let mut decoder = TlsFrameDecoder::default();
        let mut frames = Vec::new();
        let mut data = 0;
        for mut piece in pieces {
            loop {
                match decoder.next(&mut piece) {
                    Ok(Some(DecodedFrame::Frame(frame))) => frames.push(frame),
                    Ok(Some(DecodedFrame::Data(_, bytes))) => data += bytes.len(),
                    Ok(None) => break,
                    Err(error) => return (frames, data, Some(error)),
                }
            }
        }
        (frames, data, None)
    };
    assert_eq!(read([bytes, &[]]), read([&bytes[..bytes.len() / 2], &bytes[bytes.len() / 2..]]));
}

fn take<'a>(input: &mut &'a [u8], limit: usize) -> &'a [u8] {
    let (taken, rest) = input.split_at(limit.min(input.len()));
    *input = rest;
    taken
}

struct TlsFrameHeader {
    kind: u8,
    flags: u8,
    length: usize,
    stream: u32,
}

impl TlsFrameHeader {
    fn parse(bytes: &[u8]) -> Self {
        Self {
            kind: bytes[0],
            flags: bytes[1],
            length: usize::from(u16::from_be_bytes([bytes[2], bytes[3]])),
            stream: read_u32(&bytes[4..]),
        }
    }

    fn data_header(&self) -> DataHeader {
        let is_first = self.flags & FIRST != 0;
        let is_last = self.flags & LAST != 0;
        DataHeader { stream: self.stream, is_first, is_last }
    }

    #[inline]
    fn control_frame(&self, payload: &[u8]) -> ControlFrame {
        let stream = self.stream;
        if let Some(kind) = credit::CreditKind::from_number(self.kind) {
            let bytes = read_u32(payload);
            return ControlFrame::Credit(CreditUpdate { kind, stream: stream.into(), bytes });
        }
        match self.kind {
            RESET => ControlFrame::Reset { stream, code: read_u32(payload) },
            STOP => ControlFrame::Stop { stream, code: read_u32(payload) },
            CONNECTION_CREDIT => ControlFrame::ConnectionCredit { bytes: read_u32(payload) },
            PING => ControlFrame::Ping { number: read_u32(payload) },
            PONG => ControlFrame::Pong { number: read_u32(payload) },
            _ => ControlFrame::Close { reason: String::from_utf8_lossy(payload).into_owned() },
        }
    }
}

fn read_u32(bytes: &[u8]) -> u32 {
    bytes.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

#[cfg(test)]
mod tests;
