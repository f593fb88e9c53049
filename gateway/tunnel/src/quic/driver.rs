//! The task that owns the tunnel's UDP socket and drives all its connections.
//!
//! ```text
//!  flows ── write ──> TransmitQueue ──┐                     ┌── wake ──> flows
//!  timers ────────────────────────────┼──> turn: send ──> receive
//!  socket ────────────────────────────┘
//! ```
//!
//! Each turn sends first and then receives. Received data wakes flows, and what they write is sent
//! with the acknowledgements in the next turn, in as few packets and system calls as possible.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use std::{fmt, io};

use bytes::BytesMut;
use parking_lot::Mutex;
use quinn_proto::{ConnectionHandle, DatagramEvent, EcnCodepoint, Transmit};
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::waker::WakerSet;
use rialto_transport::keep_alive::{KeepAliveAction, KeepAliveSample};

use super::batching::ReceiveBatching;
use super::congestion::{acked_packets, allow_probe};
use super::deadlines::DeadlineQueue;
use super::duplicate::{DuplicateQueue, TransmitSize};
use super::readiness::{SocketEvents, SocketReadiness};
use super::socket::{QuicSocket, ReceiveBuffers, SendStatus};
use super::state::{QuicState, SharedConnection, TransmitQueue};
use super::stray::{ConnectionIdKey, StrayDatagrams};
use super::stream_window::StreamWindows;
use super::timer::PreciseTimer;
use super::windows::QuicWindows;
use super::{CLOSE_IDLE, CLOSE_NORMAL, QuicOptions};
use crate::ConnectionLost;
use crate::limits;
use crate::liveness::LivenessMonitor;

thread_local! {
    /// Shared by a worker's sockets, since each datagram is copied out at once.
    static RECEIVE_BUFFERS: RefCell<ReceiveBuffers> = RefCell::default();
}

/// State shared by the endpoint's handles and its driver.
pub(super) struct EndpointShared {
    pub(super) socket: QuicSocket,
    pub(super) queue: Arc<TransmitQueue>,
    pub(super) table: Mutex<ConnectionTable>,
    pub(super) stream_windows: StreamWindows,
}

/// All connections, and the `quinn-proto` endpoint that routes datagrams to them.
pub(super) struct ConnectionTable {
    pub(super) endpoint: quinn_proto::Endpoint,
    connections: Vec<Option<Arc<SharedConnection>>>,
    /// Incoming connections not yet accepted, at most `TUNNEL_HANDSHAKES_MAX`.
    pub(super) incoming: VecDeque<quinn_proto::Incoming>,
    pub(super) accept_wakers: WakerSet,
    /// Tasks that wait for the last connection to close.
    pub(super) empty_wakers: WakerSet,
    pub(super) is_closed: bool,
    /// The number of live `EndpointHandle`s.
    pub(super) handles: usize,
    budget: MemoryBudget,
    outage_max: Duration,
    send_window_bytes: u64,
}

impl fmt::Debug for EndpointShared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EndpointShared").field("socket", &self.socket).finish_non_exhaustive()
    }
}

impl ConnectionTable {
    pub(super) fn new(endpoint: quinn_proto::Endpoint, options: &QuicOptions) -> Self {
        Self {
            endpoint,
            connections: Vec::new(),
            incoming: VecDeque::new(),
            accept_wakers: WakerSet::default(),
            empty_wakers: WakerSet::default(),
            is_closed: false,
            handles: 0,
            budget: options.budget.clone(),
            outage_max: options.outage_max,
            send_window_bytes: options.send_window_bytes,
        }
    }

    pub(super) fn insert(
        &mut self,
        handle: ConnectionHandle,
        connection: quinn_proto::Connection,
        stream_window: u32,
        queue: &Arc<TransmitQueue>,
        now: Instant,
    ) -> Arc<SharedConnection> {
        let windows = QuicWindows::new(&self.budget, self.send_window_bytes, stream_window);
        let monitor = LivenessMonitor::new(self.outage_max, now);
        let entry = SharedConnection::new(connection, handle, windows, Arc::clone(queue), monitor);
        let entry = Arc::new(entry);
        if self.connections.len() <= handle.0 {
            self.connections.resize(handle.0 + 1, None);
        }
        self.connections[handle.0] = Some(Arc::clone(&entry));
        if self.is_closed {
            entry.close(CLOSE_NORMAL, b"", ConnectionLost::ClosedLocally, now);
        }
        entry
    }

