//! When a tunnel connection pings its peer, and when it gives up on it.
//!
//! Avoiding a peer and giving up on it are separate decisions. New calls avoid a connection whose
//! idle time reaches `PEER_SILENCE_MIN`. Its open flows wait for the whole `outage_max`, unless
//! there is [`Evidence`] that the peer is gone.
//!
//! A connection is *awake* while it carries data, and is then checked every `TUNNEL_TICK`.
//! Otherwise it *rests*: it pings on a [`PingSchedule`], and wakes for data or a missing reply.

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
    /// Counts data in either direction, but no pings.
    pub data: u64,
    /// Whether the kernel's retransmission timer has expired, and its data is unacknowledged.
    pub is_retransmitting: bool,
}

impl KeepAliveSample {
    /// Over TCP, the kernel of a frozen peer replies too, but its process sends nothing.
    pub fn replies_to(self, earlier: Self) -> bool {
        self.received != earlier.received && self.replies != earlier.replies
    }
}

/// When a resting connection pings: at multiples of `interval`, shifted by `phase`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PingSchedule {
    pub interval: Duration,
    pub phase: Duration,
}

#[derive(Debug, Clone, Copy)]
enum Rest {
    /// The last ping was answered.
    Until(Instant),
    Pinged {
        at: Instant,
        before: KeepAliveSample,
    },
}

#[derive(Debug)]
pub struct KeepAlive {
    outage_max: Duration,
    /// Deadlines are multiples of their interval from here, so that connections share wake-ups.
    origin: Instant,
    /// `None` while the connection is awake.
    rest: Option<Rest>,
    /// Whether `previous` is from before a rest. What has arrived since may be many seconds old.
    is_previous_stale: bool,
    /// Whether the last tick has found a reply.
    has_reply: bool,
    /// Until the first reply after a rest, the round trip. The peer had nothing to reply to.
    grace: Duration,
    since_data: Duration,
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
    pub fn new(outage_max: Duration, origin: Instant, now: Instant) -> Self {
        Self {
            outage_max,
            origin,
            rest: None,
            is_previous_stale: false,
            has_reply: false,
            grace: Duration::ZERO,
            since_data: Duration::ZERO,
            previous: KeepAliveSample::default(),
            last_tick: now,
            since_received: Duration::ZERO,
            since_reply: Duration::ZERO,
            since_acknowledgement: Duration::ZERO,
            since_ping: Duration::ZERO,
            since_recovery: Duration::ZERO,
        }
    }

    /// How long either direction has delivered nothing.
    pub fn idle_time(&self) -> Duration {
        self.since_received.saturating_sub(self.grace).max(self.overdue(self.since_reply))
    }

    /// Whether the peer may be unreachable. It is too early to avoid it.
    pub fn is_overdue(&self) -> bool {
        let round_trip = self.previous.round_trip.min(limits::REPLY_OVERDUE_ROUND_TRIP_MAX);
        self.idle_time() >= limits::REPLY_OVERDUE + round_trip
    }

    pub fn is_resting(&self) -> bool {
        self.rest.is_some()
    }

    pub fn has_reply(&self) -> bool {
        self.has_reply
    }

    /// When `handle_tick` is due. An earlier tick does no harm.
    pub fn poll_timeout(&self) -> Instant {
        let every = |interval| PingSchedule { interval, phase: Duration::ZERO };
        match self.rest {
            None => self.next_time(every(limits::TUNNEL_TICK), self.last_tick),
            Some(Rest::Pinged { .. }) => {
                self.next_time(every(limits::TUNNEL_KEEP_ALIVE), self.last_tick)
            }
            Some(Rest::Until(next_ping)) => next_ping,
        }
    }

    fn next_time(&self, schedule: PingSchedule, after: Instant) -> Instant {
        let elapsed = after.saturating_duration_since(self.origin) + schedule.phase;
        let passed = Duration::from_nanos_u128(elapsed.as_nanos() % schedule.interval.as_nanos());
        after + (schedule.interval - passed)
    }

