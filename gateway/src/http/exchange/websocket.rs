//! Relays the service-to-client half of a WebSocket (RFC 6455).
//!
//! When the gateway drains or the connection is idle for too long, the gateway sends a Close frame
//! on the service's behalf, at a frame boundary. Clients can then reconnect elsewhere in time.
//! Later frames from the service are dropped, as the protocol requires. The client's Close frame
//! still reaches the service.

use std::pin::pin;
use std::time::Duration;

use bytes::{Buf, Bytes};
use rialto_gateway_http::chunks::Chunks;
use tokio::time::{Instant, sleep_until};

use super::response_body::read_upstream;
use super::{ExchangeError, ExchangeProgress};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::limits;
use crate::shared::{DrainPhase, FlowTracker};

/// A Close frame with status 1001, "going away".
const CLOSE_FRAME: [u8; 4] = [0x88, 2, 0x03, 0xe9];

/// Resolves when the gateway drains, or after an idle time between `idle_max` and twice that.
pub(super) async fn wait_drain_or_idle(
    progress: &ExchangeProgress,
    flows: &FlowTracker,
    idle_max: Option<Duration>,
) {
    let idle = async {
        let Some(idle_max) = idle_max else { return std::future::pending().await };
        loop {
            let activity = progress.activity.get();
            tokio::time::sleep(idle_max).await;
            if progress.activity.get() == activity {
                return;
            }
        }
    };
    tokio::select! {
        () = flows.reached(DrainPhase::Stopping) => {}
        () = idle => {}
    }
}

/// The service with the bytes already read from it, and the client with the bytes to write to it.
type Sides<'a, S, C> = ((&'a mut S, Chunks), (&'a mut C, Chunks));

/// Relays until the service closes. Returns the number of bytes that the service sent.
pub(super) async fn relay(
    ((source, mut inbox), (client, mut out)): Sides<'_, impl ChunkSource, impl ChunkSink>,
    progress: &ExchangeProgress,
    shutdown: impl Future<Output = ()>,
) -> Result<u64, ExchangeError> {
    let mut shutdown = pin!(shutdown);
    let mut frames = FrameTracker::default();
    let mut bytes = 0;
    let mut is_closing = false;
    let mut close_sent = false;
    let mut deadline = Instant::now();
    loop {
        while let Some(chunk) = inbox.pop() {
            bytes += chunk.remaining() as u64;
            frames.advance(&chunk);
            if !close_sent {
                out.push(chunk);
            }
        }
        if is_closing && !close_sent && frames.is_at_boundary() {
            out.push(Bytes::from_static(&CLOSE_FRAME));
            close_sent = true;
        }
        if !out.is_empty() {
            let written = progress.wait_for_reader(pin!(client.write(&mut out))).await;
            written.map_err(|_| ExchangeError::ClientGone)?;
            progress.record_activity();
        }
        let arrived = tokio::select! {
            arrived = read_upstream(source, &mut inbox, client, progress) => arrived?,
            // The peers may never complete the close handshake, and the service may have stopped
            // mid-frame.
            () = sleep_until(deadline), if is_closing => return Ok(bytes),
            () = &mut shutdown, if !is_closing => {
                is_closing = true;
                deadline = Instant::now() + limits::WEBSOCKET_CLOSE_TIME_MAX;
                continue;
            }
        };
        match arrived {
            Ok(true) => {
                progress.record_activity();
                if !close_sent {
                    deadline = Instant::now() + limits::WEBSOCKET_CLOSE_TIME_MAX;
                }
            }
            Ok(false) => return Ok(bytes),
            Err(_) if close_sent => return Ok(bytes),
            Err(_) => return Err(progress.or_interrupted(ExchangeError::NoResponse)),
        }
    }
}

/// Tracks frame boundaries in a WebSocket stream.
#[derive(Debug, Default)]
struct FrameTracker {
    head: [u8; Self::LONGEST_HEADER],
    /// How many bytes of the frame header have arrived.
    header_bytes: usize,
    /// Remaining payload bytes of the current frame.
    payload_left: u64,
}

impl FrameTracker {
    const LONGEST_HEADER: usize = 14;

    fn advance(&mut self, mut bytes: &[u8]) {
        while let Some((first, rest)) = bytes.split_first() {
            if self.payload_left > 0 {
                let count = usize::try_from(self.payload_left)
                    .map_or(bytes.len(), |it| it.min(bytes.len()));
                self.payload_left -= count as u64;
                bytes = &bytes[count..];
                continue;
            }
            self.head[self.header_bytes] = *first;
            self.header_bytes += 1;
            bytes = rest;
            if let Some(length) = self.payload_length() {
                (self.header_bytes, self.payload_left) = (0, length);
            }
        }
    }

    fn is_at_boundary(&self) -> bool {
        self.header_bytes == 0 && self.payload_left == 0
    }

    /// The payload length, once the frame header is complete.
    fn payload_length(&self) -> Option<u64> {
        let [_, second, rest @ ..] = &self.head[..self.header_bytes] else { return None };
        let short = second & 0x7f;
        let mask = if second & 0x80 == 0 { 0 } else { 4 };
        let extended = match short {
            126 => 2,
            127 => 8,
            _ => 0,
        };
        if rest.len() < extended + mask {
            return None;
        }
        let long = rest[..extended].iter().fold(0, |length, byte| length << 8 | u64::from(*byte));
        Some(if extended == 0 { short.into() } else { long })
    }
}

#[cfg(test)]
mod tests;
