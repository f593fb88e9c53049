//! Decodes body framing to find where a message ends, without buffering or copying the body.
//!
//! ```text
//!   chunks from the sender --> BodyDecoder::decode --> slices of the same bytes for the receiver
//!                                   |
//!                                   +--> once complete, remaining bytes belong to the next message
//! ```

use std::fmt::Write;

use crate::limits;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use rialto_routing::load_report::LoadReport;

use super::chunks::Chunks;
use super::error::CodecError;
use super::frames::{self, FramePart};
use super::head::{Framing, HeaderLimits};
use super::hop::write_header;
use crate::grpc::parse_status;

mod trailers;

/// The form in which a chunked or framed body is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyOutput {
    /// The chunks or frames unchanged, after validation.
    AsReceived,
    /// The data without framing and trailers.
    DataOnly,
    /// Frames become HTTP/1.1 chunks, without the trailers that HTTP/1.1 forbids.
    Chunked,
    /// Frames are encoded again, so that their trailers can change.
    Reframed,
}

/// An incremental decoder for one message body.
#[derive(Debug)]
pub struct BodyDecoder {
    state: BodyState,
    output: BodyOutput,
    is_response: bool,
    /// Complete as soon as the `content-length` is reached, without waiting for trailers.
    ends_at_length: bool,
    trailers: BytesMut,
    trailer_bytes_max: usize,
    grpc_status: Option<u16>,
    reset_code: Option<u32>,
    extension_bytes: usize,
    body_bytes: u64,
    /// The sum of the sizes of the chunks so far.
    chunk_bytes: Option<u64>,
    /// Set if a load report is to be taken out of the trailers. Empty until one is found.
    load_report: Option<Box<LoadReport>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BodyState {
    Length(u64),
    UntilClose,
    ChunkSize {
        size: u64,
        digits: u8,
    },
    ChunkExtension {
        size: u64,
    },
    ChunkSizeLf {
        size: u64,
    },
    ChunkData(u64),
    ChunkDataCr,
    ChunkDataLf,
    /// Between the last chunk and the empty line that ends the trailer section.
    Trailers,
    Frames(frames::FrameDecoder),
    Complete,
}

const NEXT_CHUNK: BodyState = BodyState::ChunkSize { size: 0, digits: 0 };

impl BodyDecoder {
    /// A decoder for a request body, with the default limits.
    #[inline]
    pub fn new(framing: Framing, output: BodyOutput) -> Self {
        let state = match framing {
            Framing::None | Framing::Length(0) => BodyState::Complete,
            Framing::Length(length) => BodyState::Length(length),
            Framing::Chunked => NEXT_CHUNK,
            Framing::UntilClose => BodyState::UntilClose,
            Framing::Frames(length) => BodyState::Frames(frames::FrameDecoder::new(length)),
        };
        let mut body = Self {
            state,
            output,
            is_response: false,
            ends_at_length: false,
            trailers: BytesMut::new(),
            trailer_bytes_max: 0,
            grpc_status: None,
            reset_code: None,
            load_report: None,
            extension_bytes: 0,
            body_bytes: 0,
            chunk_bytes: (framing == Framing::Chunked).then_some(0),
        };
        body.limit_trailers(&HeaderLimits::default());
        body
    }

    /// A decoder for a response body. A response may end with a reset, and no policy depends on its
    /// trailers.
    #[inline]
    pub fn for_response(framing: Framing, output: BodyOutput, limits: &HeaderLimits) -> Self {
        let mut body = Self { is_response: true, ..Self::new(framing, output) };
        body.limit_trailers(limits);
        body
    }

    /// A decoder for a request or response body that was already validated.
    #[inline]
    pub fn prevalidated(framing: Framing, output: BodyOutput) -> Self {
        Self::for_response(framing, output, &HeaderLimits::NONE)
    }

    pub fn limit_trailers(&mut self, limits: &HeaderLimits) {
        let is_neutral = matches!(self.state, BodyState::Frames(_));
        self.trailer_bytes_max = if is_neutral { limits.http2.bytes } else { limits.http1.bytes };
    }