    pub(super) fn connections(&self) -> impl Iterator<Item = &Arc<SharedConnection>> {
        self.connections.iter().flatten()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections().next().is_none()
    }

    /// Exchanges events between the connection and the endpoint, and wakes flows.
    fn process_events(&mut self, state: &mut QuicState) {
        while let Some(event) = state.connection.poll_endpoint_events() {
            if event.is_drained() {
                self.connections[state.handle.0] = None;
                if self.is_empty() {
                    self.empty_wakers.wake();
                }
            }
            if let Some(response) = self.endpoint.handle_event(state.handle, event) {
                state.connection.handle_event(response);
            }
        }
        state.dispatch_events();
    }
}

pub(super) struct QuicDriver {
    shared: Arc<EndpointShared>,
    inner: DriverState,
}

impl QuicDriver {
    /// Must be called on the runtime that will run it.
    pub(super) fn new(
        shared: Arc<EndpointShared>,
        ids: ConnectionIdKey,
        options: &QuicOptions,
    ) -> io::Result<Self> {
        let inner = DriverState {
            ids,
            stray_datagrams: Arc::clone(&options.stray_datagrams),
            timer: PreciseTimer::new(super::now())?,
            queued: Vec::new(),
            received: Vec::new(),
            deadlines: DeadlineQueue::default(),
            packets: Vec::new(),
            unsent: None,
            duplicates: DuplicateQueue::default(),
            batching: ReceiveBatching::new(shared.socket.receive_capacity()?, super::now()),
            readiness: SocketReadiness::new(Arc::clone(&shared.socket.io)),
        };
        Ok(Self { shared, inner })
    }
}

impl Future for QuicDriver {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self { shared, inner } = self.get_mut();
        inner.run(shared, &mut shared.table.lock(), context)
    }
}

impl Drop for QuicDriver {
    /// The runtime is shutting down, so fail all waiting tasks.
    fn drop(&mut self) {
        let mut table = self.shared.table.lock();
        for entry in table.connections() {
            let reason = "the tunnel's driver task has stopped";
            entry.lock().set_lost(ConnectionLost::Transport(reason.into()));
        }
        let ConnectionTable { incoming, endpoint, .. } = &mut *table;
        incoming.drain(..).for_each(|incoming| endpoint.ignore(incoming));
        table.is_closed = true;
        table.connections.clear();
        table.accept_wakers.wake();
        table.empty_wakers.wake();
    }
}

/// The driver's state between turns.
struct DriverState {
    ids: ConnectionIdKey,
    stray_datagrams: Arc<StrayDatagrams>,
    timer: PreciseTimer,
    /// Connections with something to send.
    queued: Vec<ConnectionHandle>,
    /// Connections that received a datagram during the current `receive` call.
    received: Vec<ConnectionHandle>,
    deadlines: DeadlineQueue,
    packets: Vec<u8>,
    /// The transmit in `packets` for which the socket buffer had no room.
    unsent: Option<Transmit>,
    duplicates: DuplicateQueue,
    batching: ReceiveBatching,
    readiness: SocketReadiness,
}

