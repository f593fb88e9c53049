//! When a tunnel connection pings its peer, and when it gives up on it.
//!
//! Avoiding a peer and giving up on it are separate decisions. New calls avoid a connection whose
//! idle time reaches `PEER_SILENCE_MIN`. Its open flows wait for the whole `outage_max`, unless
//! there is [`Evidence`] that the peer is gone.

use std::time::{Duration, Instant};

use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeepAliveAction {
    Wait,
    Ping,
    /// A ping that must leave even if the congestion window is full. Retransmission timers double
    /// during an outage, and would notice its end too late.
    Probe,
    Close,
}

/// A connection's statistics. Only a change of the counts matters.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeepAliveSample {
    pub round_trip: Duration,
    /// Counts what the peer's process has sent.
    pub received: u64,
    /// Counts only what shows that the peer receives, too.
    pub replies: u64,
    /// Counts the replies that empty the congestion window.
    pub acknowledgements: u64,
    /// Whether the kernel's retransmission timer has expired, and its data is unacknowledged.
    pub is_retransmitting: bool,
}

#[derive(Debug)]
pub struct KeepAlive {
    outage_max: Duration,
    previous: KeepAliveSample,
    last_tick: Instant,
    since_received: Duration,
    since_reply: Duration,
    since_acknowledgement: Duration,
    since_ping: Duration,
    /// The time since the path last came back.
    since_recovery: Duration,
}

impl KeepAlive {
    pub fn new(outage_max: Duration, now: Instant) -> Self {
        let [since_received, since_reply, since_ping, since_recovery] = [Duration::ZERO; 4];
        Self {
            outage_max,
            previous: KeepAliveSample::default(),
            last_tick: now,
            since_received,
            since_reply,
            since_acknowledgement: Duration::ZERO,
            since_ping,
            since_recovery,
        }
    }

    /// How long either direction has delivered nothing.
    pub fn idle_time(&self) -> Duration {
        self.since_received.max(self.overdue(self.since_reply))
    }

    /// The part of a wait for the peer that exceeds the time until a ping is answered.
    fn overdue(&self, waited: Duration) -> Duration {
        let reply_due = limits::REPLY_INTERVAL + limits::TUNNEL_TICK + 2 * self.previous.round_trip;
        waited.saturating_sub(reply_due)
    }

    pub fn handle_tick(&mut self, sample: KeepAliveSample, now: Instant) -> KeepAliveAction {
        // A longer gap means that this process was suspended, which says nothing about the peer.
        let elapsed = now.saturating_duration_since(self.last_tick).min(2 * limits::TUNNEL_TICK);
        self.last_tick = now;
        let previous = std::mem::replace(&mut self.previous, sample);
        let advance = |time: &mut Duration, restarts: bool| {
            *time = if restarts { Duration::ZERO } else { *time + elapsed };
        };
        advance(&mut self.since_received, sample.received != previous.received);
        advance(&mut self.since_reply, sample.replies != previous.replies);
        let is_acknowledged = sample.acknowledgements != previous.acknowledgements;
        advance(&mut self.since_acknowledgement, is_acknowledged);
        advance(&mut self.since_recovery, previous.is_retransmitting && !sample.is_retransmitting);
        self.since_ping += elapsed;

        // After a recovery, the peer's kernel may take as long again until it retransmits.
        let idle_time = self.idle_time();
        if idle_time.min(self.since_recovery).max(idle_time / 2) >= self.outage_max {
            return KeepAliveAction::Close;
        }
        // Flow data can keep arriving while all that is sent is lost. A full window then holds back
        // the acknowledgements for the peer too, which would give up.
        let unconfirmed = idle_time.max(self.overdue(self.since_acknowledgement));
        let (action, interval) = if unconfirmed >= limits::PEER_SILENCE_MIN {
            (KeepAliveAction::Probe, limits::OUTAGE_PROBE_INTERVAL)
        } else if self.since_reply >= limits::REPLY_INTERVAL {
            (KeepAliveAction::Ping, limits::TUNNEL_KEEP_ALIVE)
        } else {
            return KeepAliveAction::Wait;
        };
        if self.since_ping < interval {
            return KeepAliveAction::Wait;
        }
        self.since_ping = Duration::ZERO;
        action
    }
}

/// Why an unresponsive connection need not wait for the end of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The gateway has connected again after a restart.
    Restarted,
    /// Another gateway of its cluster responds, so the path is up.
    OnlyPeerIsSilent,
}

impl Evidence {
    /// `silent_alone` is how long all connections to the peer have been unresponsive while another
    /// gateway of its cluster has responded.
    pub fn find(has_restarted: bool, silent_alone: Duration) -> Option<Self> {
        let is_alone = silent_alone >= limits::SILENT_ALONE_MAX;
        has_restarted.then_some(Self::Restarted).or(is_alone.then_some(Self::OnlyPeerIsSilent))
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Restarted => "the gateway has restarted",
            Self::OnlyPeerIsSilent => "the gateway is silent while another of its cluster responds",
        }
    }
}

#[cfg(test)]
mod tests;
