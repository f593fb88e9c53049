//! What a WebSocket's service says to its client (RFC 6455).
//!
//! A gateway that is about to stop, or through which nothing passes for long, says goodbye in the
//! service's place, between two frames, so that clients connect elsewhere while there is time. What
//! the service says from then on is dropped, as the protocol has it, while the client's own goodbye
//! still reaches the service.

use std::pin::pin;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::{Instant, sleep_until};

use super::content::read_served;
use super::{Failure, Progress};
use crate::http::chunks::Chunks;
use crate::http::side::{Sink, Source};
use crate::limits;
use crate::shared::Shared;

/// A frame that closes, with the status "going away".
const GOODBYE: [u8; 4] = [0x88, 2, 0x03, 0xe9];

/// Resolves when the gateway is about to stop, or nothing has passed for as long as that may be, or
/// for up to twice as long.
pub(super) async fn leaving(progress: &Progress, shared: &Shared, idle_max: Option<Duration>) {
    let quiet = async {
        let Some(idle_max) = idle_max else { return std::future::pending().await };
        loop {
            let moved = progress.moved.get();
            tokio::time::sleep(idle_max).await;
            if progress.moved.get() == moved {
                return;
            }
        }
    };
    tokio::select! {
        () = shared.draining() => {}
        () = quiet => {}
    }
}

/// The service with what of it has been read, and the client with what it is to get.
type Sides<'a, S, C> = ((&'a mut S, Chunks), (&'a mut C, Chunks));

/// Relays until the service has ended. Gives the bytes that the service said.
pub(super) async fn relay(
    ((source, mut inbox), (client, mut out)): Sides<'_, impl Source, impl Sink>,
    progress: &Progress,
    leaving: impl Future<Output = ()>,
) -> Result<u64, Failure> {
    let mut leaving = pin!(leaving);
    let (mut frames, mut bytes) = (Frames::default(), 0);
    let (mut is_leaving, mut has_left, mut end) = (false, false, Instant::now());
    loop {
        while let Some(chunk) = inbox.pop() {
            bytes += chunk.remaining() as u64;
            frames.pass(&chunk);
            if !has_left {
                out.push(chunk);
            }
        }
        if is_leaving && !has_left && frames.is_between() {
            out.push(Bytes::from_static(&GOODBYE));
            has_left = true;
        }
        if !out.is_empty() {
            client.write(&mut out).await.map_err(|_| Failure::ClientGone)?;
            progress.move_on();
        }
        let arrived = tokio::select! {
            arrived = read_served(source, &mut inbox, client, progress) => arrived?,
            // Nobody has to take leave, and the service may have stopped amid a frame.
            () = sleep_until(end), if is_leaving => return Ok(bytes),
            () = &mut leaving, if !is_leaving => {
                is_leaving = true;
                end = Instant::now() + limits::WEBSOCKET_FAREWELL_TIME_MAX;
                continue;
            }
        };
        match arrived {
            Ok(true) => {
                progress.move_on();
                if !has_left {
                    end = Instant::now() + limits::WEBSOCKET_FAREWELL_TIME_MAX;
                }
            }
            Ok(false) => return Ok(bytes),
            Err(_) if has_left => return Ok(bytes),
            Err(_) => return Err(progress.or_interrupted(Failure::Unanswered)),
        }
    }
}

/// Where in a stream of frames it stands.
#[derive(Debug, Default)]
struct Frames {
    head: [u8; Self::LONGEST_HEAD],
    /// How much of the frame's head has come.
    seen: usize,
    /// Bytes of its payload that are to come.
    left: u64,
}

impl Frames {
    const LONGEST_HEAD: usize = 14;

    fn pass(&mut self, mut bytes: &[u8]) {
        while let Some((first, rest)) = bytes.split_first() {
            if self.left > 0 {
                let count =
                    usize::try_from(self.left).map_or(bytes.len(), |it| it.min(bytes.len()));
                self.left -= count as u64;
                bytes = &bytes[count..];
                continue;
            }
            self.head[self.seen] = *first;
            self.seen += 1;
            bytes = rest;
            if let Some(length) = self.length() {
                (self.seen, self.left) = (0, length);
            }
        }
    }

    fn is_between(&self) -> bool {
        self.seen == 0 && self.left == 0
    }

    /// Bytes of payload, once the head is whole.
    fn length(&self) -> Option<u64> {
        let [_, second, rest @ ..] = &self.head[..self.seen] else { return None };
        let (short, mask) = (second & 0x7f, if second & 0x80 == 0 { 0 } else { 4 });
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