    /// For an HTTP/1.1 client, which considers a response complete once it has `content-length`
    /// bytes.
    pub fn end_at_length(&mut self) {
        self.ends_at_length = true;
        if matches!(self.state, BodyState::Frames(reader) if reader.is_at_length()) {
            self.state = BodyState::Complete;
        }
    }

    #[inline]
    pub fn is_complete(&self) -> bool {
        self.state == BodyState::Complete
    }

    /// The trailers of a complete body, if the output is [`BodyOutput::DataOnly`].
    pub fn trailers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        trailers::entries(&self.trailers)
    }

    /// Keeps a load report in the trailers from the receiver. Call it before `decode`.
    pub fn extract_load_report(&mut self) {
        self.load_report = Some(Box::default());
        if self.output == BodyOutput::AsReceived && matches!(self.state, BodyState::Frames(_)) {
            self.output = BodyOutput::Reframed;
        }
    }

    pub fn load_report(&self) -> Option<&LoadReport> {
        self.load_report.as_deref()
    }

    pub fn grpc_status(&self) -> Option<u16> {
        self.grpc_status
    }

    /// The HTTP/2 error code, if the body is complete because its sender reset the stream.
    pub fn reset_code(&self) -> Option<u32> {
        self.reset_code
    }

    /// Bytes forwarded so far, excluding the framing of the neutral form.
    pub fn body_bytes(&self) -> u64 {
        self.body_bytes
    }

    /// The least size of the content, without any framing.
    pub fn content_bytes(&self) -> u64 {
        self.chunk_bytes.unwrap_or(self.body_bytes)
    }

    /// Consumes `input` until it is empty or the body is complete, and appends the bytes to forward
    /// to `out`.
    ///
    /// Trailers for an HTTP/1.1 receiver are buffered until all are validated, so it never sees
    /// part of a rejected trailer section.
    pub fn decode(&mut self, input: &mut Bytes, out: &mut Chunks) -> Result<(), CodecError> {
        while !input.is_empty() {
            let piece = match self.state {
                BodyState::Complete => break,
                BodyState::Frames(reader) => return self.decode_frames(reader, input, out),
                BodyState::UntilClose => std::mem::take(input),
                BodyState::Length(remaining) => {
                    let (part, left) = split_chunk(input, remaining);
                    self.state =
                        if left == 0 { BodyState::Complete } else { BodyState::Length(left) };
                    part
                }
                BodyState::Trailers => self.decode_trailers(input)?,
                BodyState::ChunkSize { .. }
                | BodyState::ChunkExtension { .. }
                | BodyState::ChunkSizeLf { .. }
                | BodyState::ChunkData(_)
                | BodyState::ChunkDataCr
                | BodyState::ChunkDataLf => match self.output {
                    BodyOutput::AsReceived | BodyOutput::Chunked | BodyOutput::Reframed => {
                        self.decode_chunks(input)?
                    }
                    BodyOutput::DataOnly => self.decode_data(input)?,
                },
            };
            self.body_bytes += piece.len() as u64;
            out.push(piece);
        }
        Ok(())
    }

    /// Handles EOF from the sender. It is an error unless the body is complete or close-delimited.
    pub fn on_eof(&mut self) -> Result<(), CodecError> {
        if self.state == BodyState::UntilClose {
            self.state = BodyState::Complete;
        }
        if self.is_complete() { Ok(()) } else { Err(CodecError::Truncated) }
    }

