//! The task that owns the tunnel's socket and drives all its connections.
//!
//! ```text
//!  flows ── write ──> Queue ──┐                    ┌── wake ──> flows
//!  time ──────────────────────┼──> turn: send ──> receive
//!  socket ────────────────────┘
//! ```
//!
//! A turn sends first and reads then: what it read wakes flows, they run, and what they write
//! leaves with the acknowledgements in the next turn, in as few packets and calls as it fits.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use crate::limits;
use bytes::BytesMut;
use quinn_proto::{ConnectionHandle, DatagramEvent, Transmit};

use super::alarm::Alarm;
use super::deadlines::Deadlines;
use super::gather::Gather;
use super::link::{Link, Queue, State, lock};
use super::repeat::{Repeats, Small};
use super::socket::{Buffers, Sent, Socket, from_kernel};
use super::stray::{OwnIds, Strays};
use super::wait::Waiters;
use super::windows::Windows;
use super::{CLOSE_NORMAL, CLOSE_SILENT, Settings, silence_max};
use crate::memory::MemoryBudget;
use crate::tunnel::ConnectionLost;

/// What the endpoint's handles and its driver have in common.
pub(super) struct Shared {
    pub(super) socket: Socket,
    pub(super) queue: Arc<Queue>,
    pub(super) table: Mutex<Table>,
}

/// All connections, and the part of the protocol that tells them apart.
pub(super) struct Table {
    pub(super) endpoint: quinn_proto::Endpoint,
    links: Vec<Option<Arc<Link>>>,
    /// Peers that sent their first packet, at most `TUNNEL_HANDSHAKES_MAX`.
    pub(super) incoming: VecDeque<quinn_proto::Incoming>,
    pub(super) accepting: Waiters,
    /// For the end of the last connection.
    pub(super) emptying: Waiters,
    pub(super) is_closed: bool,
    /// Handles by which connections can still be made.
    pub(super) handles: usize,
    budget: MemoryBudget,
    send_window_bytes: u64,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("socket", &self.socket).finish_non_exhaustive()
    }
}

impl Table {
    pub(super) fn new(endpoint: quinn_proto::Endpoint, settings: &Settings) -> Self {
        Self {
            endpoint,
            links: Vec::new(),
            incoming: VecDeque::new(),
            accepting: Waiters::default(),
            emptying: Waiters::default(),
            is_closed: false,
            handles: 0,
            budget: settings.budget.clone(),
            send_window_bytes: settings.send_window_bytes,
        }
    }

    pub(super) fn insert(
        &mut self,
        handle: ConnectionHandle,
        connection: quinn_proto::Connection,
        queue: &Arc<Queue>,
        now: Instant,
    ) -> Arc<Link> {
        let windows = Windows::new(&self.budget, self.send_window_bytes);
        let link = Arc::new(Link::new(connection, handle, windows, Arc::clone(queue), now));
        if self.links.len() <= handle.0 {
            self.links.resize(handle.0 + 1, None);
        }
        self.links[handle.0] = Some(Arc::clone(&link));
        if self.is_closed {
            link.close(CLOSE_NORMAL, b"", ConnectionLost::ClosedHere, now);
        }
        link
    }

    pub(super) fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
        self.links.iter().flatten()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.links().next().is_none()
    }

    /// Passes messages between the connection and what tells connections apart, and wakes flows.
    fn settle(&mut self, state: &mut State) {
        while let Some(event) = state.connection.poll_endpoint_events() {
            if event.is_drained() {
                self.links[state.handle.0] = None;
                if self.is_empty() {
                    self.emptying.wake();
                }
            }
            if let Some(answer) = self.endpoint.handle_event(state.handle, event) {
                state.connection.handle_event(answer);
            }
        }
        state.tell();
    }
}

pub(super) struct Driver {
    shared: Arc<Shared>,
    turn: Turn,
}

impl Driver {
    /// Must be called on the runtime that will run it.
    pub(super) fn new(shared: Arc<Shared>, ids: OwnIds, settings: &Settings) -> io::Result<Self> {
        let turn = Turn {
            ids,
            strays: Arc::clone(&settings.strays),
            alarm: Alarm::new(super::now())?,
            queued: Vec::new(),
            heard: Vec::new(),
            deadlines: Deadlines::default(),
            next_watch: super::now(),
            buffers: Buffers::default(),
            packets: Vec::new(),
            unsent: None,
            repeats: Repeats::default(),
            gather: Gather::new(super::now()),
        };
        Ok(Self { shared, turn })
    }
}

