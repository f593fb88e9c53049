//! What concerns a whole connection: settings, pings and shutdown.

use std::task::{Context, Poll};

use rialto_gateway_io::waker::{store_waker, wake};

use super::{Http2Session, PeerRole};
use crate::http2::error::{ErrorCode, StreamFailure, Violation};
use crate::http2::frame::{self, Frame, StreamId, flag};
use crate::http2::hpack;
use crate::limits;

// RFC 9113 section 6.5.2, and RFC 8441 section 3.
const HEADER_TABLE_SIZE: u16 = 1;
const ENABLE_PUSH: u16 = 2;
const MAX_CONCURRENT_STREAMS: u16 = 3;
const INITIAL_WINDOW_SIZE: u16 = 4;
const MAX_FRAME_SIZE: u16 = 5;
const MAX_HEADER_LIST_SIZE: u16 = 6;
const ENABLE_CONNECT_PROTOCOL: u16 = 8;

const KEEP_ALIVE_PING: [u8; 8] = *b"liveness";
const SHUTDOWN_PING: [u8; 8] = *b"shutdown";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Open,
    /// A client was asked to open no more streams. Those in flight are still accepted, until it
    /// acknowledges the ping that followed (RFC 9113 section 6.8).
    GoingAway,
    /// The final GOAWAY was sent, or an endpoint's was received. Open streams continue.
    Draining {
        last_accepted: StreamId,
    },
    Closed,
}

#[derive(Debug)]
pub(super) struct PeerSettings {
    pub(super) are_known: bool,
    pub(super) streams_max: usize,
    pub(super) initial_window: u32,
    /// Set until the streams have been checked against a new `initial_window`.
    pub(super) has_new_window: bool,
    /// A peer that shrinks its HPACK table expects the next block to confirm that.
    pub(super) needs_table_update: bool,
}

impl Default for PeerSettings {
    fn default() -> Self {
        Self {
            are_known: false,
            streams_max: usize::MAX,
            initial_window: frame::DEFAULT_WINDOW,
            has_new_window: false,
            needs_table_update: false,
        }
    }
}

impl PeerSettings {
    fn apply(&mut self, setting: u16, value: u32) -> Result<(), Violation> {
        match (setting, value) {
            (HEADER_TABLE_SIZE, _) => {
                self.needs_table_update |= (value as usize) < hpack::TABLE_BYTES;
            }
            (MAX_CONCURRENT_STREAMS, _) => self.streams_max = value as usize,
            (INITIAL_WINDOW_SIZE, ..=frame::LARGEST_U31) => {
                self.initial_window = value;
                self.has_new_window = true;
            }
            (INITIAL_WINDOW_SIZE, _) => return Err(frame::WINDOW_OVERFLOW),
            (ENABLE_PUSH | ENABLE_CONNECT_PROTOCOL, 2..)
            | (MAX_FRAME_SIZE, ..0x4000 | 0x100_0000..) => {
                return Err(Violation::protocol("a setting is out of range"));
            }
            _ => {}
        }
        Ok(())
    }
}

impl Http2Session {
    pub(super) fn send_initial_settings(&mut self) {
        let (streams_max, feature) = match self.role {
            PeerRole::Client => (self.config.streams_max, (ENABLE_CONNECT_PROTOCOL, 1)),
            PeerRole::Endpoint => (0, (ENABLE_PUSH, 0)),
        };
        self.send_settings(&[
            feature,
            (MAX_CONCURRENT_STREAMS, streams_max),
            (INITIAL_WINDOW_SIZE, self.stream_window.bytes()),
            (MAX_HEADER_LIST_SIZE, self.header_list_bytes_max()),
        ]);
        let increment = limits::HTTP2_ANNOUNCED_WINDOW_BYTES - frame::DEFAULT_WINDOW;
        self.send_frame(frame::WINDOW_UPDATE, 0, 0, &increment.to_be_bytes());
    }

    /// Announces another stream window if the memory budget calls for it.
    #[inline]
    pub fn adapt_window(&mut self) {
        let wanted = self.stream_window.for_usage(self.budget.usage());
        if wanted != self.stream_window && !self.awaits_settings_ack {
            self.stream_window = wanted;
            self.send_settings(&[(INITIAL_WINDOW_SIZE, wanted.bytes())]);
        }
    }

    fn send_settings(&mut self, settings: &[(u16, u32)]) {
        let mut payload = Vec::new();
        for (setting, value) in settings {
            payload.extend(setting.to_be_bytes());
            payload.extend(value.to_be_bytes());
        }
        self.send_frame(frame::SETTINGS, 0, 0, &payload);
        self.awaits_settings_ack = true;
    }