    fn decode_frames(
        &mut self,
        mut reader: frames::FrameDecoder,
        input: &mut Bytes,
        out: &mut Chunks,
    ) -> Result<(), CodecError> {
        let mut position = 0;
        let mut is_complete = false;
        while position < input.len() && !is_complete {
            let (part, count) = reader.decode_part(&input[position..])?;
            let range = position..position + count;
            position += count;
            match part {
                FramePart::Framing => {}
                FramePart::Data => {
                    self.body_bytes += count as u64;
                    match self.output {
                        BodyOutput::AsReceived => {}
                        BodyOutput::DataOnly => out.push(input.slice(range)),
                        BodyOutput::Chunked => push_chunk(input.slice(range), out),
                        BodyOutput::Reframed => {
                            out.push(frames::data_header(count));
                            out.push(input.slice(range));
                        }
                    }
                }
                FramePart::Trailers if self.trailers.len() + count > self.trailer_bytes_max => {
                    return Err(CodecError::Http2TrailerTooLarge);
                }
                FramePart::Trailers => self.trailers.put_slice(&input[range]),
            }
            is_complete = reader.is_complete() || (self.ends_at_length && reader.is_at_length());
        }
        self.state = BodyState::Frames(reader);
        if is_complete {
            self.end_frames(reader.reset_code(), out)?;
        }
        match self.output {
            BodyOutput::AsReceived if position == input.len() => out.push(std::mem::take(input)),
            BodyOutput::AsReceived => out.push(input.split_to(position)),
            BodyOutput::DataOnly | BodyOutput::Chunked | BodyOutput::Reframed => {
                input.advance(position)
            }
        }
        Ok(())
    }

    fn end_frames(&mut self, reset_code: Option<u32>, out: &mut Chunks) -> Result<(), CodecError> {
        if reset_code.is_some() && !self.is_response {
            return Err(CodecError::Truncated);
        }
        trailers::check_neutral(&self.trailers)?;
        self.mark_complete();
        self.reset_code = reset_code;
        if self.output == BodyOutput::Reframed {
            let mut last = frames::FrameEncoder::default();
            match reset_code {
                Some(code) => last.push_reset(code),
                None => last.push_end(&self.trailers),
            }
            std::iter::from_fn(|| last.pop()).for_each(|chunk| out.push(chunk));
        }
        if self.output == BodyOutput::Chunked && reset_code.is_none() {
            let mut last = BytesMut::from(&b"0\r\n"[..]);
            for (name, value) in self.trailers() {
                if !trailers::is_header_only(name) {
                    write_header(name, value, &mut last);
                }
            }
            last.put_slice(b"\r\n");
            out.push(last.freeze());
        }
        Ok(())
    }

    fn mark_complete(&mut self) {
        self.state = BodyState::Complete;
        if let Some(report) = &mut self.load_report {
            **report = trailers::take_load_report(&mut self.trailers);
        }
        let status = self.trailers().find(|(name, _)| name.eq_ignore_ascii_case(b"grpc-status"));
        self.grpc_status = status.and_then(|(_, value)| parse_status(value));
    }

    fn decode_chunks(&mut self, input: &mut Bytes) -> Result<Bytes, CodecError> {
        let mut position = 0;
        while position < input.len() && self.state != BodyState::Trailers {
            if let BodyState::ChunkData(remaining) = self.state {
                let (length, left) = split_length(input.len() - position, remaining);
                position += length;
                self.state = after_data(left);
            } else {
                self.decode_framing_byte(input[position])?;
                position += 1;
            }
        }
        // Almost no body has trailers, so the final CR LF is kept in the same slice.
        if self.state == BodyState::Trailers && input[position..].starts_with(b"\r\n") {
            position += 2;
            self.state = BodyState::Complete;
        }
        Ok(input.split_to(position))
    }

    fn decode_data(&mut self, input: &mut Bytes) -> Result<Bytes, CodecError> {
        let mut position = 0;
        while position < input.len() && self.state != BodyState::Trailers {
            if let BodyState::ChunkData(remaining) = self.state {
                input.advance(position);
                let (part, left) = split_chunk(input, remaining);
                self.state = after_data(left);
                return Ok(part);
            }
            self.decode_framing_byte(input[position])?;
            position += 1;
        }
        input.advance(position);
        Ok(Bytes::new())
    }

