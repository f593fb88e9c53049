//! Finds the end of a message head in incoming chunks, with strict line validation and without
//! copying body bytes.

use std::sync::LazyLock;

use bytes::{Buf, Bytes, BytesMut};
use memchr::memmem::Finder;

use super::error::CodecError;
use super::head::neutral::Flags;
use super::head::{HeaderLimit, HeaderLimits, count_printable};

/// Reads one head. A head within a single chunk is returned as a slice; only a head that spans
/// chunks is copied.
///
/// Ambiguous line endings are rejected at the first offending byte, so a malicious or non-HTTP
/// sender is refused before it fills the buffer.
#[derive(Debug)]
pub struct HeadReader {
    buffer: BytesMut,
    state: HeadState,
    scanned: usize,
    header_count: usize,
    limits: HeaderLimits,
    empty_line_allowed: bool,
    neutral_allowed: bool,
    is_neutral: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HeadState {
    /// Before the first byte of the start line.
    Start,
    /// After the carriage return of an empty line before the start line.
    StartCr,
    /// Inside a line.
    Line,
    /// After a carriage return that ends a line.
    LineCr,
    /// Before the first byte of a header line.
    HeaderStart,
    /// After the carriage return of the empty line that ends the head.
    LastCr,
}

enum ScanStep {
    Continue,
    SkipEmptyLine,
    Complete,
}

impl HeadReader {
    /// A reader for requests, which skips one empty line before the request line (RFC 9112 section
    /// 2.2).
    #[inline]
    pub fn for_request() -> Self {
        Self::new(true)
    }

    #[inline]
    pub fn for_response() -> Self {
        Self::new(false)
    }

    fn new(empty_line_allowed: bool) -> Self {
        Self {
            buffer: BytesMut::new(),
            state: HeadState::Start,
            scanned: 0,
            header_count: 0,
            limits: HeaderLimits::default(),
            empty_line_allowed,
            neutral_allowed: false,
            is_neutral: false,
        }
    }

    /// Replaces the default limits.
    pub fn with_limits(self, limits: HeaderLimits) -> Self {
        Self { limits, ..self }
    }

    /// Also accepts the neutral form, which a client or endpoint on HTTP/1.1 must never send.
    pub fn allow_neutral(self) -> Self {
        Self { neutral_allowed: true, ..self }
    }

    /// Whether no byte of a message has arrived, so that EOF is a clean close.
    pub fn is_idle(&self) -> bool {
        self.state == HeadState::Start
    }

    /// Consumes head bytes from `chunk` and returns the head once it is complete. Bytes after the
    /// head stay in `chunk`.
    pub fn push(&mut self, chunk: &mut Bytes) -> Result<Option<Bytes>, CodecError> {
        if let Some(length) = self.whole_neutral_head(chunk) {
            self.state = HeadState::LastCr;
            return Ok(Some(chunk.split_to(length)));
        }
        let mut position = 0;
        while let Some(&byte) = chunk.get(position) {
            if self.scanned >= self.limit().bytes {
                let is_neutral = self.is_neutral;
                return Err(if is_neutral {
                    CodecError::Http2HeadTooLarge
                } else {
                    CodecError::HeadTooLarge
                });
            }
            let step = self.step(byte)?;
            position += 1;
            self.scanned += 1;
            match step {
                ScanStep::Continue => {}
                ScanStep::SkipEmptyLine => {
                    chunk.advance(position);
                    position = 0;
                    self.buffer.clear();
                }
                ScanStep::Complete => return Ok(Some(self.finish(chunk.split_to(position)))),
            }
            if self.state == HeadState::Line {
                let plain = self.count_plain_bytes(&chunk[position..]);
                position += plain;
                self.scanned += plain;
            }
        }
        if self.state != HeadState::Start {
            self.buffer.extend_from_slice(chunk);
        }
        chunk.clear();
        Ok(None)
    }

    /// The length of a neutral head at the start of `chunk`, if it is complete and too short to
    /// exceed a limit. Its parser checks every byte, so only its end has to be found.
    fn whole_neutral_head(&self, chunk: &[u8]) -> Option<usize> {
        const END: &[u8] = b"\r\n\r\n";
        const SHORTEST_HEADER: &[u8] = b"a:\r\n";
        static END_FINDER: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(END));
        Flags::parse(chunk).filter(|_| self.neutral_allowed && self.scanned == 0)?;
        let HeaderLimit { bytes, count } = self.limits.http2;
        let length_max = bytes.min(count.saturating_mul(SHORTEST_HEADER.len()));
        Some(END_FINDER.find(&chunk[..chunk.len().min(length_max)])? + END.len())
    }

    fn limit(&self) -> HeaderLimit {
        if self.is_neutral { self.limits.http2 } else { self.limits.http1 }
    }

    fn begin_header(&mut self) -> Result<(), CodecError> {
        self.header_count += 1;
        if self.header_count <= self.limit().count {
            return Ok(());
        }
        Err(if self.is_neutral {
            CodecError::Http2TooManyHeaders
        } else {
            CodecError::TooManyHeaders
        })
    }

    fn count_plain_bytes(&self, rest: &[u8]) -> usize {
        let remaining = self.limit().bytes.saturating_sub(self.scanned);
        count_printable(&rest[..rest.len().min(remaining)])
    }

    fn step(&mut self, byte: u8) -> Result<ScanStep, CodecError> {
        match (self.state, byte) {
            (HeadState::StartCr, b'\n') => {
                if !self.empty_line_allowed {
                    return Err(CodecError::EmptyStartLine);
                }
                self.empty_line_allowed = false;
                self.state = HeadState::Start;
                return Ok(ScanStep::SkipEmptyLine);
            }
            (HeadState::LastCr, b'\n') => return Ok(ScanStep::Complete),
            (HeadState::LineCr, b'\n') => self.state = HeadState::HeaderStart,
            (HeadState::StartCr | HeadState::LineCr | HeadState::LastCr, _) => {
                return Err(CodecError::BareCarriageReturn);
            }
            (HeadState::Start, b'\r') => self.state = HeadState::StartCr,
            (HeadState::Line, b'\r') => self.state = HeadState::LineCr,
            (HeadState::HeaderStart, b'\r') => self.state = HeadState::LastCr,
            (HeadState::HeaderStart, b' ' | b'\t') => return Err(CodecError::FoldedHeader),
            (HeadState::Start, byte) if self.neutral_allowed && Flags::parse(&[byte]).is_some() => {
                self.is_neutral = true;
                self.state = HeadState::Line;
            }
            (_, b'\n') => return Err(CodecError::BareLineFeed),
            (_, 0) => return Err(CodecError::Nul),
            (_, b'\t') => self.state = HeadState::Line,
            (_, byte) if byte.is_ascii_control() => return Err(CodecError::ControlCharacter),
            (HeadState::HeaderStart, _) => {
                self.begin_header()?;
                self.state = HeadState::Line;
            }
            (HeadState::Start | HeadState::Line, _) => self.state = HeadState::Line,
        }
        Ok(ScanStep::Continue)
    }

    fn finish(&mut self, tail: Bytes) -> Bytes {
        if self.buffer.is_empty() {
            return tail;
        }
        self.buffer.extend_from_slice(&tail);
        self.buffer.split().freeze()
    }
}

#[cfg(test)]
mod tests;
