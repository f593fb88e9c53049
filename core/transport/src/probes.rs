//! Which of the connections to one peer gateway ping it while they carry no data.
//!
//! Connections that take the same path fail together, so one of them pings for all: the *prober*.
//! The others rest. When any connection to the peer misses a reply, all of them wake and find out
//! for themselves. The cost of liveness then depends on the number of peers, and not on the number
//! of workers or connections.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::limits;

/// The connections `C` to one peer gateway, from all workers, and the paths `P` that they take.
#[derive(Debug)]
pub struct ProbeGroup<C, P> {
    paths: BTreeMap<P, ProbedPath<C>>,
    overdue: BTreeSet<C>,
    with_flows: BTreeSet<C>,
    last_flow: Option<Instant>,
}

#[derive(Debug)]
struct ProbedPath<C> {
    prober: C,
    /// When the path last delivered a reply, and its round trip at that time.
    last_reply: Option<(Instant, Duration)>,
}

/// What a connection without data does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeDuty {
    /// It stays awake, because the peer may be unreachable.
    Alert,
    /// It pings at this interval, for all connections of its path.
    Probe(Duration),
    /// It only keeps its own NAT mapping.
    Follow,
}

/// What a connection has found at a tick.
#[derive(Debug, Clone, Copy, Default)]
pub struct ProbeResult {
    /// Whether a flow was open at any time since the last tick.
    pub has_flows: bool,
    /// The round trip, if a reply has arrived since the last tick.
    pub reply: Option<Duration>,
    /// The idle time, if a reply is overdue.
    pub overdue: Option<Duration>,
}

impl<C, P> Default for ProbeGroup<C, P> {
    fn default() -> Self {
        Self {
            paths: BTreeMap::new(),
            overdue: BTreeSet::new(),
            with_flows: BTreeSet::new(),
            last_flow: None,
        }
    }
}

/// Why resting connections must wake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupEvent {
    /// A connection has been idle for this long, and so have all others until they get a reply.
    Overdue(Duration),
    /// The probers must ping more often.
    InUse,
}

impl<C: Ord + Copy, P: Ord + Clone> ProbeGroup<C, P> {
    /// The first connection that asks becomes the prober of its path, until a lower one asks.
    pub fn assign_duty(&mut self, connection: C, path: &P, now: Instant) -> ProbeDuty {
        if let Some(known) = self.paths.get_mut(path) {
            known.prober = known.prober.min(connection);
        } else {
            self.paths.insert(path.clone(), ProbedPath { prober: connection, last_reply: None });
        }
        if self.is_alert() {
            ProbeDuty::Alert
        } else if self.paths[path].prober != connection {
            ProbeDuty::Follow
        } else if self.is_in_use(now) {
            ProbeDuty::Probe(limits::TUNNEL_KEEP_ALIVE)
        } else {
            ProbeDuty::Probe(limits::UNUSED_PEER_PING_INTERVAL)
        }
    }

    pub fn handle_result(
        &mut self,
        connection: C,
        path: &P,
        result: ProbeResult,
        now: Instant,
    ) -> Option<GroupEvent> {
        let was_in_use = self.is_in_use(now);
        let was_alert = self.is_alert();
        if let Some((round_trip, path)) = result.reply.zip(self.paths.get_mut(path)) {
            path.last_reply = Some((now, round_trip));
        }
        let had_flows = set_member(&mut self.with_flows, connection, result.has_flows);
        if had_flows || result.has_flows {
            self.last_flow = Some(now);
        }
        // Waking all connections would only add to the load of a peer that is slow. If no call
        // depends on it, that can wait until the connection is unresponsive.
        let is_urgent =
            |idle_time: &Duration| self.is_in_use(now) || *idle_time >= limits::PEER_SILENCE_MIN;
        let overdue = result.overdue.filter(is_urgent);
        set_member(&mut self.overdue, connection, overdue.is_some());
        match overdue {
            Some(idle_time) if !was_alert => {
                Some(GroupEvent::Overdue(idle_time.min(limits::INHERITED_IDLE_TIME_MAX)))
            }
            Some(_) | None => (result.has_flows && !was_in_use).then_some(GroupEvent::InUse),
        }
    }

    /// Returns whether it was a prober, so that another connection must take its place.
    pub fn remove(&mut self, connection: C) -> bool {
        self.overdue.remove(&connection);
        self.with_flows.remove(&connection);
        self.paths.extract_if(.., |_, path| path.prober == connection).count() > 0
    }

    /// Whether any connection is overdue.
    pub fn is_alert(&self) -> bool {
        !self.overdue.is_empty()
    }

    pub fn has_path(&self, path: &P) -> bool {
        self.paths.contains_key(path)
    }

    pub fn probers(&self) -> impl Iterator<Item = C> {
        self.paths.values().map(|path| path.prober)
    }

    /// Whether the path has replied so recently that no failure could have been noticed yet.
    pub fn is_confirmed(&self, path: &P, now: Instant) -> bool {
        self.last_reply(path).is_some_and(|(at, _)| now < at + limits::PEER_SILENCE_MIN)
    }

    /// The path's latest round trip. A resting connection has only an old one of its own.
    pub fn round_trip(&self, path: &P) -> Option<Duration> {
        self.last_reply(path).map(|(_, round_trip)| round_trip)
    }

    fn last_reply(&self, path: &P) -> Option<(Instant, Duration)> {
        self.paths.get(path)?.last_reply
    }

    fn is_in_use(&self, now: Instant) -> bool {
        !self.with_flows.is_empty()
            || self.last_flow.is_some_and(|at| now < at + limits::PEER_IN_USE_TIME)
    }
}

/// Returns whether it was a member before.
fn set_member<C: Ord>(set: &mut BTreeSet<C>, connection: C, is_member: bool) -> bool {
    if is_member { !set.insert(connection) } else { set.remove(&connection) }
}

#[cfg(test)]
mod tests;