    /// Consumes one byte of chunk framing. A size is plain hexadecimal digits, directly followed by
    /// CR LF or an extension. Extensions are forwarded unparsed, up to a size limit.
    fn decode_framing_byte(&mut self, byte: u8) -> Result<(), CodecError> {
        self.state = match (self.state, byte) {
            (BodyState::ChunkSize { size, digits: 1.. }, b'\r') => BodyState::ChunkSizeLf { size },
            (BodyState::ChunkSize { size, digits: 1.. }, b';') => {
                BodyState::ChunkExtension { size }
            }
            (BodyState::ChunkSize { size, digits }, byte) => next_digit(size, digits, byte)?,
            (BodyState::ChunkExtension { size }, b'\r') => BodyState::ChunkSizeLf { size },
            (BodyState::ChunkExtension { size }, b'\t' | b' '..=b'~') => {
                self.extension_bytes += 1;
                if self.extension_bytes > limits::HTTP_CHUNK_EXTENSION_BYTES_MAX {
                    return Err(CodecError::ChunkExtension);
                }
                BodyState::ChunkExtension { size }
            }
            (BodyState::ChunkExtension { .. }, _) => return Err(CodecError::ChunkExtension),
            (BodyState::ChunkSizeLf { size: 0 }, b'\n') => BodyState::Trailers,
            (BodyState::ChunkSizeLf { size }, b'\n') => {
                self.chunk_bytes = self.chunk_bytes.map(|sum| sum.saturating_add(size));
                let data_bytes = usize::try_from(size).unwrap_or(usize::MAX);
                self.extension_bytes = self.extension_bytes.saturating_sub(data_bytes);
                BodyState::ChunkData(size)
            }
            (BodyState::ChunkDataCr, b'\r') => BodyState::ChunkDataLf,
            (BodyState::ChunkDataLf, b'\n') => NEXT_CHUNK,
            (
                BodyState::ChunkSizeLf { .. } | BodyState::ChunkDataCr | BodyState::ChunkDataLf,
                _,
            ) => {
                return Err(CodecError::ChunkEnd);
            }
            (
                BodyState::Length(_)
                | BodyState::UntilClose
                | BodyState::ChunkData(_)
                | BodyState::Trailers
                | BodyState::Frames(_)
                | BodyState::Complete,
                _,
            ) => unreachable!("these states take whole slices, not single bytes"),
        };
        Ok(())
    }

    fn decode_trailers(&mut self, input: &mut Bytes) -> Result<Bytes, CodecError> {
        let is_forbidden =
            if self.is_response { trailers::affects_framing } else { trailers::is_header_only };
        let mut taken = 0;
        for &byte in input.iter() {
            taken += 1;
            self.trailers.extend_from_slice(&[byte]);
            if trailers::is_complete(&self.trailers, is_forbidden)? {
                self.mark_complete();
                break;
            }
            if self.trailers.len() >= self.trailer_bytes_max {
                return Err(CodecError::TrailerTooLarge);
            }
        }
        input.advance(taken);
        if self.state == BodyState::Complete && self.output != BodyOutput::DataOnly {
            return Ok(self.trailers.split().freeze());
        }
        Ok(Bytes::new())
    }
}

fn push_chunk(data: Bytes, out: &mut Chunks) {
    let mut size = BytesMut::with_capacity(12);
    write!(size, "{:x}\r\n", data.len()).expect("the buffer grows");
    out.push(size.freeze());
    out.push(data);
    out.push(Bytes::from_static(b"\r\n"));
}

fn next_digit(size: u64, digits: u8, byte: u8) -> Result<BodyState, CodecError> {
    const DIGITS_MAX: u8 = 15;
    let digit = char::from(byte).to_digit(16).ok_or(CodecError::ChunkSize)?;
    if digits == DIGITS_MAX {
        return Err(CodecError::ChunkSize);
    }
    Ok(BodyState::ChunkSize { size: size * 16 + u64::from(digit), digits: digits + 1 })
}

fn after_data(left: u64) -> BodyState {
    if left == 0 { BodyState::ChunkDataCr } else { BodyState::ChunkData(left) }
}

fn split_chunk(input: &mut Bytes, remaining: u64) -> (Bytes, u64) {
    let (length, left) = split_length(input.len(), remaining);
    (input.split_to(length), left)
}

fn split_length(available: usize, remaining: u64) -> (usize, u64) {
    match usize::try_from(remaining) {
        Ok(remaining) if remaining <= available => (remaining, 0),
        _ => (available, remaining - available as u64),
    }
}

#[cfg(test)]
mod tests;
