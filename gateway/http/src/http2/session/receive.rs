//! Splits the input into frames, joins header blocks, and detects floods.

use super::{Http2Session, PeerRole, StreamKey};
use crate::http2::error::{ErrorCode, StreamFailure, Violation};
use crate::http2::frame::{self, Frame, StreamId, flag};
use crate::http2::hpack;
use crate::limits;

/// A header block that waits for CONTINUATION frames.
#[derive(Debug)]
pub(super) struct PartialBlock {
    stream: StreamId,
    ends_stream: bool,
    pub(super) encoded: Vec<u8>,
    /// The size of `encoded`, with a minimum for each frame.
    cost: usize,
}

/// Counts frames that cause work or output without being part of a request.
#[derive(Debug, Default)]
pub(super) struct FloodCounters {
    stream_errors: usize,
    /// Node.js sends an empty DATA frame for every empty write, so each other frame cancels one.
    empty_frames: usize,
    pub(super) unsent_acks: usize,
}

impl FloodCounters {
    pub(super) fn count_stream_error(&mut self, role: PeerRole) -> Result<(), Violation> {
        self.stream_errors += usize::from(role == PeerRole::Client);
        check(self.stream_errors, limits::HTTP2_STREAM_ERRORS_MAX, "too many invalid streams")
    }

    pub(super) fn count_unsent_ack(&mut self) -> Result<(), Violation> {
        self.unsent_acks += 1;
        check(self.unsent_acks, limits::HTTP2_UNSENT_ACKS_MAX, "too many unread acknowledgements")
    }

    fn count_frame(&mut self, frame: Frame<'_>, role: PeerRole) -> Result<(), Violation> {
        if !frame.payload.is_empty() {
            self.empty_frames = self.empty_frames.saturating_sub(1);
        } else if frame.kind == frame::DATA && !frame.has(flag::END_STREAM) {
            self.empty_frames += usize::from(role == PeerRole::Client);
        }
        check(self.empty_frames, limits::HTTP2_EMPTY_FRAMES_MAX, "too many empty DATA frames")
    }
}

fn check(count: usize, limit: usize, detail: &'static str) -> Result<(), Violation> {
    if count > limit { Err(Violation::flood(detail)) } else { Ok(()) }
}

impl Http2Session {
    /// Handles the next bytes from the peer. After an error, the session takes no more input, and
    /// its output ends with a GOAWAY.
    pub fn receive(&mut self, input: &[u8]) -> Result<(), Violation> {
        self.record_activity();
        self.handle_input(input).inspect_err(|violation| self.abort(*violation))
    }

    /// Whether so many headers were decoded that other tasks should run. Further input is only
    /// stored until [`Self::resume`].
    pub fn should_yield(&self) -> bool {
        self.decoded_bytes >= limits::HTTP2_DECODED_TURN_BYTES
    }

    pub fn resume(&mut self) -> Result<(), Violation> {
        self.decoded_bytes = 0;
        let input = std::mem::take(&mut self.unparsed);
        self.receive(&input)
    }

    /// A client that does not read its responses may not send more requests. Reading from an
    /// endpoint never pauses, because the endpoint may be waiting in the same way.
    pub fn wants_input(&self) -> bool {
        self.role == PeerRole::Endpoint || self.output.len() < limits::HTTP2_READ_PAUSE_BYTES
    }

    pub fn has_preface(&self) -> bool {
        self.preface_left.is_empty()
    }

    fn handle_input(&mut self, mut input: &[u8]) -> Result<(), Violation> {
        let count = self.preface_left.len().min(input.len());
        if input.split_off(..count) != self.preface_left.split_off(..count) {
            return Err(Violation::protocol("the connection preface is wrong"));
        }
        while !self.unparsed.is_empty() && !input.is_empty() && !self.should_yield() {
            let mut partial = std::mem::take(&mut self.unparsed);
            let missing = frame::size_of_first(&partial)? - partial.len();
            let (more, rest) = input.split_at(missing.min(input.len()));
            partial.reserve_exact(missing);
            partial.extend_from_slice(more);
            input = rest;
            match Frame::take(&mut &partial[..])? {
                Some(frame) => self.handle_frame(frame)?,
                None => self.unparsed = partial,
            }
        }
        while !self.should_yield()
            && let Some(frame) = Frame::take(&mut input)?
        {
            self.handle_frame(frame)?;
        }
        self.unparsed.extend_from_slice(input);
        // This visits every stream, so it runs once however many settings have arrived.
        if std::mem::take(&mut self.peer.has_new_window) {
            self.apply_initial_window()?;
        }
        Ok(())
    }

