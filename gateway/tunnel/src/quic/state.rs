//! The state of one QUIC connection, and the wakers of the tasks that wait on it.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quinn_proto::coding::Codec;
use quinn_proto::{ConnectionHandle, Dir, Event, FrameStats, StreamEvent, StreamId, VarInt};
use rialto_gateway_io::waker::{WakerSet, store_waker};
use rustc_hash::FxHashMap;

use super::duplicate::{DuplicatePolicy, PathState, TransmitSize};
use super::windows::{CREDIT_STREAM_INDEX, QuicWindows};
use super::{CLOSE_NORMAL, congestion, to_connection_lost};
use crate::ConnectionLost;
use crate::credit::StreamCredit;
use crate::limits;
use crate::liveness::LivenessMonitor;

/// The connections that have data to send, and the waker of the driver.
#[derive(Debug, Default)]
pub(super) struct TransmitQueue(Mutex<(Vec<ConnectionHandle>, Option<Waker>)>);

impl TransmitQueue {
    /// Queues a connection. The driver runs after the flows that are ready, and sends all their
    /// writes together.
    pub(super) fn push(&self, handle: ConnectionHandle) {
        let (waiting, driver) = &mut *self.0.lock();
        waiting.push(handle);
        if let Some(driver) = driver.take() {
            driver.wake();
        }
    }

    pub(super) fn wake(&self) {
        if let Some(driver) = self.0.lock().1.take() {
            driver.wake();
        }
    }

    pub(super) fn take(&self, into: &mut Vec<ConnectionHandle>, driver: &Waker) {
        let (waiting, stored) = &mut *self.0.lock();
        into.append(waiting);
        store_waker(stored, driver);
    }
}

/// Gives a connection a turn of the driver, without taking the connection's lock.
struct ConnectionWaker {
    queue: Arc<TransmitQueue>,
    handle: ConnectionHandle,
}

impl Wake for ConnectionWaker {
    fn wake(self: Arc<Self>) {
        self.queue.push(self.handle);
    }
}

/// Flows and the driver run on one thread, so these locks are contended only if another worker has
/// borrowed the connection.
pub(super) struct SharedConnection {
    state: Mutex<QuicState>,
    queue: Arc<TransmitQueue>,
}

pub(super) struct QuicState {
    pub(super) connection: quinn_proto::Connection,
    pub(super) handle: ConnectionHandle,
    /// Whether the connection is queued for the driver's next turn.
    pub(super) is_queued: bool,
    pub(super) monitor: LivenessMonitor,
    /// Ticks since the handshake.
    pub(super) ticks: u64,
    /// How many of the next transmits carry a ping.
    pub(super) pings_due: u8,
    pub(super) duplicate_policy: DuplicatePolicy,
    /// Out-of-order bytes that readers are buffering.
    pub(super) reorder_bytes: usize,
    pub(super) windows: QuicWindows,
    /// The number of accepted peer streams, by direction.
    pub(super) accepted: [u64; 2],
    /// How often data has arrived on the streams that this side opened.
    pub(super) stream_replies: u64,
    /// The number of STREAM frames sent as of the last `should_duplicate` call.
    stream_frames_sent: u64,
    tickets: u64,
    /// Writers to wake, with their tickets. Empty outside `dispatch_events`.
    writable: Vec<(Option<u64>, Waker)>,
    is_connected: bool,
    lost: Option<ConnectionLost>,
    /// The control stream, which stays open as long as the connection.
    control: Option<StreamId>,
    pub(super) streams: FxHashMap<StreamId, QuicStreamState>,
    /// Tasks that wait to accept or to open a stream, by direction.
    accept_wakers: [WakerSet; 2],
    open_wakers: [WakerSet; 2],
    /// Tasks that wait for the handshake to complete or the connection to close.
    state_wakers: WakerSet,
    /// Tasks that wait until the peer has acknowledged all data.
    drain_wakers: WakerSet,
}

/// Per-stream credit and wakers.
#[derive(Debug, Default)]
pub(super) struct QuicStreamState {
    pub(super) halves: u8,
    pub(super) credit: StreamCredit,
    /// Bytes that the reader has taken. Reset to zero when the stream ends.
    pub(super) bytes_read: u64,
    pub(super) reader: Option<Waker>,
    /// Waits for a reset without reading. Unlike `reader`, it does not mean that the flow is making
    /// progress.
    pub(super) reset_watcher: Option<Waker>,
    /// Nothing has arrived since the reader took everything, so it need not ask `quinn-proto`.
    pub(super) is_drained: bool,
    pub(super) writer: Option<Waker>,
    /// The writer's position in the FIFO of blocked writers, until it has written something.
    pub(super) ticket: Option<u64>,
    /// Received datagrams of this stream's flow. `None` if the flow expects none.
    pub(super) datagrams: Option<VecDeque<Bytes>>,
}

