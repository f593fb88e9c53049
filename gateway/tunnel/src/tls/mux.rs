//! Multiplexes the streams of one connection: send queues, received data and flow control. It does
//! no I/O; the driver passes frames in and out.
//!
//! A stream queues only data for which the peer has granted credit, so a stalled reader never
//! occupies the shared queue.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::Bytes;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::waker::{WakeBatch, store_waker};
use rialto_transport::memory::{PathRtt, ReceiveWindow};
use rustc_hash::FxHashMap;

use super::frame::{self, CONTROL, ControlFrame, DataHeader, HEADER_BYTES};
use super::record::RecordBuilder;
use crate::credit::FlowControl;
use crate::limits;
use crate::{ChunksWritten, ConnectionLost, ResetCode, StreamError, TunnelVersion};

mod probe;
mod receive;
mod shared_window;
mod stream;

use probe::RttProbe;
use shared_window::TlsV1Window;
use stream::MuxStream;

/// Why a frame from the peer ends the connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum MuxError {
    #[error("peer closed the connection: {0}")]
    Closed(String),
    #[error("peer sent more than it was granted")]
    Credit,
    #[error("peer opened stream {0}, which is already open or has an ID reserved for this side")]
    InvalidStream(u32),
    #[error("a frame cannot be read")]
    Frame(#[from] frame::Error),
}

#[derive(Debug)]
pub(super) struct Mux {
    /// Hash collision attacks are no concern: a peer can hold only a few thousand streams.
    streams: FxHashMap<u32, MuxStream>,
    /// The next local stream ID to try: odd on the dialling side, even on the accepting side.
    next_id: u32,
    local_streams: usize,
    open_wakers: VecDeque<Waker>,
    accepted: VecDeque<u32>,
    accept_waker: Option<Waker>,
    peer_opens: u32,
    /// Round-robin queue of the streams that have data to send. Each appears at most once.
    ready: VecDeque<u32>,
    queued_bytes: usize,
    /// Encoded control frames and small writes, which are sent before any queued data.
    frames: Vec<u8>,
    pub(super) flow_control: FlowControl,
    /// Only in version 1.
    shared_window: Option<TlsV1Window>,
    pings: u32,
    is_ping_due: bool,
    /// Counts what was sent or received, other than pings and pongs.
    data: u64,
    /// Pongs, and the data of any flow, behind which a pong may be waiting.
    replies: u64,
    pongs: u64,
    probe: RttProbe,
    pong_due: Option<u32>,
    drain: DrainPing,
    lost: Option<ConnectionLost>,
    readers: WakeBatch,
    driver: Option<Waker>,
    is_woken: bool,
}

/// Progress of the ping that confirms that the peer has received all queued data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DrainPing {
    Idle,
    /// The ping will be sent after all queued data.
    Due,
    Sent(u32),
    Done,
}

impl Mux {
    pub(super) fn new(has_dialled: bool, version: TunnelVersion, budget: &MemoryBudget) -> Self {
        let mut streams = FxHashMap::default();
        streams.insert(CONTROL, MuxStream::new(true, version));
        Self {
            streams,
            next_id: if has_dialled { 1 } else { 2 },
            local_streams: 0,
            open_wakers: VecDeque::new(),
            accepted: VecDeque::new(),
            accept_waker: None,
            peer_opens: 0,
            ready: VecDeque::new(),
            queued_bytes: 0,
            frames: Vec::new(),
            flow_control: FlowControl::new(version, budget),
            shared_window: (version == TunnelVersion::V1).then(|| TlsV1Window::new(budget)),
            pings: 0,
            is_ping_due: false,
            data: 0,
            replies: 0,
            pongs: 0,
            probe: RttProbe::default(),
            pong_due: None,
            drain: DrainPing::Idle,
            lost: None,
            readers: WakeBatch::default(),
            driver: None,
            is_woken: false,
        }
    }

    pub(super) fn replies(&self) -> u64 {
        self.replies
    }

    pub(super) fn pongs(&self) -> u64 {
        self.pongs
    }

    pub(super) fn data(&self) -> u64 {
        self.data
    }

    /// On a slow link, one record of flow data takes longer than a call waits for a reply.
    pub(super) fn handle_partial_record(&mut self) {
        self.replies += 1;
    }

    pub(super) fn lost(&self) -> Option<&ConnectionLost> {
        self.lost.as_ref()
    }