    /// Ends a rest until the next reply. The connection has been idle for `idle_time`, as far as
    /// others to the same peer know.
    pub fn handle_wake(&mut self, idle_time: Duration, now: Instant) {
        if self.rest.take().is_some() {
            self.last_tick = now;
            self.is_previous_stale = true;
            self.grace = self.previous.round_trip;
            self.since_received = idle_time;
            self.since_reply = idle_time;
            self.since_acknowledgement = idle_time;
            self.since_ping = limits::TUNNEL_KEEP_ALIVE;
        }
    }

    /// Without a `schedule`, the connection must not rest.
    pub fn handle_tick(
        &mut self,
        sample: KeepAliveSample,
        schedule: Option<PingSchedule>,
        now: Instant,
    ) -> KeepAliveAction {
        if let Some((rest, schedule)) = self.rest.zip(schedule)
            && sample.data == self.previous.data
        {
            return self.handle_resting_tick(rest, sample, schedule, now);
        }
        self.handle_wake(Duration::ZERO, now);
        let action = self.handle_awake_tick(sample, now);
        if let Some(schedule) = schedule
            && self.has_reply
            && self.since_data >= limits::REST_DELAY
        {
            self.rest = Some(Rest::Until(self.next_time(schedule, now)));
            return KeepAliveAction::Wait;
        }
        action
    }

    fn handle_resting_tick(
        &mut self,
        rest: Rest,
        sample: KeepAliveSample,
        schedule: PingSchedule,
        now: Instant,
    ) -> KeepAliveAction {
        self.last_tick = now;
        self.previous = sample;
        self.has_reply = matches!(rest, Rest::Pinged { before, .. } if sample.replies_to(before));
        let next_ping = match rest {
            Rest::Until(next_ping) => next_ping,
            Rest::Pinged { at, .. } if self.has_reply => self.next_time(schedule, at),
            Rest::Pinged { at, .. } => {
                // The path may have failed right after the reply to the previous ping.
                let idle_time = now.saturating_duration_since(at) + limits::TUNNEL_KEEP_ALIVE;
                let overdue = limits::REPLY_OVERDUE + sample.round_trip;
                if idle_time < overdue {
                    return KeepAliveAction::Wait;
                }
                // Any more means that this process was suspended.
                self.handle_wake(idle_time.min(overdue + limits::TUNNEL_KEEP_ALIVE), now);
                self.is_previous_stale = false;
                self.since_ping = Duration::ZERO;
                return KeepAliveAction::Ping;
            }
        };
        if now < next_ping {
            self.rest = Some(Rest::Until(next_ping));
            return KeepAliveAction::Wait;
        }
        self.rest = Some(Rest::Pinged { at: now, before: sample });
        KeepAliveAction::Ping
    }

    /// The part of a wait for the peer that exceeds the time until a ping is answered.
    fn overdue(&self, waited: Duration) -> Duration {
        let reply_due = limits::REPLY_INTERVAL + limits::TUNNEL_TICK + 2 * self.previous.round_trip;
        waited.saturating_sub(reply_due)
    }

    fn handle_awake_tick(&mut self, sample: KeepAliveSample, now: Instant) -> KeepAliveAction {
        // A longer gap means that this process was suspended, which says nothing about the peer.
        let elapsed = now.saturating_duration_since(self.last_tick).min(2 * limits::TUNNEL_TICK);
        self.last_tick = now;
        let mut previous = std::mem::replace(&mut self.previous, sample);
        if std::mem::take(&mut self.is_previous_stale) {
            previous = KeepAliveSample { data: previous.data, ..sample };
        }
        let advance = |time: &mut Duration, restarts: bool| {
            *time = if restarts { Duration::ZERO } else { *time + elapsed };
        };
        advance(&mut self.since_received, sample.received != previous.received);
        advance(&mut self.since_reply, sample.replies != previous.replies);
        let is_acknowledged = sample.acknowledgements != previous.acknowledgements;
        advance(&mut self.since_acknowledgement, is_acknowledged);
        advance(&mut self.since_recovery, previous.is_retransmitting && !sample.is_retransmitting);
        advance(&mut self.since_data, sample.data != previous.data);
        self.since_ping += elapsed;
        self.has_reply = sample.replies_to(previous);
        if self.has_reply {
            self.grace = Duration::ZERO;
        }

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
        } else if self.since_reply >= limits::REPLY_INTERVAL
            || self.since_received >= limits::TUNNEL_KEEP_ALIVE - limits::TUNNEL_TICK
        {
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
pub(crate) mod tests;
