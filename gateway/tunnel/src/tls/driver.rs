//! The task that drives one connection. Each turn reads all available data, wakes the flows that
//! wait for it, and sends their queued frames in one batch.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use rialto_gateway_io::socket::TcpStats;
use rialto_transport::keep_alive::{KeepAliveAction, KeepAliveSample};
use rialto_transport::limits::OUTAGE_PROBE_INTERVAL;
use rialto_transport::send_queue::SendQueueLimit;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::TlsShared;
use super::frame::{ControlFrame, TlsFrameDecoder};
use super::mux::MuxError;
use super::record::RecordBuilder;
use super::session::TlsSession;
use super::socket::TlsSocket;
use crate::ConnectionLost;
use crate::limits;
use crate::liveness::{Liveness, LivenessMonitor};

thread_local! {
    /// The read buffer shared by all connections of a thread, since most of them are usually idle.
    static RECEIVED: RefCell<Vec<u8>> = RefCell::new(vec![0; limits::TLS_READ_BYTES_MAX]);
}

/// Why the driver stops.
enum DriverError {
    Frames(MuxError),
    Io(io::Error),
}

impl From<io::Error> for DriverError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl DriverError {
    fn into_lost(self) -> ConnectionLost {
        match self {
            Self::Frames(MuxError::Closed(reason)) => ConnectionLost::ClosedByPeer(reason),
            Self::Frames(error) => ConnectionLost::Transport(error.to_string()),
            Self::Io(error) => ConnectionLost::Transport(error.to_string()),
        }
    }
}

pub(super) struct TlsDriver {
    socket: TlsSocket,
    session: TlsSession,
    decoder: TlsFrameDecoder,
    record: RecordBuilder,
    send_limit: SendQueueLimit,
    shared: Arc<TlsShared>,
    next_tick: Pin<Box<Sleep>>,
    monitor: LivenessMonitor,
    reads: u64,
    /// Ticks without a rest since something was last sent.
    quiet_ticks: u32,
    backoff_max: Duration,
}

impl TlsDriver {
    pub(super) fn new(
        socket: TlsSocket,
        session: TlsSession,
        shared: Arc<TlsShared>,
        outage_max: Duration,
    ) -> Self {
        // A timer that keeps doubling expires at most as long after an outage as that has lasted.
        let factor = if socket.limit_backoff(OUTAGE_PROBE_INTERVAL) { 1 } else { 2 };
        let monitor = LivenessMonitor::new(factor * outage_max, Instant::now().into_std());
        let (decoder, record) = Default::default();
        Self {
            socket,
            session,
            decoder,
            record,
            send_limit: SendQueueLimit::MAX,
            shared,
            next_tick: Box::pin(sleep(Duration::ZERO)),
            monitor,
            reads: 0,
            quiet_ticks: 0,
            backoff_max: OUTAGE_PROBE_INTERVAL,
        }
    }

    pub(super) fn liveness(&self) -> Arc<Liveness> {
        Arc::clone(&self.monitor.liveness)
    }

    pub(super) async fn run(mut self) {
        let waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        self.monitor.liveness.set_driver(&waker);
        let received_early = self.handle_early_frames();
        let lost = match received_early {
            Ok(()) => poll_fn(|context| self.poll_turn(context)).await,
            Err(error) => error.into_lost(),
        };
        self.shared.set_lost(lost.clone());
        match lost {
            ConnectionLost::ClosedLocally => {
                // A peer that is not reading gets a TCP reset instead.
                let _ = timeout(limits::TLS_CLOSE_TIME_MAX, self.close_gracefully()).await;
            }
            ConnectionLost::ClosedByPeer(_) => {}
            ConnectionLost::IdleTimeout(_) | ConnectionLost::Transport(_) => {
                self.socket.reset_on_drop();
            }
        }
    }

    /// Handles frames that arrived together with the end of the handshake.
    fn handle_early_frames(&mut self) -> Result<(), DriverError> {
        let Self { session, decoder, shared, .. } = self;
        session.drain_plaintext(&mut |plaintext| handle_frames(decoder, shared, plaintext))
    }

    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<ConnectionLost> {
        #[cfg(any(test, feature = "testing"))]
        if self.shared.is_frozen() {
            while self.next_tick.as_mut().poll(context).is_ready() {
                self.next_tick.as_mut().reset(Instant::now() + limits::TUNNEL_TICK);
            }
            return Poll::Pending;
        }
        if let Some(lost) = self.poll_ticks(context) {
            return Poll::Ready(lost);
        }
        {
            let mut mux = self.shared.mux();
            mux.begin_turn(context);
            if let Some(lost) = mux.lost() {
                return Poll::Ready(lost.clone());
            }
        }
        let done = self.receive(context).and_then(|()| self.send(context).map_err(DriverError::Io));
        if let Err(error) = done {
            return Poll::Ready(error.into_lost());
        }
        if self.monitor.watches_turns() && self.has_rest_ended() {
            context.waker().wake_by_ref();
            return self.tick().map_or(Poll::Pending, Poll::Ready);
        }
        Poll::Pending
    }

    #[cold]
    fn has_rest_ended(&mut self) -> bool {
        let mux = self.shared.mux();
        self.monitor.handle_turn(mux.data(), mux.pongs())
    }