impl fmt::Debug for SharedConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedConnection").finish_non_exhaustive()
    }
}

impl SharedConnection {
    pub(super) fn new(
        connection: quinn_proto::Connection,
        handle: ConnectionHandle,
        windows: QuicWindows,
        queue: Arc<TransmitQueue>,
        monitor: LivenessMonitor,
    ) -> Self {
        let waker = ConnectionWaker { queue: Arc::clone(&queue), handle };
        monitor.liveness.set_driver(&Arc::new(waker).into());
        let state = QuicState {
            connection,
            handle,
            is_queued: true,
            monitor,
            ticks: 0,
            pings_due: 0,
            duplicate_policy: DuplicatePolicy::default(),
            reorder_bytes: 0,
            windows,
            accepted: [0; 2],
            stream_replies: 0,
            stream_frames_sent: 0,
            tickets: 0,
            writable: Vec::new(),
            is_connected: false,
            lost: None,
            control: None,
            streams: FxHashMap::default(),
            accept_wakers: Default::default(),
            open_wakers: Default::default(),
            state_wakers: WakerSet::default(),
            drain_wakers: WakerSet::default(),
        };
        queue.push(handle);
        Self { state: Mutex::new(state), queue }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, QuicState> {
        self.state.lock()
    }

    /// Queues the connection for the driver to send its data.
    pub(super) fn queue_transmit(&self, state: &mut QuicState) {
        if !state.is_queued {
            state.is_queued = true;
            self.queue.push(state.handle);
        }
    }

    pub(super) fn ping(&self) {
        let mut state = self.lock();
        state.ping();
        self.queue_transmit(&mut state);
    }

    pub(super) fn close(&self, code: VarInt, reason: &[u8], lost: ConnectionLost, now: Instant) {
        let mut state = self.lock();
        if state.lost.is_none() {
            state.close(code, reason, lost, now);
            self.queue_transmit(&mut state);
        }
    }

    pub(super) async fn connected(&self) -> Result<(), ConnectionLost> {
        std::future::poll_fn(|context| {
            let mut state = self.lock();
            match &state.lost {
                Some(lost) => Poll::Ready(Err(lost.clone())),
                None if state.is_connected => Poll::Ready(Ok(())),
                None => state.state_wakers.wait(context),
            }
        })
        .await
    }

    pub(super) async fn closed(&self) -> ConnectionLost {
        std::future::poll_fn(|context| {
            let mut state = self.lock();
            match &state.lost {
                Some(lost) => Poll::Ready(lost.clone()),
                None => state.state_wakers.wait(context),
            }
        })
        .await
    }

    pub(super) async fn open(&self, direction: Dir) -> Result<StreamId, ConnectionLost> {
        std::future::poll_fn(|context| {
            let mut state = self.lock();
            if let Some(lost) = &state.lost {
                return Poll::Ready(Err(lost.clone()));
            }
            let opened = state.connection.streams().open(direction);
            match opened {
                Some(id) => {
                    match direction {
                        Dir::Uni => state.control = Some(id),
                        Dir::Bi => self.handle_opened(&mut state),
                    }
                    Poll::Ready(Ok(id))
                }
                None => state.open_wakers[direction as usize].wait(context),
            }
        })
        .await
    }

    pub(super) async fn accept(&self, direction: Dir) -> Result<StreamId, ConnectionLost> {
        std::future::poll_fn(|context| {
            let mut state = self.lock();
            // Streams that arrived before the connection closed are still accepted.
            let mut accepted = state.connection.streams().accept(direction);
            if direction == Dir::Uni
                && state.windows.has_credit_stream()
                && accepted.is_some_and(|id| id.index() == CREDIT_STREAM_INDEX)
            {
                accepted = state.connection.streams().accept(direction);
            }
            match (accepted, &state.lost) {
                (Some(id), _) => {
                    state.accepted[direction as usize] = id.index() + 1;
                    if direction == Dir::Bi {
                        self.handle_opened(&mut state);
                        self.raise_stream_limit(&mut state);
                    }
                    Poll::Ready(Ok(id))
                }
                (None, Some(lost)) => Poll::Ready(Err(lost.clone())),
                (None, None) => state.accept_wakers[direction as usize].wait(context),
            }
        })
        .await
    }

    /// Grants the full limit to a peer that has many streams open.
    fn raise_stream_limit(&self, state: &mut QuicState) {
        let initial = u64::from(limits::QUIC_STREAMS_INITIAL);
        let connection = &mut state.connection;
        if connection.max_concurrent_streams(Dir::Bi) == initial
            && connection.streams().remote_open_streams(Dir::Bi) >= initial / 4
        {
            connection.set_max_concurrent_streams(Dir::Bi, limits::TUNNEL_STREAMS_MAX.into());
            self.queue_transmit(state);
        }
    }

    fn handle_opened(&self, state: &mut QuicState) {
        state.windows.flow_control.handle_opened();
        self.queue_credit(state);
    }

    /// Queues the connection if it has credit updates to send.
    pub(super) fn queue_credit(&self, state: &mut QuicState) {
        if state.windows.flow_control.has_updates() {
            self.queue_transmit(state);
        }
    }

    /// Resolves when the peer has acknowledged all stream data, or the connection is lost.
    pub(super) async fn delivered(&self) {
        std::future::poll_fn(|context| {
            let mut state = self.lock();
            match state.lost.is_some() || state.is_delivered() {
                true => Poll::Ready(()),
                false => state.drain_wakers.wait(context),
            }
        })
        .await;
    }
}

impl QuicState {
    pub(super) fn lost(&self) -> Option<&ConnectionLost> {
        self.lost.as_ref()
    }

