//! The connections of all workers to one peer gateway, which share the work of watching it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rialto_routing::choose::PeerId;
use rialto_transport::keep_alive::PingSchedule;
use rialto_transport::limits::RESTING_FLOWS_PING_INTERVAL;
use rialto_transport::probes::{GroupEvent, ProbeDuty, ProbeGroup, ProbeResult};
use tokio::sync::{Notify, watch};

use super::Liveness;
use crate::{ConnectionId, TransportKind};

/// What connections must have in common for one of them to speak for the others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProbePath {
    /// During a reload, a gateway is two processes.
    pub(crate) process: Option<u64>,
    pub(crate) transport: TransportKind,
    pub(crate) relay: Option<PeerId>,
    /// Firewalls treat the two directions differently.
    pub(crate) is_dialled: bool,
}

/// The lowest connection of a path probes, so that the probes of all peers wake only one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberId {
    pub(crate) worker: usize,
    pub(crate) connection: ConnectionId,
}

#[derive(Debug)]
pub(crate) struct PeerProbes {
    members: Mutex<Members>,
    /// The number of this gateway's peers that have an overdue connection.
    alerts: watch::Sender<usize>,
}

#[derive(Debug, Default)]
struct Members {
    group: ProbeGroup<MemberId, ProbePath>,
    connections: BTreeMap<MemberId, Arc<Liveness>>,
}

/// A connection's place among the [`PeerProbes`].
#[derive(Debug)]
pub(crate) struct Membership {
    pub(crate) probes: Arc<PeerProbes>,
    pub(crate) id: MemberId,
    pub(crate) path: ProbePath,
    /// When it pings while it is no prober. `None` if the peer expects it never to rest.
    pub(crate) resting: Option<PingSchedule>,
    /// Notified when the connection ends a rest.
    pub(crate) woke: Arc<Notify>,
}

/// Ends a membership when it is dropped.
#[derive(Debug)]
pub(crate) struct MembershipGuard(Arc<PeerProbes>, MemberId);

impl PeerProbes {
    pub(crate) fn new(alerts: watch::Sender<usize>) -> Self {
        Self { members: Mutex::default(), alerts }
    }

    /// Makes every resting connection ping.
    pub(crate) fn wake_all(&self) {
        self.members.lock().wake_all(Duration::ZERO);
    }

    fn update(&self, change: impl FnOnce(&mut Members)) {
        let mut members = self.members.lock();
        let was_alert = members.group.is_alert();
        change(&mut members);
        match (was_alert, members.group.is_alert()) {
            (false, true) => self.alerts.send_modify(|count| *count += 1),
            (true, false) => self.alerts.send_modify(|count| *count -= 1),
            (false, false) | (true, true) => {}
        }
    }
}

impl Members {
    fn wake_all(&self, idle_time: Duration) {
        self.connections.values().for_each(|it| it.wake(idle_time));
    }
}

impl Membership {
    pub(crate) fn begin(self, liveness: &Arc<Liveness>) -> MembershipGuard {
        let guard = MembershipGuard(Arc::clone(&self.probes), self.id);
        self.woke.notify_one();
        let mut members = guard.0.members.lock();
        // A new path often means that the peer has restarted, or that the others have failed.
        if !members.group.has_path(&self.path) {
            members.wake_all(Duration::ZERO);
        }
        members.connections.insert(self.id, Arc::clone(liveness));
        drop(members);
        liveness.membership.get_or_init(|| self);
        guard
    }

    /// When to ping while resting, or `None` if the connection must stay awake.
    pub(super) fn schedule(&self, has_flows: bool, now: Instant) -> Option<PingSchedule> {
        let mut members = self.probes.members.lock();
        members.connections.get(&self.id)?;
        match members.group.assign_duty(self.id, &self.path, now) {
            ProbeDuty::Alert => None,
            ProbeDuty::Probe(interval) => {
                self.resting.and(Some(PingSchedule { interval, phase: Duration::ZERO }))
            }
            ProbeDuty::Follow if has_flows && self.path.is_dialled => self.resting.map(|it| {
                PingSchedule { interval: it.interval.min(RESTING_FLOWS_PING_INTERVAL), ..it }
            }),
            ProbeDuty::Follow => self.resting,
        }
    }

    pub(super) fn report(&self, result: ProbeResult, now: Instant) {
        self.probes.update(|members| {
            if !members.connections.contains_key(&self.id) {
                return;
            }
            match members.group.handle_result(self.id, &self.path, result, now) {
                None => {}
                Some(GroupEvent::Overdue(idle_time)) => {
                    members.wake_all(idle_time);
                    members.connections.values().for_each(|it| it.alerted.notify_one());
                }
                Some(GroupEvent::InUse) => {
                    let probers =
                        members.group.probers().filter_map(|it| members.connections.get(&it));
                    probers.for_each(|prober| prober.wake(Duration::ZERO));
                }
            }
        });
    }

    pub(super) fn is_confirmed(&self) -> bool {
        let now = tokio::time::Instant::now().into_std();
        self.probes.members.lock().group.is_confirmed(&self.path, now)
    }

    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.probes.members.lock().group.round_trip(&self.path)
    }
}

impl Drop for MembershipGuard {
    fn drop(&mut self) {
        let Self(probes, connection) = self;
        probes.update(|members| {
            members.connections.remove(connection);
            if members.group.remove(*connection) {
                members.wake_all(Duration::ZERO);
            }
        });
    }
}
