//! The send and receive state of one multiplexed stream.

use std::collections::VecDeque;
use std::task::Waker;

use bytes::{Bytes, BytesMut};
use rialto_gateway_io::waker::WakeBatch;

use super::MuxError;
use crate::credit::StreamCredit;
use crate::limits;
use crate::{ChunksWritten, ConnectionLost, ResetCode, StreamError, TunnelVersion};

#[derive(Debug)]
pub(super) struct MuxStream {
    pub(super) sending: MuxSend,
    pub(super) receiving: MuxRecv,
    pub(super) credit: StreamCredit,
}

#[derive(Debug, Default)]
pub(super) struct MuxSend {
    state: SendState,
    queue: VecDeque<Bytes>,
    pub(super) queued_bytes: usize,
    /// Whether the peer knows of the stream.
    pub(super) is_announced: bool,
    /// Whether the stream is in the `ready` queue.
    pub(super) is_scheduled: bool,
    pub(super) is_dropped: bool,
    pub(super) waker: Option<Waker>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum SendState {
    #[default]
    Open,
    /// Ends after the queued data is sent.
    Finishing,
    Closed,
    /// The peer sent `Stop`.
    Stopped(ResetCode),
}

#[derive(Debug, Default)]
pub(super) struct MuxRecv {
    state: ReceiveState,
    pub(super) chunks: VecDeque<Bytes>,
    unread: usize,
    /// All bytes that have arrived.
    received: u64,
    stopped: Option<ResetCode>,
    pub(super) is_dropped: bool,
    pub(super) waker: Option<Waker>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum ReceiveState {
    #[default]
    Open,
    Ended,
    Reset(ResetCode),
}

impl MuxStream {
    pub(super) fn new(is_announced: bool, version: TunnelVersion) -> Self {
        Self {
            credit: match version {
                TunnelVersion::V1 => StreamCredit::fixed(limits::TLS_V1_STREAM_WINDOW_BYTES),
                TunnelVersion::V2 => StreamCredit::default(),
            },
            sending: MuxSend { is_announced, ..MuxSend::default() },
            receiving: MuxRecv::default(),
        }
    }

    pub(super) fn wake(&mut self) {
        let wakers = [self.sending.waker.take(), self.receiving.waker.take()];
        wakers.into_iter().flatten().for_each(Waker::wake);
    }

    pub(super) fn is_done(&self) -> bool {
        self.sending.is_dropped
            && self.sending.is_closed()
            && self.receiving.is_dropped
            && self.receiving.state != ReceiveState::Open
    }

    /// Fails if the peer has sent more than its credit.
    pub(super) fn check_credit(&self) -> Result<(), MuxError> {
        if self.receiving.received > self.credit.window.limit() {
            Err(MuxError::Credit)
        } else {
            Ok(())
        }
    }

    /// Resets the sending direction. Returns whether the peer must be notified.
    pub(super) fn reset(&mut self, code: ResetCode) -> bool {
        if self.sending.is_closed() {
            return false;
        }
        self.sending.abort(SendState::Closed);
        if !self.sending.is_announced {
            // The peer does not know the stream, so it will never end the other direction.
            self.receiving.handle_reset(code);
        }
        self.sending.is_announced
    }
}

impl MuxSend {
    /// The error that a write would fail with, if any.
    pub(super) fn write_error(&self, lost: Option<&ConnectionLost>) -> Option<StreamError> {
        match (self.state, lost) {
            (SendState::Stopped(code), _) => Some(StreamError::Stopped(code)),
            (SendState::Finishing | SendState::Closed, _) => Some(StreamError::Closed),
            (SendState::Open, lost) => lost.cloned().map(StreamError::ConnectionLost),
        }
    }

    /// Queues up to `room` bytes from the front of `chunks`.
    pub(super) fn enqueue(&mut self, chunks: &mut [Bytes], room: usize) -> ChunksWritten {
        let mut written = ChunksWritten { bytes: 0, chunks: 0 };
        for chunk in chunks {
            let left = room - written.bytes;
            if chunk.len() > left {
                written.bytes += left;
                if left > 0 {
                    self.queue.push_back(chunk.split_to(left));
                }
                break;
            }
            written.bytes += chunk.len();
            written.chunks += 1;
            if !chunk.is_empty() {
                self.queue.push_back(std::mem::take(chunk));
            }
        }
        self.queued_bytes += written.bytes;
        written
    }

    /// Dequeues exactly `length` bytes, which must be queued.
    pub(super) fn dequeue(&mut self, length: usize, mut put: impl FnMut(Bytes)) {
        let mut left = length;
        while left > 0
            && let Some(chunk) = self.queue.front_mut()
        {
            let piece = if chunk.len() > left {
                chunk.split_to(left)
            } else {
                self.queue.pop_front().unwrap_or_default()
            };
            left -= piece.len();
            put(piece);
        }
        self.queued_bytes -= length;
    }