    /// Sends two packets, because the peer delays the acknowledgement of one (RFC 9000, 13.2.2).
    pub(super) fn ping(&mut self) {
        self.pings_due = 2;
    }

    pub(super) fn close(
        &mut self,
        code: VarInt,
        reason: &[u8],
        lost: ConnectionLost,
        now: Instant,
    ) {
        self.connection.close(now, code, Bytes::copy_from_slice(reason));
        self.set_lost(lost);
    }

    pub(super) fn replies(&self) -> u64 {
        congestion::acked_packets(&self.connection) + self.stream_replies
    }

    /// Counts the frames of streams and datagrams in either direction.
    pub(super) fn data_frames(&self) -> u64 {
        let stats = self.connection.stats();
        let count = |it: FrameStats| it.stream + it.datagram + it.reset_stream + it.stop_sending;
        count(stats.frame_tx) + count(stats.frame_rx)
    }

    /// When the driver must next look at the connection, unless something is sent or received.
    pub(super) fn next_deadline(&mut self) -> Option<Instant> {
        self.connection.poll_timeout().into_iter().chain(self.next_tick()).min()
    }

    /// Only an established connection has ticks.
    pub(super) fn next_tick(&self) -> Option<Instant> {
        (self.is_connected && self.lost.is_none()).then(|| self.monitor.next_tick())
    }

    /// Whether to send this transmit twice. Only those with stream data qualify; a lost
    /// acknowledgement causes no delay.
    pub(super) fn should_duplicate(&mut self, size: TransmitSize, now: Instant) -> bool {
        if !self.duplicate_policy.is_lossy() {
            return false;
        }
        let stats = self.connection.stats();
        let frames = stats.frame_tx.stream;
        let has_data = std::mem::replace(&mut self.stream_frames_sent, frames) != frames;
        let path = PathState {
            round_trip: stats.path.rtt,
            round_trip_min: stats.path.min_rtt,
            window_bytes: self.connection.congestion_state().metrics().congestion_window,
        };
        has_data && self.duplicate_policy.should_duplicate(size, path, now)
    }

    pub(super) fn stream_entry(&mut self, id: StreamId) -> &mut QuicStreamState {
        self.streams.entry(id).or_default()
    }

    pub(super) fn stream_mut(&mut self, id: StreamId) -> Option<&mut QuicStreamState> {
        self.streams.get_mut(&id)
    }

    pub(super) fn block_writer(&mut self, id: StreamId, waker: &Waker) {
        self.tickets += 1;
        let slot = self.streams.entry(id).or_default();
        slot.ticket.get_or_insert(self.tickets);
        store_waker(&mut slot.writer, waker);
    }

    /// Makes `dispatch_events` wake the stream's writer, in ticket order.
    pub(super) fn unblock_writer(&mut self, id: StreamId) {
        if let Some(slot) = self.streams.get_mut(&id) {
            self.writable.extend(slot.writer.take().map(|writer| (slot.ticket, writer)));
        }
    }

    /// Releases one half of a stream, and removes its state after the second.
    pub(super) fn release_half(&mut self, id: StreamId) {
        if let Some(slot) = self.streams.get_mut(&id) {
            slot.halves = slot.halves.saturating_sub(1);
            if slot.halves == 0 {
                self.streams.remove(&id);
            }
        }
    }