    fn receive(&mut self, context: &mut Context<'_>) -> Result<(), DriverError> {
        let Self { socket, session, decoder, shared, .. } = self;
        let mut left = limits::TLS_TURN_BYTES_MAX;
        while !shared.mux().is_flooded() {
            let count = RECEIVED.with_borrow_mut(|buffer| {
                let Poll::Ready(read) = socket.poll_read(context, buffer) else {
                    return Ok(None);
                };
                let count = read?;
                let mut has_record = false;
                session.receive(&buffer[..count], |plaintext: &[u8]| {
                    has_record = true;
                    handle_frames(decoder, shared, plaintext)
                })?;
                if !has_record {
                    shared.mux().handle_partial_record();
                }
                Ok::<_, DriverError>(Some(count))
            })?;
            let Some(count) = count else { return Ok(()) };
            if count == 0 {
                return Err(DriverError::Io(io::ErrorKind::UnexpectedEof.into()));
            }
            self.reads += 1;
            left = left.saturating_sub(count);
            if left == 0 {
                // Yield to the other tasks on this thread.
                context.waker().wake_by_ref();
                return Ok(());
            }
        }
        Ok(())
    }

    fn send(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        loop {
            {
                let mut mux = self.shared.mux();
                while self.session.unsent() < self.send_limit.bytes()
                    && mux.fill_record(&mut self.record)
                {
                    self.session.write(&self.record)?;
                    self.quiet_ticks = 0;
                }
            }
            // The flush also sends `rustls`' own records.
            let had_more = self.session.unsent() >= self.send_limit.bytes();
            match self.session.poll_flush(&mut self.socket, context) {
                Poll::Ready(done) => done?,
                Poll::Pending => return Ok(()),
            }
            if !had_more {
                return Ok(());
            }
        }
    }

    fn poll_ticks(&mut self, context: &mut Context<'_>) -> Option<ConnectionLost> {
        while self.next_tick.as_mut().poll(context).is_ready() {
            if let Some(lost) = self.tick() {
                return Some(lost);
            }
        }
        None
    }

    /// Adjusts the send limit and pings. Ends the connection if nothing is received for too long.
    fn tick(&mut self) -> Option<ConnectionLost> {
        let stats = self.shared.update_stats(&self.socket);
        self.adjust_send_limit(&stats);
        self.adjust_backoff(stats.round_trip);
        let mut mux = self.shared.mux();
        // A pong may wait behind data, so the acknowledgements of the kernel count too.
        let replies = mux.replies() + stats.bytes_acked;
        let sample = KeepAliveSample {
            round_trip: stats.round_trip,
            received: self.reads,
            replies,
            // The kernel acknowledges also while its window is full.
            acknowledgements: replies,
            data: mux.data(),
            is_retransmitting: stats.timeouts > 0,
        };
        let now = Instant::now().into_std();
        let action = self.monitor.handle_tick(sample, &mut mux.flow_control, now);
        self.next_tick.as_mut().reset(self.monitor.next_tick().into());
        // A side also pings while it only receives. The sender's own pings wait behind its data,
        // which can take seconds on a slow link, and it would hear nothing in that time.
        self.quiet_ticks =
            if self.monitor.liveness.is_resting() { 0 } else { self.quiet_ticks + 1 };
        let is_quiet = self.quiet_ticks * limits::TUNNEL_TICK >= limits::TUNNEL_KEEP_ALIVE;
        let idle_time = self.monitor.liveness.idle_time();
        match action {
            KeepAliveAction::Wait if !is_quiet || idle_time >= limits::PEER_SILENCE_MIN => {}
            KeepAliveAction::Wait | KeepAliveAction::Ping | KeepAliveAction::Probe => {
                self.quiet_ticks = 0;
                mux.ping();
            }
            KeepAliveAction::Close => return Some(ConnectionLost::IdleTimeout(idle_time)),
        }
        None
    }

    /// On a slow path, an earlier retransmission would only add to the queue.
    fn adjust_backoff(&mut self, round_trip: Duration) {
        let wanted = OUTAGE_PROBE_INTERVAL + Duration::from_secs((4 * round_trip).as_secs());
        if std::mem::replace(&mut self.backoff_max, wanted) != wanted {
            self.socket.limit_backoff(wanted);
        }
    }

    fn adjust_send_limit(&mut self, stats: &TcpStats) {
        // Past a proxy or relay, the kernel's window says nothing about the path's rate.
        if !self.socket.is_direct() {
            return;
        }
        let limit = SendQueueLimit::for_path(stats.congestion_window_bytes, stats.round_trip);
        // After a failure, the next tick tries again.
        if limit != self.send_limit && self.socket.limit_unsent(limit).is_ok() {
            self.send_limit = limit;
            self.record.set_target_length(limit.record_bytes());
        }
    }

    /// Sends the `Close` frame and waits for the peer to close its side. If unread data remained
    /// here, the kernel would send a reset, which discards what the peer has not read yet.
    async fn close_gracefully(&mut self) {
        let reason = std::mem::take(&mut *self.shared.close_reason.lock());
        let mut frame = Vec::new();
        ControlFrame::Close { reason }.encode(&mut frame);
        self.record.clear();
        self.record.put_frames(&frame);
        if self.session.write(&self.record).is_err() {
            return;
        }
        self.session.close();
        let Self { socket, session, .. } = self;
        let flushed = poll_fn(|context| session.poll_flush(socket, context)).await;
        if flushed.is_err() || socket.shut_down().is_err() {
            return;
        }
        let mut dropped = [0; 1024];
        while poll_fn(|context| socket.poll_read(context, &mut dropped))
            .await
            .is_ok_and(|count| count > 0)
        {}
    }
}

fn handle_frames(
    decoder: &mut TlsFrameDecoder,
    shared: &TlsShared,
    mut plaintext: &[u8],
) -> Result<(), DriverError> {
    let mut mux = shared.mux();
    while let Some(part) =
        decoder.next(&mut plaintext).map_err(|e| DriverError::Frames(e.into()))?
    {
        mux.handle_frame(part).map_err(DriverError::Frames)?;
    }
    mux.wake_readers();
    if mux.is_drained() {
        shared.changed.notify_waiters();
    }
    Ok(())
}