impl DriverState {
    fn run(
        &mut self,
        shared: &EndpointShared,
        table: &mut ConnectionTable,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        shared.queue.take(&mut self.queued, context.waker());
        let now = super::now();
        self.handle_timeouts(table, now);
        let is_full = self.send(shared, table, now) == SendStatus::Full;
        let has_received = self.batching.next_read().is_none_or(|at| at <= now)
            && RECEIVE_BUFFERS
                .with_borrow_mut(|buffers| self.receive(shared, table, context, buffers));
        if table.handles == 0 && table.is_empty() {
            return Poll::Ready(());
        }
        if has_received || (!is_full && !self.queued.is_empty()) {
            // Yield, so the flows that were woken run first.
            let _ = pin!(tokio::task::yield_now()).poll(context);
            return Poll::Pending;
        }
        let next_read = self.watch_socket(is_full, context, now);
        // Duplicates wait until the socket has room.
        let duplicate = self.duplicates.next_deadline().filter(|_| !is_full);
        let deadlines = [self.deadlines.next_deadline(), duplicate, next_read];
        if let Some(at) = deadlines.into_iter().flatten().min() {
            // Sending took time, by which the timer would be late.
            ready!(self.timer.poll(context, at, super::now()));
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Makes the socket wake this task. Returns when to read it if it will not.
    fn watch_socket(
        &mut self,
        is_full: bool,
        context: &mut Context<'_>,
        now: Instant,
    ) -> Option<Instant> {
        let next_read = self.batching.next_read();
        let events = SocketEvents { readable: next_read.is_none(), writable: is_full };
        match self.readiness.poll_ready(context, events) {
            Poll::Pending => {}
            Poll::Ready(Ok(())) => context.waker().wake_by_ref(),
            Poll::Ready(Err(error)) => {
                tracing::debug!(%error, "cannot wait for the tunnel's socket, so it is polled");
                return Some(now + limits::TUNNEL_BATCH_INTERVAL_MAX);
            }
        }
        next_read
    }

    fn handle_timeouts(&mut self, table: &mut ConnectionTable, now: Instant) {
        while let Some(handle) = self.deadlines.pop_due(now) {
            let Some(entry) = table.connections.get(handle.0).and_then(Option::as_ref) else {
                continue;
            };
            let mut state = entry.lock();
            if state.next_tick().is_some_and(|at| at <= now) && tick_connection(&mut state, now) {
                self.queue_transmit(&mut state);
            }
            if state.connection.poll_timeout().is_some_and(|at| at <= now) {
                state.connection.handle_timeout(now);
                self.queue_transmit(&mut state);
            }
            // A queued connection gets its deadline after it has sent.
            if let Some(at) = state.next_deadline().filter(|_| !state.is_queued) {
                self.deadlines.schedule(handle, at);
            }
        }
    }

    fn queue_transmit(&mut self, state: &mut QuicState) {
        if !state.is_queued {
            state.is_queued = true;
            self.queued.push(state.handle);
        }
    }

    /// Sends for each queued connection, up to a limit, so none starves the others.
    fn send(
        &mut self,
        shared: &EndpointShared,
        table: &mut ConnectionTable,
        now: Instant,
    ) -> SendStatus {
        if let Some(transmit) = self.unsent.take()
            && shared.socket.send(&transmit, &self.packets) == SendStatus::Full
        {
            self.unsent = Some(transmit);
            return SendStatus::Full;
        }
        while let Some((transmit, packets)) = self.duplicates.pop_due(now) {
            // Already sent once, so the duplicate is dropped if the socket is full.
            shared.socket.send(&transmit, &packets);
        }
        // Connections with more to send are queued again at the back.
        let queued = self.queued.len();
        for index in 0..queued {
            let handle = self.queued[index];
            let Some(entry) = table.connections.get(handle.0).cloned().flatten() else { continue };
            let mut state = entry.lock();
            state.is_queued = false;
            let sent = self.send_connection(shared, &mut state, now);
            table.process_events(&mut state);
            if state.monitor.watches_turns() && end_rest(&mut state, now) {
                self.queue_transmit(&mut state);
            }
            if let Some(at) = state.next_deadline() {
                self.deadlines.schedule(handle, at);
            }
            if sent == SendStatus::Full {
                self.queue_transmit(&mut state);
                self.queued.drain(..=index);
                return SendStatus::Full;
            }
        }
        self.queued.drain(..queued);
        SendStatus::Sent
    }

    fn send_connection(
        &mut self,
        shared: &EndpointShared,
        state: &mut QuicState,
        now: Instant,
    ) -> SendStatus {
        state.send_credit();
        for count in 0..limits::TUNNEL_SENDS_PER_TURN {
            if state.pings_due > 0 {
                state.pings_due -= 1;
                state.connection.ping();
            }
            self.packets.clear();
            let mtu = state.connection.current_mtu();
            let segments = shared.socket.max_segments(mtu);
            let packets = state.connection.poll_transmit(now, segments, &mut self.packets);
            let Some(transmit) = packets else { return SendStatus::Sent };
            if shared.socket.send(&transmit, &self.packets) == SendStatus::Full {
                self.unsent = Some(transmit);
                return SendStatus::Full;
            }
            if state.should_duplicate(TransmitSize::new(&transmit, mtu, count), now) {
                self.duplicates.push(transmit, self.packets.clone(), now);
            }
        }
        self.queue_transmit(state);
        SendStatus::Sent
    }

    /// Reads datagrams, passes them to their connections and wakes flows. Returns `false` if there
    /// were none.
    fn receive(
        &mut self,
        shared: &EndpointShared,
        table: &mut ConnectionTable,
        context: &mut Context<'_>,
        buffers: &mut ReceiveBuffers,
    ) -> bool {
        let started = super::now();
        let mut has_received = false;
        let mut is_empty = false;
        for _ in 0..limits::TUNNEL_RECEIVES_PER_TURN {
            let count;
            (count, is_empty) = self.readiness.receive(context, || shared.socket.receive(buffers));
            has_received |= count > 0;
            // With a time from before the read, a round trip would seem shorter than the path. The
            // congestion controller keeps the minimum, and its window would stay too small.
            let now = super::now();
            for message in 0..count {
                self.handle_message(message, buffers, shared, table, now);
            }
            if is_empty {
                break;
            }
        }
        self.batching.handle_read(started, is_empty);
        if !has_received {
            return false;
        }
        for handle in self.received.drain(..) {
            if let Some(entry) = table.connections.get(handle.0).cloned().flatten() {
                table.process_events(&mut entry.lock());
            }
        }
        if !table.incoming.is_empty() {
            table.accept_wakers.wake();
        }
        true
    }

    /// A message holds one datagram, or several of equal length that the kernel coalesced (GRO).
    fn handle_message(
        &mut self,
        message: usize,
        buffers: &ReceiveBuffers,
        shared: &EndpointShared,
        table: &mut ConnectionTable,
        now: Instant,
    ) {
        let meta = buffers.meta[message];
        let received = &buffers.bytes[message][..meta.len];
        if received.is_empty() {
            self.stray_datagrams.count_unrouted(received, self.ids);
            return;
        }
        let mut response = Vec::new();
        for datagram in received.chunks(meta.stride.max(1)) {
            // Copy each one, or a single unread datagram would keep the whole message allocated.
            let data = BytesMut::from(datagram);
            let ecn = meta.ecn.and_then(|ecn| EcnCodepoint::from_bits(ecn as u8));
            let event =
                table.endpoint.handle(now, meta.addr, meta.dst_ip, ecn, data, &mut response);
            match event {
                Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                    let Some(entry) = table.connections.get(handle.0).and_then(Option::as_ref)
                    else {
                        continue;
                    };
                    let mut state = entry.lock();
                    state.connection.handle_event(event);
                    self.batching.record_datagram(state.connection.rtt());
                    if !state.is_queued {
                        state.is_queued = true;
                        self.queued.push(handle);
                    }
                    if self.received.last() != Some(&handle) {
                        self.received.push(handle);
                    }
                }
                Some(DatagramEvent::NewConnection(incoming)) if !table.is_closed => {
                    table.incoming.push_back(incoming);
                }
                Some(DatagramEvent::NewConnection(incoming)) => {
                    let transmit = table.endpoint.refuse(incoming, &mut response);
                    shared.socket.send(&transmit, &response);
                }
                Some(DatagramEvent::Response(transmit)) => {
                    // If this response is dropped, the peer retransmits.
                    shared.socket.send(&transmit, &response);
                    self.stray_datagrams.count_unrouted(datagram, self.ids);
                }
                None => self.stray_datagrams.count_unrouted(datagram, self.ids),
            }
            response.clear();
        }
    }
}

/// Wakes a resting connection if it has had data. Returns whether there is something to send.
#[cold]
fn end_rest(state: &mut QuicState, now: Instant) -> bool {
    let (data, acknowledgements) = (state.data_frames(), acked_packets(&state.connection));
    state.lost().is_none()
        && state.monitor.handle_turn(data, acknowledgements)
        && tick_connection(state, now)
}

/// Resizes the windows for the path and the memory budget, and pings. Closes the connection if
/// nothing was received for its idle timeout. Returns whether there is something to send.
fn tick_connection(state: &mut QuicState, now: Instant) -> bool {
    let stats = state.connection.stats();
    let has_updates = state.resize_windows(&stats.path, now);
    state.duplicate_policy.update(stats.path.sent_packets, stats.path.lost_packets);
    let sample = KeepAliveSample {
        round_trip: stats.path.rtt,
        received: stats.udp_rx.bytes,
        replies: state.replies(),
        acknowledgements: acked_packets(&state.connection),
        data: state.data_frames(),
        is_retransmitting: false,
    };
    let action = state.monitor.handle_tick(sample, &mut state.windows.flow_control, now);
    state.ticks += 1;
    match action {
        KeepAliveAction::Wait if !limits::TUNNEL_RTT_PROBE_TICKS.contains(&state.ticks) => {
            return has_updates;
        }
        KeepAliveAction::Wait | KeepAliveAction::Ping => state.ping(),
        KeepAliveAction::Probe => {
            allow_probe(&state.connection);
            state.ping();
        }
        KeepAliveAction::Close => {
            let lost = ConnectionLost::IdleTimeout(state.monitor.liveness.idle_time());
            state.close(CLOSE_IDLE, b"nothing received", lost, now);
        }
    }
    true
}