    /// Whether the peer has acknowledged all stream data, ignoring the control and credit streams,
    /// which never end.
    pub(super) fn is_delivered(&mut self) -> bool {
        let control = self.control;
        let is_open = control.is_some_and(|id| self.connection.send_stream(id).stopped().is_ok());
        let endless = usize::from(is_open) + usize::from(self.windows.has_credit_stream());
        self.connection.streams().send_streams() <= endless
    }

    /// Marks the connection as lost and wakes all waiting tasks.
    pub(super) fn set_lost(&mut self, lost: ConnectionLost) {
        self.lost.get_or_insert(lost);
        self.windows.flow_control.handle_lost();
        for slot in self.streams.values_mut() {
            slot.reader.take().into_iter().chain(slot.writer.take()).for_each(Waker::wake);
        }
        self.accept_wakers.iter_mut().chain(&mut self.open_wakers).for_each(WakerSet::wake);
        self.state_wakers.wake();
        self.drain_wakers.wake();
    }

    /// Polls the connection's events and wakes the affected tasks.
    pub(super) fn dispatch_events(&mut self) {
        while let Some(event) = self.connection.poll() {
            match event {
                Event::Connected => {
                    self.is_connected = true;
                    self.start_credit();
                    self.state_wakers.wake();
                }
                Event::ConnectionLost { reason } => {
                    self.set_lost(to_connection_lost(&reason, self.monitor.liveness.idle_time()))
                }
                Event::Stream(event) => self.handle_stream_event(&event),
                Event::DatagramReceived => self.route_datagrams(),
                Event::HandshakeDataReady | Event::DatagramsUnblocked => {}
            }
        }
        // The first writers take all room in the send window. `quinn-proto` reports the last one
        // first, which would let a few of them starve the rest.
        self.writable.sort_unstable_by_key(|(ticket, _)| *ticket);
        self.writable.drain(..).for_each(|(_, writer)| writer.wake());
        if !self.drain_wakers.is_empty() && self.is_delivered() {
            self.drain_wakers.wake();
        }
    }

    /// Routes received datagrams by the stream ID that each begins with. Drops those of ended
    /// streams.
    fn route_datagrams(&mut self) {
        while let Some(mut datagram) = self.connection.datagrams().recv() {
            let Ok(id) = VarInt::decode(&mut datagram) else { continue };
            let Some(slot) = self.streams.get_mut(&StreamId::from(id)) else { continue };
            let Some(waiting) = &mut slot.datagrams else { continue };
            if waiting.len() < limits::UDP_QUEUE_MAX {
                // Copy it, because a slice would keep the whole packet allocated.
                waiting.push_back(Bytes::copy_from_slice(&datagram));
            }
            if let Some(reader) = slot.reader.take() {
                reader.wake();
            }
        }
    }

    fn handle_stream_event(&mut self, event: &StreamEvent) {
        match *event {
            // The first data of a stream is reported as its opening.
            StreamEvent::Opened { dir: Dir::Uni } => {
                self.receive_credit();
                self.accept_wakers[Dir::Uni as usize].wake();
            }
            StreamEvent::Readable { id } if self.windows.is_credit_stream(id) => {
                self.receive_credit();
            }
            StreamEvent::Opened { dir } => self.accept_wakers[dir as usize].wake(),
            StreamEvent::Available { dir } => self.open_wakers[dir as usize].wake(),
            StreamEvent::Readable { id } => {
                self.stream_replies += u64::from(id.initiator() == self.connection.side());
                self.wake_reader(id);
            }
            StreamEvent::Writable { id } | StreamEvent::Stopped { id, .. } => {
                self.unblock_writer(id);
            }
            StreamEvent::Finished { .. } => {}
        }
    }

    fn wake_reader(&mut self, id: StreamId) {
        let Some(slot) = self.streams.get_mut(&id) else { return };
        slot.is_drained = false;
        slot.reader.take().into_iter().chain(slot.reset_watcher.take()).for_each(Waker::wake);
    }
}

/// The owning handle of a connection. Dropping it closes the connection.
#[derive(Debug)]
pub(super) struct ConnectionGuard(pub(super) Arc<SharedConnection>);

impl std::ops::Deref for ConnectionGuard {
    type Target = SharedConnection;

    fn deref(&self) -> &SharedConnection {
        &self.0
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.close(CLOSE_NORMAL, b"", ConnectionLost::ClosedLocally, super::now());
    }
}
