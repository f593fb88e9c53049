//! Flow control of a QUIC connection under the memory budget.
//!
//! `quinn-proto` gives all streams the same window, fixed at the handshake. In version 2 of the
//! tunnel protocol, each side therefore sends its own credit updates on its first unidirectional
//! stream, as records of `kind u8 | stream u64 | bytes u32`. A version 1 peer does not support this
//! and is limited only by QUIC's connection-level window.

use std::time::Instant;

use bytes::{Buf, BufMut, BytesMut};
use quinn_proto::crypto::rustls::HandshakeData;
use quinn_proto::{Dir, PathStats, StreamId, VarInt};
use rialto_transport::memory::PathRtt;

use super::state::QuicState;
use super::windows::{CREDIT_STREAM_INDEX, CreditStream, QuicWindows, send_window};
use super::{CLOSE_PROTOCOL, PROTOCOLS};
use crate::credit::{CreditKind, CreditUpdate, FlowControl};
use crate::limits;
use crate::{ConnectionLost, TunnelVersion};

const RECORD_BYTES: usize = 13;

impl QuicState {
    /// Called after the handshake. Opens the credit stream if both sides support version 2.
    pub(super) fn start_credit(&mut self) {
        let handshake = self.connection.crypto_session().handshake_data();
        let protocol = handshake.and_then(|data| data.downcast::<HandshakeData>().ok()?.protocol);
        if protocol.and_then(|name| PROTOCOLS.version_of(&name)) != Some(TunnelVersion::V2) {
            return;
        }
        let Some(id) = self.connection.streams().open(Dir::Uni) else {
            return self.protocol_error("peer allows no stream for credit");
        };
        // The stream was just opened.
        let _ = self.connection.send_stream(id).set_priority(i32::MAX);
        let windows = &mut self.windows;
        windows.credit_stream =
            Some(CreditStream { id, unsent: Vec::new(), received: BytesMut::new() });
        windows.flow_control = FlowControl::new(TunnelVersion::V2, &windows.budget);
        windows.flow_control.set_path(path_rtt(&self.connection.stats().path));
        let window = windows.budget.usage().limit.saturating_mul(2);
        self.set_receive_window(window.max(limits::TUNNEL_CONNECTION_WINDOW_BYTES));
    }

    /// Writes the updates that are due. A full send window does not hold them back, or an upload
    /// would stall the downloads of the same connection.
    pub(super) fn send_credit(&mut self) {
        let QuicWindows { flow_control, credit_stream: Some(stream), send_window, .. } =
            &mut self.windows
        else {
            return;
        };
        for CreditUpdate { kind, stream: id, bytes } in flow_control.take_updates() {
            stream.unsent.put_u8(kind as u8);
            stream.unsent.put_u64(id);
            stream.unsent.put_u32(bytes);
        }
        if stream.unsent.is_empty() {
            return;
        }
        self.connection.set_send_window(u64::MAX);
        let written = self.connection.send_stream(stream.id).write(&stream.unsent);
        self.connection.set_send_window(*send_window);
        stream.unsent.drain(..written.unwrap_or(0));
        if stream.unsent.len() > limits::CREDIT_UNSENT_BYTES_MAX {
            self.protocol_error("peer does not read its credit");
        }
    }

    /// Runs a write with twice the send window.
    pub(super) fn with_double_window<T>(&mut self, write: impl FnOnce(&mut Self) -> T) -> T {
        self.connection.set_send_window(self.windows.send_window.saturating_mul(2));
        let written = write(self);
        self.connection.set_send_window(self.windows.send_window);
        written
    }

