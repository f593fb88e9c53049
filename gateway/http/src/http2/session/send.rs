//! Writes headers and data to the connection's output, within the peer's flow control windows.
//! Streams that have to wait take turns, one frame at a time.

use std::task::{Context, Poll, Waker};

use bytes::{Buf, BufMut};
use rialto_gateway_io::memory::Reservation;
use rialto_gateway_io::waker::{store_waker, wake};

use super::{Http2Session, StreamKey};
use crate::chunks::Chunks;
use crate::http2::error::{ErrorCode, StreamFailure, Violation};
use crate::http2::frame::{self, Frame, StreamId, flag};
use crate::http2::hpack;
use crate::limits;

/// The sending half of a stream.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// The window, relative to the peer's initial window, which can change at any time.
    window_offset: i64,
    waiting: Option<Box<WaitingData>>,
    /// Whether END_STREAM is in the output.
    pub(super) has_ended: bool,
}

/// The part of a write that could not be sent at once.
#[derive(Debug)]
struct WaitingData {
    data: Chunks,
    ends_stream: bool,
    is_in_send_queue: bool,
    writer: Option<Waker>,
    _reservation: Reservation,
}

impl Http2Session {
    /// Sends the header block that `encode` appends. Trailers discard any data that still waits.
    pub fn send_headers(
        &mut self,
        key: StreamKey,
        ends_stream: bool,
        encode: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), StreamFailure> {
        self.check_writable(key)?;
        self.discard_outbox(key);
        let flags = self.end_flag(key, ends_stream);
        self.write_block(self.streams[key].id, flags, encode);
        Ok(())
    }

    pub(super) fn write_block(
        &mut self,
        id: StreamId,
        flags: u8,
        encode: impl FnOnce(&mut Vec<u8>),
    ) {
        let needs_table_update = std::mem::take(&mut self.peer.needs_table_update);
        let encode = |out: &mut Vec<u8>| {
            if needs_table_update {
                out.push(hpack::EMPTY_TABLE_UPDATE);
            }
            encode(out);
        };
        frame::write_header_block(id, flags, encode, &mut self.output);
        wake(&mut self.driver);
    }

    /// Takes all of `data`. The caller waits for [`Self::poll_sent`] before it sends more.
    pub fn send_data(
        &mut self,
        key: StreamKey,
        data: &mut Chunks,
        ends_stream: bool,
    ) -> Result<(), StreamFailure> {
        self.check_writable(key)?;
        // An earlier write was cancelled while it waited.
        if let Some(waiting) = &mut self.streams[key].outbox.waiting {
            std::iter::from_fn(|| data.pop()).for_each(|chunk| waiting.data.push(chunk));
            waiting.ends_stream = ends_stream;
            return Ok(());
        }
        if data.is_empty() && ends_stream {
            self.write_data_frame(key, data, ends_stream);
        }
        while !data.is_empty() {
            if self.send_queue.is_empty() && self.has_room() && self.window_of(key) > 0 {
                self.write_data_frame(key, data, ends_stream);
                continue;
            }
            self.streams[key].outbox.waiting = Some(Box::new(WaitingData {
                _reservation: self.budget.reserve(data.remaining()),
                data: std::mem::take(data),
                ends_stream,
                is_in_send_queue: false,
                writer: None,
            }));
            self.schedule(key);
        }
        Ok(())
    }

    /// Resolves when all of the stream's data is in the output.
    #[inline]
    pub fn poll_sent(
        &mut self,
        key: StreamKey,
        context: &Context<'_>,
    ) -> Poll<Result<(), StreamFailure>> {
        let stream = &mut self.streams[key];
        let Some(waiting) = &mut stream.outbox.waiting else {
            let failure = stream.failure.filter(|_| !stream.outbox.has_ended);
            return Poll::Ready(failure.map_or(Ok(()), Err));
        };
        store_waker(&mut waiting.writer, context.waker());
        Poll::Pending
    }

    /// The bytes to send next.
    pub fn output(&mut self) -> &[u8] {
        while self.has_room()
            && let Some(key) = self.send_queue.pop_front()
        {
            let waiting = self.streams[key].outbox.waiting.take();
            let mut waiting = waiting.expect("a stream leaves the queue with its data");
            // The peer may have lowered its initial window in the meantime.
            if self.window_of(key) > 0 {
                self.write_data_frame(key, &mut waiting.data, waiting.ends_stream);
            }
            if waiting.data.is_empty() {
                wake(&mut waiting.writer);
            } else {
                waiting.is_in_send_queue = false;
                self.streams[key].outbox.waiting = Some(waiting);
                self.schedule(key);
            }
        }
        if self.output.is_empty() && self.output.capacity() > limits::HTTP2_KEPT_OUTPUT_BYTES_MAX {
            self.output = Vec::new();
        }
        &self.output[self.output_sent..]
    }