    /// Marks the connection as lost and wakes all streams. Received data can still be read.
    pub(super) fn set_lost(&mut self, lost: ConnectionLost) {
        if self.lost.is_some() {
            return;
        }
        self.lost = Some(lost);
        self.flow_control.handle_lost();
        self.readers.wake();
        self.streams.values_mut().for_each(MuxStream::wake);
        self.accept_waker
            .take()
            .into_iter()
            .chain(self.open_wakers.drain(..))
            .for_each(Waker::wake);
        self.wake_driver();
    }

    pub(super) fn poll_open(&mut self, context: &Context<'_>) -> Poll<Result<u32, ConnectionLost>> {
        if let Some(lost) = &self.lost {
            return Poll::Ready(Err(lost.clone()));
        }
        if self.local_streams >= limits::TUNNEL_STREAMS_MAX as usize {
            self.open_wakers.push_back(context.waker().clone());
            return Poll::Pending;
        }
        while self.next_id == CONTROL || self.streams.contains_key(&self.next_id) {
            self.next_id = self.next_id.wrapping_add(2);
        }
        let id = self.next_id;
        self.next_id = id.wrapping_add(2);
        self.local_streams += 1;
        self.streams.insert(id, MuxStream::new(false, self.flow_control.version()));
        self.flow_control.handle_opened();
        Poll::Ready(Ok(id))
    }

    pub(super) fn poll_accept(
        &mut self,
        context: &Context<'_>,
    ) -> Poll<Result<u32, ConnectionLost>> {
        if let Some(id) = self.accepted.pop_front() {
            return Poll::Ready(Ok(id));
        }
        if let Some(lost) = &self.lost {
            return Poll::Ready(Err(lost.clone()));
        }
        self.accept_waker = Some(context.waker().clone());
        Poll::Pending
    }

    pub(super) fn poll_write(
        &mut self,
        id: u32,
        context: &Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<ChunksWritten, StreamError>> {
        let Some(stream) = self.streams.get_mut(&id) else {
            return Poll::Ready(Err(StreamError::Closed));
        };
        let sending = &mut stream.sending;
        if let Some(error) = sending.write_error(self.lost.as_ref()) {
            return Poll::Ready(Err(error));
        }
        let limit = if self.queued_bytes < limits::TLS_QUEUE_BYTES {
            limits::TLS_STREAM_QUEUE_BYTES_MAX
        } else {
            limits::TLS_STREAM_QUEUE_BYTES_MIN
        };
        let room = limit.saturating_sub(sending.queued_bytes);
        let length: usize = chunks.iter().map(Bytes::len).sum();
        // The peer cannot apply borrowed credit to a stream that it does not know yet.
        if sending.is_announced {
            self.flow_control.borrow_spare(id.into(), &mut stream.credit, length.min(room));
        }
        let room = room.min(stream.credit.send.available());
        if room == 0 {
            sending.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        // A small write is framed while it is in the cache, unless anything must be sent before it.
        if (1..=room.min(limits::TLS_DIRECT_WRITE_BYTES_MAX)).contains(&length)
            && self.frames.len() + length <= limits::TLS_DIRECT_FRAMES_BYTES_MAX
            && sending.is_announced
            && self.ready.is_empty()
            && self.shared_window.is_none()
            && !self.flow_control.has_updates()
        {
            let header = DataHeader { stream: id, is_first: false, is_last: false };
            header.encode(length, &mut self.frames);
            chunks.iter_mut().for_each(|it| self.frames.extend_from_slice(&std::mem::take(it)));
            stream.credit.send.spend(length);
            self.wake_driver();
            return Poll::Ready(Ok(ChunksWritten { bytes: length, chunks: chunks.len() }));
        }
        let written = sending.enqueue(chunks, room);
        stream.credit.send.spend(written.bytes);
        self.queued_bytes += written.bytes;
        self.schedule_send(id);
        Poll::Ready(Ok(written))
    }

    pub(super) fn finish(&mut self, id: u32) -> Result<(), StreamError> {
        let stream = self.streams.get_mut(&id).ok_or(StreamError::Closed)?;
        if stream.sending.finish()? {
            self.schedule_send(id);
        }
        Ok(())
    }

    pub(super) fn reset(&mut self, id: u32, code: ResetCode) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        self.queued_bytes -= stream.sending.queued_bytes;
        if stream.reset(code) {
            ControlFrame::Reset { stream: id, code: code.number() }.encode(&mut self.frames);
            self.wake_driver();
        }
    }

    pub(super) fn poll_read(
        &mut self,
        id: u32,
        context: &Context<'_>,
        room: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        let Some(MuxStream { receiving, credit, .. }) = self.streams.get_mut(&id) else {
            return Poll::Ready(Err(StreamError::Closed));
        };
        if receiving.is_open() {
            self.flow_control.grant_consumed(id.into(), credit);
        }
        let taken = receiving.take(room, credit.read_size());
        credit.record_read(taken.bytes);
        let poll = if taken.chunks > 0 {
            Poll::Ready(Ok(Some(taken.chunks)))
        } else if let Some(end) = receiving.end_result(self.lost.as_ref()) {
            self.flow_control.close_stream(credit);
            Poll::Ready(end)
        } else {
            store_waker(&mut receiving.waker, context.waker());
            Poll::Pending
        };
        if self.release_window(taken.bytes) || self.flow_control.has_updates() {
            self.wake_driver();
        }
        poll
    }

    pub(super) fn poll_reset(&mut self, id: u32, context: &Context<'_>) -> Poll<ResetCode> {
        let Some(MuxStream { receiving, .. }) = self.streams.get_mut(&id) else {
            return Poll::Pending;
        };
        if let Some(Err(StreamError::Reset(code))) = receiving.end_result(None) {
            return Poll::Ready(code);
        }
        store_waker(&mut receiving.waker, context.waker());
        Poll::Pending
    }

    pub(super) fn window(&mut self, id: u32) -> Option<&mut ReceiveWindow> {
        self.streams.get_mut(&id).map(|stream| &mut stream.credit.window)
    }

    /// Stops reading: discards unread data and tells the peer.
    pub(super) fn stop(&mut self, id: u32, code: ResetCode) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        self.flow_control.close_stream(&mut stream.credit);
        let must_notify = stream.sending.is_announced && stream.receiving.is_open();
        let Some(unread) = stream.receiving.stop(code) else { return };
        if must_notify {
            ControlFrame::Stop { stream: id, code: code.number() }.encode(&mut self.frames);
        }
        self.release_window(unread);
        self.wake_driver();
    }