    pub(super) fn handle_settings(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        if frame.has(flag::ACK) {
            frame.fixed::<0>()?;
            self.awaits_settings_ack = false;
            self.round_trip = self.measured_since.take().map(|it| it.elapsed()).or(self.round_trip);
            return Ok(());
        }
        let (settings, []) = frame.payload.as_chunks::<6>() else { return Err(frame::WRONG_SIZE) };
        for &[high, low, ref value @ ..] in settings {
            self.peer.apply(u16::from_be_bytes([high, low]), u32::from_be_bytes(*value))?;
        }
        self.peer.are_known = true;
        self.send_frame(frame::SETTINGS, flag::ACK, 0, &[]);
        self.floods.count_unsent_ack()
    }

    pub fn send_ping(&mut self) {
        self.awaits_pong = true;
        self.send_frame(frame::PING, 0, 0, &KEEP_ALIVE_PING);
    }

    pub fn poll_pong(&mut self, context: &Context<'_>) -> Poll<()> {
        if !self.awaits_pong {
            return Poll::Ready(());
        }
        store_waker(&mut self.pinger, context.waker());
        Poll::Pending
    }

    pub(super) fn handle_ping(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        match frame.fixed()? {
            payload if !frame.has(flag::ACK) => {
                self.send_frame(frame::PING, flag::ACK, 0, &payload);
                self.floods.count_unsent_ack()?;
            }
            KEEP_ALIVE_PING => {
                self.awaits_pong = false;
                wake(&mut self.pinger);
            }
            SHUTDOWN_PING if self.phase == Phase::GoingAway => self.drain(),
            _ => {}
        }
        Ok(())
    }

    /// Stops new streams, and lets the open ones finish.
    pub fn shut_down(&mut self) {
        match (self.phase, self.role) {
            (Phase::Open, PeerRole::Client) => {
                self.phase = Phase::GoingAway;
                self.send_go_away(frame::LARGEST_U31, ErrorCode::NO_ERROR, "");
                self.send_frame(frame::PING, 0, 0, &SHUTDOWN_PING);
            }
            (Phase::Open, PeerRole::Endpoint) => self.drain(),
            (Phase::GoingAway | Phase::Draining { .. } | Phase::Closed, _) => {}
        }
    }

    fn drain(&mut self) {
        if matches!(self.phase, Phase::Open | Phase::GoingAway) {
            let last_accepted = self.last_accepted();
            self.phase = Phase::Draining { last_accepted };
            self.send_go_away(last_accepted, ErrorCode::NO_ERROR, "");
        }
    }

    pub(super) fn handle_go_away(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        let [last, code, ..] = *frame.payload.as_chunks().0 else { return Err(frame::WRONG_SIZE) };
        let code = ErrorCode(u32::from_be_bytes(code));
        tracing::debug!(%code, peer = ?self.role, "received GOAWAY");
        match self.role {
            PeerRole::Client => self.drain(),
            // No GOAWAY is sent in return, because some servers would end their open streams.
            PeerRole::Endpoint => {
                self.phase = Phase::Draining { last_accepted: 0 };
                self.fail_streams_after(frame::u31(last), StreamFailure::REFUSED);
            }
        }
        Ok(())
    }

    /// Handles a connection error: tells the peer the reason, and fails all streams.
    pub fn abort(&mut self, violation: Violation) {
        let last_accepted = self.last_accepted();
        self.close();
        self.send_go_away(last_accepted, violation.code, violation.detail);
    }

    /// Fails all streams.
    pub fn close(&mut self) {
        self.phase = Phase::Closed;
        self.send_queue.clear();
        if !self.serves_client() {
            self.withdraw_unsent_requests();
        }
        self.fail_streams_after(0, StreamFailure::ConnectionClosed);
    }

    /// Whether a graceful shutdown is complete, apart from any unsent output.
    pub fn is_drained(&self) -> bool {
        matches!(self.phase, Phase::Draining { .. }) && self.open.is_empty()
    }

    /// The last stream of the peer that may have been processed.
    fn last_accepted(&self) -> StreamId {
        match (self.role, self.phase) {
            (PeerRole::Endpoint, _) => 0,
            (PeerRole::Client, Phase::Draining { last_accepted }) => last_accepted,
            (PeerRole::Client, Phase::Open | Phase::GoingAway | Phase::Closed) => self.last_stream,
        }
    }

    fn send_go_away(&mut self, last: StreamId, code: ErrorCode, detail: &str) {
        let payload = [&last.to_be_bytes(), &code.0.to_be_bytes(), detail.as_bytes()].concat();
        self.send_frame(frame::GOAWAY, 0, 0, &payload);
    }
}