    pub(super) fn receive_credit(&mut self) {
        let Some(stream) = &mut self.windows.credit_stream else { return };
        let id = StreamId::new(!self.connection.side(), Dir::Uni, CREDIT_STREAM_INDEX);
        if let Ok(mut chunks) = self.connection.recv_stream(id).read(true) {
            while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
                stream.received.extend_from_slice(&chunk.bytes);
            }
            // A connection that has received something is queued for sending anyway.
            let _ = chunks.finalize();
        }
        let mut records =
            stream.received.split_to(stream.received.len() / RECORD_BYTES * RECORD_BYTES);
        while records.has_remaining() {
            let kind = CreditKind::from_number(records.get_u8());
            let stream = records.get_u64();
            let bytes = records.get_u32();
            // A kind of a newer peer is skipped.
            if let Some(kind) = kind {
                self.handle_update(CreditUpdate { kind, stream, bytes });
            }
        }
    }

    fn handle_update(&mut self, update: CreditUpdate) {
        let Ok(id) = VarInt::from_u64(update.stream).map(StreamId::from) else {
            return self.protocol_error("peer named an invalid stream in its credit");
        };
        let ahead = id.index().checked_sub(self.accepted[id.dir() as usize]);
        let is_unaccepted = id.initiator() != self.connection.side()
            && ahead.is_some_and(|ahead| ahead < limits::TUNNEL_STREAMS_MAX.into());
        if update.kind == CreditKind::Borrow && is_unaccepted {
            // The update arrived before the stream was accepted.
            self.stream_entry(id);
        }
        if update.kind == CreditKind::Grant {
            self.unblock_writer(id);
        }
        let credit = self.streams.get_mut(&id).map(|slot| &mut slot.credit);
        if self.windows.flow_control.apply_update(update, credit).is_err() {
            self.protocol_error("peer used more spare credit than it was granted");
        }
    }

    /// Called before a large write. In slow start, a tick is too late for the next round trip.
    pub(super) fn grow_send_window(&mut self) {
        self.set_send_window(self.wanted_send_window().max(self.windows.send_window));
    }

    fn wanted_send_window(&self) -> u64 {
        let Self { connection, windows, .. } = self;
        let congestion_window = connection.congestion_state().metrics().congestion_window;
        send_window(
            connection.rtt(),
            congestion_window,
            windows.send_window_min,
            windows.budget.usage(),
        )
    }

    fn set_send_window(&mut self, bytes: u64) {
        self.windows.send_window = bytes;
        self.connection.set_send_window(bytes);
    }

    /// Called every `TUNNEL_TICK`. Returns whether there is something to send.
    pub(super) fn resize_windows(&mut self, stats: &PathStats, now: Instant) -> bool {
        self.set_send_window(self.wanted_send_window());
        let windows = &mut self.windows;
        let has_flows = self.streams.keys().any(|id| id.dir() == Dir::Bi);
        if !has_flows {
            self.streams.shrink_to(limits::TUNNEL_STREAM_TABLE_ENTRIES);
        }
        if !windows.has_credit_stream() {
            return self.resize_shared_window(stats);
        }
        windows.flow_control.set_path(path_rtt(stats));
        let streams = self.streams.iter_mut().map(|(id, slot)| ((*id).into(), &mut slot.credit));
        windows.flow_control.sweep(streams, has_flows, now);
        windows.flow_control.has_updates()
    }

    /// Sizes the connection window for the data in flight, plus a full stream window for each
    /// reader that may have stalled, within the budget. Returns whether the window has grown.
    fn resize_shared_window(&mut self, stats: &PathStats) -> bool {
        let busy = self.streams.values().filter(|slot| {
            slot.reader.is_none() && slot.bytes_read >= limits::TUNNEL_V1_STALL_BYTES_MIN
        });
        let stalled = busy.count() * self.windows.stream_window as usize;
        let shared = &mut self.windows.v1_window;
        let total = self.connection.stats().udp_rx.bytes;
        let received = u128::from(total - std::mem::replace(&mut shared.received, total));
        let in_flight = received * stats.rtt.as_micros() / limits::TUNNEL_TICK.as_micros();
        let in_flight = usize::try_from(in_flight).unwrap_or(usize::MAX);
        // `quinn-proto` renews the window only once an eighth of it has been read.
        let wanted = in_flight.saturating_mul(2).saturating_add(stalled / 7 * 8);
        let current = shared.reservation.bytes();
        let size = shared.reservation.usage().shared_window(current, wanted);
        shared.reservation.resize(size);
        let is_short = size < stalled && size - current.min(size) < limits::TUNNEL_READ_BYTES_MIN;
        if is_short && !shared.is_undersized {
            tracing::warn!(
                peer = %self.connection.remote_address(),
                "stalled readers may hold up other flows from a gateway of an older release; \
                 upgrade it, or raise memoryBudgetBytes"
            );
        }
        shared.is_undersized = is_short || (shared.is_undersized && stalled > 0);
        self.set_receive_window(size + limits::TUNNEL_V1_CONNECTION_WINDOW_BYTES as usize);
        size > current
    }

    fn set_receive_window(&mut self, bytes: usize) {
        // A quarter of the range leaves room for what was received before.
        let bytes = (bytes as u64).min(VarInt::MAX.into_inner() / 4);
        self.connection.set_receive_window(VarInt::from_u64(bytes).expect("below the maximum"));
    }

    fn protocol_error(&mut self, reason: &'static str) {
        let lost = ConnectionLost::Transport(reason.into());
        self.close(CLOSE_PROTOCOL, reason.as_bytes(), lost, super::now());
    }
}

fn path_rtt(stats: &PathStats) -> PathRtt {
    PathRtt { round_trip: stats.rtt, round_trip_min: stats.min_rtt }
}
