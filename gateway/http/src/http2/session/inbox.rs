//! The receiving half of a stream: a message in the neutral form that waits for its reader.

use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use rialto_gateway_io::clock;
use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_gateway_io::waker::wake;

use crate::chunks::Chunks;
use crate::frames::FrameEncoder;
use crate::head::neutral::Flags;
use crate::http2::decode::{self, HeaderBlock};
use crate::http2::error::{ErrorCode, StreamFailure, Violation};
use crate::http2::window::ExtraWindow;
use crate::limits;

const WRONG_LENGTH: Violation = Violation::protocol("the body does not match its content-length");
pub(super) const AFTER_END: Violation =
    ErrorCode::STREAM_CLOSED.because("a frame follows the stream's end");

#[derive(Debug)]
pub(super) struct Inbox {
    expected: Expected,
    /// Remaining bytes according to `content-length`.
    length_left: Option<u64>,
    queue: FrameEncoder,
    /// Follows `queue`, until the reader has seen it.
    end: Option<MessageEnd>,
    /// The part of the window that the peer has used.
    window_used: usize,
    /// Charges the data that has not been forwarded, above a size that few messages reach.
    reservation: Option<Reservation>,
    /// The part of `window_used` that has been forwarded.
    forwarded: usize,
    extra_window: Option<Box<ExtraWindow>>,
    pub(super) reader: Option<Waker>,
}

/// What the peer sends next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Response {
        is_head_request: bool,
    },
    Body,
    /// Bytes that are not wrapped in neutral frames.
    WebSocket,
    /// The end of a response that cannot have a body. Its reader does not wait for that.
    EndOnly,
    Nothing,
}

/// How a received message ended.
#[derive(Debug, PartialEq, Eq)]
pub enum MessageEnd {
    /// A body ended with these lines, which may be none.
    Trailers(Bytes),
    FailedBeforeHead(StreamFailure),
    FailedInBody(StreamFailure),
}

impl Inbox {
    pub(super) fn for_request(head: &HeaderBlock, ends_stream: bool) -> Result<Self, Violation> {
        let length_left = head.content_length();
        let expected = match ends_stream {
            true if length_left.is_some_and(|length| length > 0) => return Err(WRONG_LENGTH),
            true => Expected::Nothing,
            false if head.is_websocket() => Expected::WebSocket,
            false => Expected::Body,
        };
        Ok(Self::new(expected, length_left))
    }

    pub(super) fn for_response(is_head_request: bool) -> Self {
        Self::new(Expected::Response { is_head_request }, None)
    }