    /// Removes the bytes that were sent from the output.
    #[inline]
    pub fn consume_output(&mut self, count: usize) {
        self.output_sent += count;
        // Moving the rest after every write would be quadratic for a large backlog.
        if 2 * self.output_sent >= self.output.len() {
            self.output_position += self.output_sent as u64;
            self.output.drain(..std::mem::take(&mut self.output_sent));
        }
        if self.output.len() < limits::HTTP2_WRITE_BATCH_BYTES {
            self.floods.unsent_acks = 0;
        }
    }

    /// Removes the requests of which no byte has been sent, so that they can be retried. An
    /// endpoint that closes a connection before its first byte has failed, and gets no retry here.
    pub(super) fn withdraw_unsent_requests(&mut self) {
        let sent = self.output_position + self.output_sent as u64;
        let mut streams = self.open.values().map(|key| &self.streams[*key]);
        if let Some(first) = streams.find(|stream| sent > 0 && stream.opened_at >= sent) {
            self.output.truncate((first.opened_at - self.output_position) as usize);
            self.fail_streams_after(first.id - 1, StreamFailure::REFUSED);
        }
    }

    pub(super) fn handle_window_update(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        let increment = frame::u31(frame.fixed()?);
        let check = |window: i64| match increment {
            0 => Err(Violation::protocol("a window update is zero")),
            _ => check_window(window),
        };
        if frame.stream == 0 {
            self.send_window += increment as usize;
            return check(self.send_window as i64);
        }
        let Some(key) = self.find_stream(frame.stream)? else { return Ok(()) };
        self.streams[key].outbox.window_offset += i64::from(increment);
        self.schedule(key);
        check(self.window_of(key)).or_else(|error| self.reject_stream(frame.stream, error))
    }

    pub(super) fn apply_initial_window(&mut self) -> Result<(), Violation> {
        let keys: Vec<StreamKey> = self.open.values().copied().collect();
        for key in keys {
            check_window(self.window_of(key))?;
            self.schedule(key);
        }
        Ok(())
    }

    pub(super) fn discard_outbox(&mut self, key: StreamKey) {
        let Some(mut waiting) = self.streams[key].outbox.waiting.take() else { return };
        if waiting.is_in_send_queue {
            self.send_queue.retain(|queued| *queued != key);
        }
        wake(&mut waiting.writer);
    }

    /// Queues the stream if it has data that its own window allows.
    fn schedule(&mut self, key: StreamKey) {
        if self.window_of(key) > 0
            && let Some(waiting) = &mut self.streams[key].outbox.waiting
            && !std::mem::replace(&mut waiting.is_in_send_queue, true)
        {
            self.send_queue.push_back(key);
        }
    }

    fn write_data_frame(&mut self, key: StreamKey, data: &mut Chunks, ends_stream: bool) {
        let window = usize::try_from(self.window_of(key)).unwrap_or(0).min(self.send_window);
        let length = data.remaining().min(window).min(frame::PAYLOAD_BYTES);
        let flags = self.end_flag(key, ends_stream && length == data.remaining());
        let stream = &mut self.streams[key];
        stream.outbox.window_offset -= length as i64;
        self.send_window -= length;
        if self.output.len() + data.remaining() > limits::HTTP2_KEPT_OUTPUT_BYTES_MAX {
            // Growing step by step would copy a large batch several times.
            let batch =
                limits::HTTP2_WRITE_BATCH_BYTES + frame::HEADER_BYTES + frame::PAYLOAD_BYTES;
            self.output.reserve_exact(batch.saturating_sub(self.output.len()));
        }
        self.output.extend_from_slice(&frame::header(frame::DATA, flags, stream.id, length));
        self.output.put(data.take(length));
        wake(&mut self.driver);
    }

    /// Returns the flag for a stream's next frame, and records the end if it is the last one.
    #[inline]
    fn end_flag(&mut self, key: StreamKey, is_last: bool) -> u8 {
        if !is_last {
            return 0;
        }
        self.streams[key].outbox.has_ended = true;
        self.close_if_ended(key);
        flag::END_STREAM
    }

    #[inline]
    fn check_writable(&self, key: StreamKey) -> Result<(), StreamFailure> {
        let stream = &self.streams[key];
        let ended = StreamFailure::ResetLocally(ErrorCode::STREAM_CLOSED);
        stream.failure.or(stream.outbox.has_ended.then_some(ended)).map_or(Ok(()), Err)
    }

    /// Whether the connection takes another DATA frame.
    fn has_room(&self) -> bool {
        self.send_window > 0 && self.output.len() < limits::HTTP2_WRITE_BATCH_BYTES
    }

    fn window_of(&self, key: StreamKey) -> i64 {
        i64::from(self.peer.initial_window) + self.streams[key].outbox.window_offset
    }
}

fn check_window(window: i64) -> Result<(), Violation> {
    if window > frame::LARGEST_U31.into() { Err(frame::WINDOW_OVERFLOW) } else { Ok(()) }
}