    /// Wakes the writer if the queue has room for it.
    pub(super) fn wake_writer(&mut self) {
        if self.queued_bytes <= limits::TLS_STREAM_QUEUE_BYTES_MAX / 2 {
            self.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Returns whether a final frame must be sent.
    pub(super) fn finish(&mut self) -> Result<bool, StreamError> {
        match self.state {
            SendState::Open => {
                self.state = SendState::Finishing;
                Ok(true)
            }
            SendState::Stopped(_) => Ok(false),
            SendState::Finishing | SendState::Closed => Err(StreamError::Closed),
        }
    }

    pub(super) fn is_finishing(&self) -> bool {
        self.state == SendState::Finishing
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state, SendState::Closed | SendState::Stopped(_))
    }

    /// Records that the final frame was sent.
    pub(super) fn mark_closed(&mut self) {
        self.state = SendState::Closed;
    }

    fn abort(&mut self, state: SendState) {
        self.state = state;
        self.queue.clear();
        self.queued_bytes = 0;
        self.waker.take().into_iter().for_each(Waker::wake);
    }

    /// Returns whether the peer still expects a reset.
    pub(super) fn handle_stop(&mut self, code: ResetCode) -> bool {
        if self.is_closed() {
            return false;
        }
        self.abort(SendState::Stopped(code));
        true
    }
}

impl MuxRecv {
    /// The result of a read when no data is buffered. `None` if more may arrive.
    pub(super) fn end_result(
        &self,
        lost: Option<&ConnectionLost>,
    ) -> Option<Result<Option<usize>, StreamError>> {
        match (self.state, lost) {
            _ if self.stopped.is_some() => Some(Err(StreamError::Closed)),
            (ReceiveState::Ended, _) => Some(Ok(None)),
            (ReceiveState::Reset(code), _) => Some(Err(StreamError::Reset(code))),
            (ReceiveState::Open, lost) => {
                lost.cloned().map(|lost| Err(StreamError::ConnectionLost(lost)))
            }
        }
    }

    /// Returns the number of discarded bytes. `None` if the stream had already ended or was
    /// stopped.
    pub(super) fn stop(&mut self, code: ResetCode) -> Option<usize> {
        if self.stopped.is_some() || (self.state != ReceiveState::Open && self.unread == 0) {
            return None;
        }
        self.stopped = Some(code);
        Some(self.discard_unread())
    }

    pub(super) fn is_open(&self) -> bool {
        self.state == ReceiveState::Open
    }

    pub(super) fn stopped(&self) -> Option<ResetCode> {
        self.stopped
    }

    fn discard_unread(&mut self) -> usize {
        self.chunks.clear();
        std::mem::take(&mut self.unread)
    }

    /// Returns the number of bytes buffered for the reader.
    pub(super) fn handle_data(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        readers: &mut WakeBatch,
    ) -> usize {
        self.received += bytes.len() as u64;
        if self.state != ReceiveState::Open {
            return 0;
        }
        if is_last {
            self.state = ReceiveState::Ended;
        }
        let is_wanted = self.stopped.is_none() && !bytes.is_empty();
        if is_wanted {
            self.buffer(bytes);
        }
        if is_wanted || is_last {
            readers.push(&mut self.waker);
        }
        if is_wanted { bytes.len() } else { 0 }
    }

    fn buffer(&mut self, bytes: &[u8]) {
        self.unread += bytes.len();
        match self.chunks.back_mut() {
            Some(last) if last.len() + bytes.len() <= limits::TLS_MERGED_BYTES_MAX => {
                let mut joined = BytesMut::from(std::mem::take(last));
                joined.extend_from_slice(bytes);
                *last = joined.freeze();
            }
            Some(_) | None => self.chunks.push_back(Bytes::copy_from_slice(bytes)),
        }
    }

    /// Moves chunks into `out` until it is full or holds `bytes_max`. Returns the amount moved.
    pub(super) fn take(&mut self, out: &mut [Bytes], bytes_max: usize) -> ChunksWritten {
        let mut taken = ChunksWritten { bytes: 0, chunks: 0 };
        while taken.chunks < out.len()
            && taken.bytes < bytes_max
            && let Some(chunk) = self.chunks.pop_front()
        {
            taken.bytes += chunk.len();
            out[taken.chunks] = chunk;
            taken.chunks += 1;
        }
        self.unread -= taken.bytes;
        taken
    }

    /// Returns the number of discarded bytes.
    pub(super) fn handle_reset(&mut self, code: ResetCode) -> usize {
        if self.state != ReceiveState::Open {
            return 0;
        }
        self.state = ReceiveState::Reset(code);
        self.waker.take().into_iter().for_each(Waker::wake);
        self.discard_unread()
    }
}