    pub(super) fn drop_sender(&mut self, id: u32) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.sending.is_dropped = true;
        }
        self.remove_if_done(id);
    }

    pub(super) fn drop_receiver(&mut self, id: u32) {
        self.stop(id, ResetCode::Cancelled);
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.receiving.is_dropped = true;
        }
        self.remove_if_done(id);
    }

    /// Removes a stream once both directions have ended and both handles are dropped.
    fn remove_if_done(&mut self, id: u32) {
        if self.streams.get(&id).is_none_or(|stream| !stream.is_done()) {
            return;
        }
        self.streams.remove(&id);
        if id % 2 == self.next_id % 2 && id != CONTROL {
            self.local_streams -= 1;
            self.open_wakers.drain(..).for_each(Waker::wake);
        }
    }

    fn schedule_send(&mut self, id: u32) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if !std::mem::replace(&mut stream.sending.is_scheduled, true) {
            self.ready.push_back(id);
        }
        self.wake_driver();
    }

    /// Counts consumed bytes. Returns whether that queued a connection credit frame.
    #[inline]
    fn release_window(&mut self, bytes: usize) -> bool {
        let grant = self.shared_window.as_mut().and_then(|window| window.consume(bytes));
        let Some(bytes) = grant else { return false };
        ControlFrame::ConnectionCredit { bytes }.encode(&mut self.frames);
        true
    }

    // Methods for the driver.

    /// Rearms the driver's waker. The next stream with data to send wakes it once.
    pub(super) fn begin_turn(&mut self, context: &Context<'_>) {
        self.is_woken = false;
        store_waker(&mut self.driver, context.waker());
    }

    fn wake_driver(&mut self) {
        if !std::mem::replace(&mut self.is_woken, true)
            && let Some(driver) = &self.driver
        {
            driver.wake_by_ref();
        }
    }

    /// Applies the kernel's latest path statistics and returns unused credit. Called at the start
    /// of a turn, so the driver need not be woken.
    /// Returns the round trips of the whole path, also past a proxy or relay.
    pub(super) fn handle_tick(&mut self, path: PathRtt, now: Instant) -> PathRtt {
        let path = self.probe.adjust_rtt(path);
        self.flow_control.set_path(path);
        if self.probe.is_due(now) {
            self.ping();
            self.probe.handle_ping(self.pings, now);
        }
        let has_flows = self.streams.len() > 1;
        let streams =
            self.streams.iter_mut().map(|(id, stream)| ((*id).into(), &mut stream.credit));
        self.flow_control.sweep(streams, has_flows, now);
        if !has_flows {
            self.streams.shrink_to(limits::TUNNEL_STREAM_TABLE_ENTRIES);
        }
        path
    }

    pub(super) fn ping(&mut self) {
        self.pings = self.pings.wrapping_add(1);
        self.is_ping_due = true;
        self.wake_driver();
    }

    /// Starts checking that the peer has received all queued data; see `is_drained`.
    pub(super) fn send_drain_ping(&mut self) {
        self.drain = DrainPing::Due;
        self.wake_driver();
    }

    /// How many streams the peer has opened, modulo 2^32.
    pub(super) fn peer_opens(&self) -> u32 {
        self.peer_opens
    }

    pub(super) fn is_drained(&self) -> bool {
        self.drain == DrainPing::Done
    }

    /// Whether so many control frames are queued that the driver should stop reading.
    pub(super) fn is_flooded(&self) -> bool {
        self.frames.len() > limits::TLS_FRAMES_BYTES_MAX
    }

    /// Puts the next frames into an empty record; `false` if there is nothing to send.
    pub(super) fn fill_record(&mut self, record: &mut RecordBuilder) -> bool {
        record.clear();
        self.encode_updates();
        self.data += u64::from(!self.frames.is_empty() || !self.ready.is_empty());
        if std::mem::take(&mut self.is_ping_due) {
            ControlFrame::Ping { number: self.pings }.encode(&mut self.frames);
        }
        if let Some(number) = self.pong_due.take() {
            ControlFrame::Pong { number }.encode(&mut self.frames);
        }
        let taken = record.put_frames(&self.frames);
        self.frames.drain(..taken);
        while record.room() > 0
            && let Some(id) = self.ready.pop_front()
        {
            if !self.fill_from(id, record) {
                self.ready.push_front(id);
                break;
            }
        }
        if self.drain == DrainPing::Due && self.ready.is_empty() && record.room() > HEADER_BYTES {
            self.pings = self.pings.wrapping_add(1);
            self.drain = DrainPing::Sent(self.pings);
            let mut ping = Vec::with_capacity(2 * HEADER_BYTES);
            ControlFrame::Ping { number: self.pings }.encode(&mut ping);
            record.put_frames(&ping);
        }
        !record.is_empty()
    }

    fn encode_updates(&mut self) {
        for update in self.flow_control.take_updates() {
            ControlFrame::Credit(update).encode(&mut self.frames);
        }
    }

    /// Fills the rest of the record from one stream. Returns `false` if the connection has no
    /// credit.
    fn fill_from(&mut self, id: u32, record: &mut RecordBuilder) -> bool {
        let Some(stream) = self.streams.get_mut(&id) else { return true };
        let sending = &mut stream.sending;
        let credit = self.shared_window.as_ref().map_or(usize::MAX, |window| window.credit);
        if credit == 0 && sending.queued_bytes > 0 {
            return false;
        }
        sending.is_scheduled = false;
        if sending.is_closed() {
            return true;
        }
        let length = record.room().min(credit).min(sending.queued_bytes);
        let is_last = sending.is_finishing() && length == sending.queued_bytes;
        let is_first = !std::mem::replace(&mut sending.is_announced, true);
        record.put_header(DataHeader { stream: id, is_first, is_last }, length);
        sending.dequeue(length, |piece| record.put_payload(piece));
        self.queued_bytes -= length;
        if let Some(window) = &mut self.shared_window {
            window.credit -= length;
        }
        if is_first || stream.credit.send.available() > 0 {
            sending.wake_writer();
        }
        if is_first && let Some(code) = stream.receiving.stopped() {
            ControlFrame::Stop { stream: id, code: code.number() }.encode(&mut self.frames);
        }
        if is_last {
            sending.mark_closed();
            self.remove_if_done(id);
        } else if sending.queued_bytes > 0 {
            sending.is_scheduled = true;
            self.ready.push_back(id);
        }
        true
    }
}

#[cfg(test)]
mod tests;