impl Future for Driver {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self { shared, turn } = self.get_mut();
        turn.run(shared, &mut lock(&shared.table), context)
    }
}

impl Drop for Driver {
    /// The runtime is ending: nobody will answer those who still wait.
    fn drop(&mut self) {
        let mut table = lock(&self.shared.table);
        for link in table.links() {
            link.lock().end(ConnectionLost::Carrier("the tunnel's task has ended".into()));
        }
        let Table { incoming, endpoint, .. } = &mut *table;
        incoming.drain(..).for_each(|incoming| endpoint.ignore(incoming));
        table.is_closed = true;
        table.links.clear();
        table.accepting.wake();
        table.emptying.wake();
    }
}

/// What one turn hands to the next.
struct Turn {
    ids: OwnIds,
    strays: Arc<Strays>,
    alarm: Alarm,
    /// Connections with something to send.
    queued: Vec<ConnectionHandle>,
    /// Connections that received something, for as long as one call.
    heard: Vec<ConnectionHandle>,
    deadlines: Deadlines,
    next_watch: Instant,
    buffers: Buffers,
    packets: Vec<u8>,
    /// What is in `packets` and had no room in the kernel.
    unsent: Option<Transmit>,
    repeats: Repeats,
    gather: Gather,
}

impl Turn {
    fn run(&mut self, shared: &Shared, table: &mut Table, context: &mut Context<'_>) -> Poll<()> {
        shared.queue.take(&mut self.queued, context.waker());
        let now = super::now();
        self.pass_time(table, now);
        let is_full = self.send(shared, table, now) == Sent::Full;
        let look = self.gather.until(now);
        let has_received = look.is_none() && self.receive(shared, table, now, context);
        if table.handles == 0 && table.is_empty() {
            return Poll::Ready(());
        }
        if has_received || (!is_full && !self.queued.is_empty()) {
            // Behind the flows that were woken.
            let _ = pin!(tokio::task::yield_now()).poll(context);
            return Poll::Pending;
        }
        if is_full && shared.socket.poll_writable(context).is_ready() {
            context.waker().wake_by_ref();
        }
        let watch = (!table.is_empty()).then_some(self.next_watch);
        let deadlines = [self.deadlines.next(), self.repeats.next(), look, watch];
        if let Some(at) = deadlines.into_iter().flatten().min() {
            ready!(self.alarm.poll(context, at, now));
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn pass_time(&mut self, table: &mut Table, now: Instant) {
        while let Some(handle) = self.deadlines.pop(now) {
            let Some(link) = table.links.get(handle.0).and_then(Option::as_ref) else { continue };
            let mut state = link.lock();
            match state.connection.poll_timeout() {
                Some(at) if at <= now => {
                    state.connection.handle_timeout(now);
                    self.queue(&mut state);
                }
                Some(at) => self.deadlines.note(handle, at),
                None => {}
            }
        }
        if now >= self.next_watch {
            self.next_watch = now + limits::TUNNEL_WATCH_INTERVAL;
            table.links().for_each(|link| watch(link, now));
        }
    }

    fn queue(&mut self, state: &mut State) {
        if !state.is_queued {
            state.is_queued = true;
            self.queued.push(state.handle);
        }
    }

    /// Sends what the queued connections have, each up to a bound, so that none waits for another.
    fn send(&mut self, shared: &Shared, table: &mut Table, now: Instant) -> Sent {
        if let Some(transmit) = self.unsent.take()
            && shared.socket.send(&transmit, &self.packets) == Sent::Full
        {
            self.unsent = Some(transmit);
            return Sent::Full;
        }
        while let Some((transmit, packets)) = self.repeats.pop(now) {
            // It has gone once; where there is no room, once is enough.
            shared.socket.send(&transmit, &packets);
        }
        // Those that have more come behind the others.
        let queued = self.queued.len();
        for index in 0..queued {
            let handle = self.queued[index];
            let Some(link) = table.links.get(handle.0).cloned().flatten() else { continue };
            let mut state = link.lock();
            state.is_queued = false;
            let sent = self.send_all_of(shared, &mut state, now);
            table.settle(&mut state);
            if let Some(at) = state.connection.poll_timeout() {
                self.deadlines.note(handle, at);
            }
            if sent == Sent::Full {
                self.queue(&mut state);
                self.queued.drain(..=index);
                return Sent::Full;
            }
        }
        self.queued.drain(..queued);
        Sent::Gone
    }

    fn send_all_of(&mut self, shared: &Shared, state: &mut State, now: Instant) -> Sent {
        state.send_credit();
        let mut lone = None;
        for count in 0..limits::TUNNEL_SENDS_PER_TURN {
            self.packets.clear();
            let mtu = state.connection.current_mtu();
            let segments = shared.socket.segments(mtu);
            let packets = state.connection.poll_transmit(now, segments, &mut self.packets);
            let Some(transmit) = packets else {
                if let Some((transmit, packets)) = lone {
                    self.repeats.push(transmit, packets, now);
                }
                return Sent::Gone;
            };
            if shared.socket.send(&transmit, &self.packets) == Sent::Full {
                self.unsent = Some(transmit);
                return Sent::Full;
            }
            let small = Small::new(&transmit, mtu);
            lone = (count == 0 && state.repeats(small)).then(|| (transmit, self.packets.clone()));
        }
        self.queue(state);
        Sent::Gone
    }

    /// Reads what has come, hands it to the connections, and wakes flows. `false` if nothing had.
    fn receive(
        &mut self,
        shared: &Shared,
        table: &mut Table,
        now: Instant,
        context: &mut Context<'_>,
    ) -> bool {
        let mut has_received = false;
        let mut is_empty = false;
        for _ in 0..limits::TUNNEL_RECEIVES_PER_TURN {
            let received = shared.socket.poll_receive(context, &mut self.buffers);
            let Poll::Ready(count) = received else {
                is_empty = true;
                break;
            };
            has_received = true;
            for message in 0..count {
                self.take_message(message, shared, table, now);
            }
        }
        if !has_received {
            return false;
        }
        for handle in self.heard.drain(..) {
            if let Some(link) = table.links.get(handle.0).cloned().flatten() {
                table.settle(&mut link.lock());
            }
        }
        if !table.incoming.is_empty() {
            table.accepting.wake();
        }
        if is_empty {
            self.gather.handle_look(now);
        }
        true
    }

    /// One message holds one datagram, or several of one length that the kernel joined.
    fn take_message(&mut self, message: usize, shared: &Shared, table: &mut Table, now: Instant) {
        let meta = self.buffers.meta[message];
        let received = &self.buffers.bytes[message][..meta.len];
        if received.is_empty() {
            self.strays.count_untaken(received, self.ids);
            return;
        }
        let mut answer = Vec::new();
        for datagram in received.chunks(meta.stride.max(1)) {
            // A buffer for each, or one unread datagram would keep the whole message allocated.
            let data = BytesMut::from(datagram);
            let ecn = meta.ecn.map(from_kernel);
            let event = table.endpoint.handle(now, meta.addr, meta.dst_ip, ecn, data, &mut answer);
            match event {
                Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                    let Some(link) = table.links.get(handle.0).and_then(Option::as_ref) else {
                        continue;
                    };
                    let mut state = link.lock();
                    state.connection.handle_event(event);
                    self.gather.count(state.connection.rtt());
                    if !state.is_queued {
                        state.is_queued = true;
                        self.queued.push(handle);
                    }
                    if self.heard.last() != Some(&handle) {
                        self.heard.push(handle);
                    }
                }
                Some(DatagramEvent::NewConnection(incoming)) if !table.is_closed => {
                    table.incoming.push_back(incoming);
                }
                Some(DatagramEvent::NewConnection(incoming)) => {
                    let transmit = table.endpoint.refuse(incoming, &mut answer);
                    shared.socket.send(&transmit, &answer);
                }
                Some(DatagramEvent::Response(transmit)) => {
                    // Whoever is not answered now asks again.
                    shared.socket.send(&transmit, &answer);
                    self.strays.count_untaken(datagram, self.ids);
                }
                None => self.strays.count_untaken(datagram, self.ids),
            }
            answer.clear();
        }
    }
}

/// Ends the connection after max(1 s, 3 probe timeouts) in which nothing was received, and fits the
/// windows to the path and the memory budget.
fn watch(link: &Link, now: Instant) {
    let mut state = link.lock();
    if !state.is_connected() || state.lost().is_some() {
        return;
    }
    let stats = state.connection.stats();
    let silence = state.watch.look(stats.udp_rx.datagrams, now);
    if silence >= silence_max(stats.path.rtt) {
        drop(state);
        link.close(CLOSE_SILENT, b"nothing received", ConnectionLost::Silent(silence), now);
        return;
    }
    state.loss.look(stats.path.sent_packets, stats.path.lost_packets);
    if state.resize_windows(&stats.path, now) {
        link.queue(&mut state);
    }
}