    fn handle_frame(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        if let Some(block) = self.partial_block.take() {
            return self.continue_block(block, frame);
        }
        self.floods.count_frame(frame, self.role)?;
        match (frame.kind, frame.stream) {
            (frame::SETTINGS, 0) => self.handle_settings(frame),
            (frame::GOAWAY, 0) => self.handle_go_away(frame),
            _ if !self.peer.are_known => Err(Violation::protocol("SETTINGS must come first")),
            (frame::PING, 0) => self.handle_ping(frame),
            (frame::DATA, 1..) => self.handle_data(frame),
            (frame::HEADERS, 1..) => self.begin_block(frame),
            (frame::RST_STREAM, 1..) => self.handle_reset(frame),
            (frame::WINDOW_UPDATE, _) => self.handle_window_update(frame),
            (frame::PRIORITY, 1..) => check_priority(frame.stream, frame.fixed()?),
            (frame::PUSH_PROMISE, _) => Err(Violation::protocol("server push is disabled")),
            (..=frame::CONTINUATION, _) => Err(Violation::protocol("a frame is out of place")),
            _ => Ok(()),
        }
    }

    fn begin_block(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        let mut encoded = frame.unpadded()?;
        if frame.has(flag::PRIORITY) {
            let (priority, rest) = encoded.split_first_chunk().ok_or(frame::WRONG_SIZE)?;
            check_priority(frame.stream, *priority)?;
            encoded = rest;
        }
        let (stream, ends_stream) = (frame.stream, frame.has(flag::END_STREAM));
        if frame.has(flag::END_HEADERS) {
            return self.handle_block(stream, encoded, ends_stream);
        }
        let (encoded, cost) = (encoded.to_vec(), encoded.len());
        self.partial_block = Some(PartialBlock { stream, ends_stream, encoded, cost });
        Ok(())
    }

    fn continue_block(
        &mut self,
        mut block: PartialBlock,
        frame: Frame<'_>,
    ) -> Result<(), Violation> {
        if frame.kind != frame::CONTINUATION || frame.stream != block.stream {
            return Err(Violation::protocol("a header block is interrupted"));
        }
        block.cost += frame.payload.len().max(limits::HTTP2_CONTINUATION_COST_MIN);
        let cost_max = self.header_list_bytes_max() as usize + limits::HTTP2_BLOCK_EXCESS_BYTES_MAX;
        if block.cost > cost_max {
            return Err(hpack::FAR_TOO_LARGE);
        }
        block.encoded.extend_from_slice(frame.payload);
        if frame.has(flag::END_HEADERS) {
            return self.handle_block(block.stream, &block.encoded, block.ends_stream);
        }
        self.partial_block = Some(block);
        Ok(())
    }

    fn handle_reset(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        let code = ErrorCode(u32::from_be_bytes(frame.fixed()?));
        if let Some(key) = self.find_stream(frame.stream)? {
            self.fail_stream(key, StreamFailure::ResetByPeer(code));
        }
        Ok(())
    }

    /// Returns `None` for a closed stream, for which frames may still be in flight (RFC 9113
    /// section 5.1).
    pub(super) fn find_stream(&self, id: StreamId) -> Result<Option<StreamKey>, Violation> {
        if id > self.last_stream || id.is_multiple_of(2) {
            return Err(Violation::protocol("a frame is for a stream that was never opened"));
        }
        Ok(self.open.get(&id).copied())
    }
}

/// RFC 9113 deprecates priorities, so a valid one has no effect.
fn check_priority(stream: StreamId, [parent @ .., _weight]: [u8; 5]) -> Result<(), Violation> {
    if frame::u31(parent) == stream {
        return Err(Violation::protocol("a stream depends on itself"));
    }
    Ok(())
}