    fn new(expected: Expected, length_left: Option<u64>) -> Self {
        Self {
            expected,
            length_left,
            queue: FrameEncoder::default(),
            end: None,
            window_used: 0,
            reservation: None,
            forwarded: 0,
            extra_window: None,
            reader: None,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.expected == Expected::Nothing
    }

    /// Takes a response head or trailers. Flow control does not cover interim responses, so
    /// `queued_bytes_max` limits them.
    pub(super) fn push_block(
        &mut self,
        block: &HeaderBlock,
        ends_stream: bool,
        queued_bytes_max: usize,
        budget: &MemoryBudget,
    ) -> Result<(), Violation> {
        wake(&mut self.reader);
        match self.expected {
            Expected::Response { .. } if self.queue.queued_bytes() > queued_bytes_max => {
                Err(Violation::flood("too many interim responses"))
            }
            Expected::Response { is_head_request } => {
                self.push_response(block, is_head_request, ends_stream)
            }
            Expected::Body | Expected::WebSocket | Expected::EndOnly if ends_stream => {
                self.finish(budget.track_if_large(block.as_trailers()?.into()))
            }
            Expected::Body | Expected::WebSocket | Expected::EndOnly => {
                Err(Violation::protocol("trailers do not end their stream"))
            }
            Expected::Nothing => Err(AFTER_END),
        }
    }

    fn push_response(
        &mut self,
        block: &HeaderBlock,
        is_head_request: bool,
        ends_stream: bool,
    ) -> Result<(), Violation> {
        let (status, lines) = block.as_response()?;
        let is_interim = status.starts_with(b"1");
        let allows_body = !is_interim && !is_head_request && !matches!(status, b"204" | b"304");
        self.length_left = block.content_length().filter(|_| allows_body);
        match (is_interim, ends_stream) {
            (true, true) => return Err(Violation::protocol("an interim response ends its stream")),
            (true, false) => {}
            (false, true) => self.finish(Bytes::new())?,
            (false, false) if allows_body => self.expected = Expected::Body,
            (false, false) => self.expected = Expected::EndOnly,
        }
        let flags = Flags { has_body: self.expected == Expected::Body, is_last: false };
        // A small body shares the head's allocation.
        let body_bytes = self.length_left.filter(|it| *it < limits::READ_COPIED_BYTES_MAX as u64);
        let buffer = self.queue.unframed(block.head_size_hint() + body_bytes.unwrap_or(0) as usize);
        decode::write_response(status, lines, flags, buffer);
        Ok(())
    }

    /// Counts the payload of a DATA frame, with its padding, against the window and the budget.
    pub(super) fn charge(
        &mut self,
        bytes: usize,
        window: u32,
        budget: &MemoryBudget,
    ) -> Result<(), Violation> {
        self.window_used += bytes;
        if self.window_used > window as usize + self.extra_bytes() {
            return Err(ErrorCode::FLOW_CONTROL_ERROR.because("data exceeds the stream's window"));
        }
        let held = self.uncovered_bytes();
        if held > limits::READ_COPIED_BYTES_MAX {
            self.reservation.get_or_insert_with(|| budget.reserve(0)).resize(held);
        }
        Ok(())
    }

    fn extra_bytes(&self) -> usize {
        self.extra_window.as_ref().map_or(0, |extra| extra.bytes())
    }

    /// The data that has not been forwarded, and for which the extra window has not paid.
    fn uncovered_bytes(&self) -> usize {
        (self.window_used - self.forwarded).saturating_sub(self.extra_bytes())
    }

    /// Whether the peer has more to send than the window allows.
    pub(super) fn is_full(&self, window: u32) -> bool {
        self.window_used >= window as usize && !self.has_ended()
    }

    /// Adjusts the increment of a WINDOW_UPDATE to a path with this round trip.
    pub(super) fn fit_to_path(
        &mut self,
        increment: u32,
        round_trip: Duration,
        budget: &MemoryBudget,
    ) -> u32 {
        let now = clock::coarse();
        self.reservation.get_or_insert_with(|| budget.reserve(0));
        let extra =
            self.extra_window.get_or_insert_with(|| Box::new(ExtraWindow::new(budget, now)));
        let length_left = self.length_left.map(|left| left.saturating_add(self.window_used as u64));
        extra.update(increment as usize, length_left, round_trip, now) as u32
    }

    pub(super) fn push_data(&mut self, data: &[u8], ends_stream: bool) -> Result<(), Violation> {
        wake(&mut self.reader);
        if let Some(left) = &mut self.length_left {
            let rest = left.checked_sub(data.len() as u64);
            *left = rest.filter(|rest| *rest == 0 || !ends_stream).ok_or(WRONG_LENGTH)?;
        }
        match self.expected {
            Expected::Response { .. } => return Err(Violation::protocol("data precedes headers")),
            Expected::Body => self.queue.push_data(data),
            Expected::WebSocket => self.queue.unframed(data.len()).extend_from_slice(data),
            Expected::EndOnly => {}
            Expected::Nothing => return Err(AFTER_END),
        }
        if ends_stream { self.finish(Bytes::new()) } else { Ok(()) }
    }

    fn finish(&mut self, trailers: Bytes) -> Result<(), Violation> {
        if self.length_left.is_some_and(|left| left > 0) {
            return Err(WRONG_LENGTH);
        }
        if std::mem::replace(&mut self.expected, Expected::Nothing) == Expected::Body {
            self.end = Some(MessageEnd::Trailers(trailers));
        }
        Ok(())
    }

    /// A message that is already complete stays readable.
    pub(super) fn fail(&mut self, failure: StreamFailure) {
        self.end = match std::mem::replace(&mut self.expected, Expected::Nothing) {
            Expected::Response { .. } => Some(MessageEnd::FailedBeforeHead(failure)),
            Expected::Body | Expected::WebSocket => Some(MessageEnd::FailedInBody(failure)),
            Expected::EndOnly | Expected::Nothing => return,
        };
        wake(&mut self.reader);
    }

    /// Appends the next chunk to `out`; returns `false` after the last one. `on_end` is called once
    /// to queue the end of the message. It gets a failure only after all data was read.
    pub(super) fn read(
        &mut self,
        on_end: impl FnOnce(MessageEnd, &mut FrameEncoder) -> Result<(), StreamFailure>,
        out: &mut Chunks,
    ) -> Poll<Result<bool, StreamFailure>> {
        let is_drained = self.queue.queued_bytes() == 0;
        let is_due = |end: &mut _| is_drained || matches!(end, MessageEnd::Trailers(_));
        if let Some(end) = self.end.take_if(is_due) {
            on_end(end, &mut self.queue)?;
        }
        match (self.queue.pop(), self.expected) {
            (Some(chunk), _) => {
                // The reader may never come back, and the response may take long.
                if self.has_ended() && self.queue.queued_bytes() == 0 {
                    self.extra_window = None;
                }
                out.push(chunk);
                Poll::Ready(Ok(true))
            }
            (None, Expected::EndOnly | Expected::Nothing) => Poll::Ready(Ok(false)),
            (None, Expected::Response { .. } | Expected::Body | Expected::WebSocket) => {
                Poll::Pending
            }
        }
    }

    pub(super) fn unread(&mut self, chunk: Bytes) {
        self.queue.push_front(chunk);
    }

    /// Records that all data which has left the queue was forwarded. Returns the increment for a
    /// WINDOW_UPDATE once it reaches `threshold`.
    pub(super) fn take_window_update(&mut self, threshold: u32) -> Option<u32> {
        self.forwarded = self.window_used.saturating_sub(self.queue.queued_bytes());
        if self.has_ended() {
            self.extra_window = None;
        }
        let held = self.uncovered_bytes();
        if let Some(reservation) = &mut self.reservation {
            reservation.resize(held);
        }
        if self.forwarded < threshold as usize || self.has_ended() {
            return None;
        }
        self.window_used -= self.forwarded;
        Some(std::mem::take(&mut self.forwarded) as u32)
    }
}
