//! What one gateway itself sees of endpoints and peers, and what its agent's checks say.
//!
//! ```text
//!   outcomes of requests ──┐                     ┌──> choose (shares, ejections, peers)
//!   peers heard, lost ─────┼─> observe ─> Health ┼──> summaries for the peers
//!   peers' summaries ──────┘                     └──> notices (logs, counters)
//! ```
//!
//! Nothing is healthy or connected by default: a peer that was never heard is `Unknown`, and what a
//! peer said is forgotten after [`limits::SUMMARY_AGE_MAX`].
//!
//! **Ejection** is on by default: an endpoint that fails so many times in a row as [`Ejection`]
//! says, by status or by connection, is left for a time that doubles with each ejection, and comes
//! back by a ramp. A TrafficPolicy may say otherwise for its service. **Panic rule**: clusters are
//! weighed by their honest number of usable endpoints, but inside a cluster ejections count for at
//! most [`Ejection::max_percent`] of the endpoints (the oldest first) and never for the last one,
//! so that one fault which all share does not pile the load on a few. What an active check calls
//! unhealthy is never used.

pub mod check;
mod outlier;
mod outliers;
mod peer;
mod responsiveness;
mod sample;
mod slow_start;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::limits;
use crate::outcome::{self, Cause};
use crate::runtime::Runtime;
use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::policy::OutlierDetection;
use rialto_types::report::{DeadPort, HealthSummary};
use rialto_types::service::Transport;
use rialto_types::snapshot::Snapshot;

pub use check::ActiveHealthCheck;
pub use outliers::Outliers;
pub use peer::GatewayState;

use outliers::FailureEffect;
use peer::PeerCluster;
use responsiveness::Responsiveness;
use sample::OutlierSampler;
use slow_start::SlowStartTracker;

/// One gateway's view of endpoints and peers.
#[derive(Debug, Clone, Default)]
pub struct Health {
    tcp: Outliers,
    udp: Outliers,
    peers: BTreeMap<ClusterName, PeerCluster>,
    slow_start: SlowStartTracker,
    responsiveness: Responsiveness,
    /// When a cluster last came back that could not serve something: the common answer of none
    /// spares all look-ups.
    recovered_at: Option<Instant>,
    /// Of the endpoints of services whose policies say when to eject. One of several such services
    /// is judged as the first of them says.
    samplers: BTreeMap<(Transport, SocketAddr), OutlierSampler>,
    /// The calls in flight and latencies that all workers count together.
    runtime: Runtime,
    notices: VecDeque<HealthNotice>,
    /// No later than the first moment at which `handle_timeout` has something to do.
    next: Option<Instant>,
}

/// Something that the gateway saw.
#[derive(Debug, Clone, Copy)]
pub enum HealthEvent<'a> {
    /// How a request or connection to a local endpoint ended.
    Endpoint { transport: Transport, address: SocketAddr, outcome: EndpointOutcome },
    /// How an attempt at a request ended at a local endpoint. Only what the endpoint caused counts.
    Call { address: SocketAddr, outcome: outcome::Outcome },
    /// A local endpoint began a response after so long; `now` is when it did.
    Responded { address: SocketAddr, took: Duration },
    /// How long a local endpoint let a request wait for its answer.
    Latency { address: SocketAddr, took: Duration },
    /// Another worker of this gateway has ejected an endpoint for so long.
    EjectedElsewhere { transport: Transport, address: SocketAddr, duration: Duration },
    /// The first connection to a peer gateway stands, or a new one after it had announced its end.
    PeerConnected { peer: PeerRef<'a>, path: PathStats },
    /// Any packet of a peer gateway; `now` may be a little ago, when it came.
    PeerSeen { peer: PeerRef<'a>, path: PathStats },
    /// The last connection to a peer gateway is gone. The tunnel keeps dialling: nothing is offered
    /// to the gateway until `PeerConnected`.
    PeerLost { peer: PeerRef<'a> },
    /// A peer gateway takes no new streams.
    PeerDraining { peer: PeerRef<'a> },
    /// What a peer gateway says of its cluster's endpoints; services that it does not name stay.
    Summaries { cluster: &'a ClusterName, summaries: &'a [HealthSummary] },
    /// All ports of a cluster that it says are not worth a try.
    DeadPorts { cluster: &'a ClusterName, ports: &'a [DeadPort] },
}

/// A gateway of another cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerRef<'a> {
    pub cluster: &'a ClusterName,
    pub gateway: &'a InstanceId,
}

/// What the carrier measured of the way to a peer gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathStats {
    pub rtt: Duration,
    /// The probe timeout (RFC 9002, section 6.2.1), or what comes near it on another carrier.
    pub pto: Duration,
}

/// How a request or connection to an endpoint ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndpointOutcome {
    Success,
    /// An answer of status 5xx.
    ServerError,
    /// Refused, unreachable or not accepted in time.
    ConnectFailure,
    /// Broken off before the answer was whole.
    Reset,
}

impl EndpointOutcome {
    /// What a call's outcome shows of its endpoint without further evidence.
    pub fn of(call: outcome::Outcome) -> Option<Self> {
        match call {
            outcome::Outcome::Served => Some(Self::Success),
            outcome::Outcome::Failed(Cause::ErrorResponse) => Some(Self::ServerError),
            outcome::Outcome::Failed(Cause::ConnectFailure) => Some(Self::ConnectFailure),
            outcome::Outcome::Failed(Cause::BrokenResponse) => Some(Self::Reset),
            outcome::Outcome::Failed(Cause::NoResponse { .. } | Cause::Gateway)
            | outcome::Outcome::Refused(_) => None,
        }
    }
}

/// A change that people want to read of; for logs and counters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealthNotice {
    EndpointEjected { transport: Transport, address: SocketAddr, duration: Duration },
    EndpointReturned { transport: Transport, address: SocketAddr },
    PeerUp { cluster: ClusterName, gateway: InstanceId },
    PeerDown { cluster: ClusterName, gateway: InstanceId },
    PeerDraining { cluster: ClusterName, gateway: InstanceId },
}

/// How many endpoints of a service port can serve.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HealthCounts {
    /// Neither unhealthy nor ejected.
    pub usable: u32,
    pub total: u32,
}

impl Health {
    /// Takes in what was seen.
    pub fn observe(&mut self, event: HealthEvent<'_>, now: Instant) {
        match event {
            HealthEvent::Endpoint { transport, address, outcome } => {
                self.observe_endpoint(transport, address, outcome, now);
            }
            HealthEvent::Call { address, outcome } => self.observe_call(address, outcome, now),
            HealthEvent::Responded { address, took } => {
                self.responsiveness.responded(address, took, now)
            }
            HealthEvent::Latency { address, took } => {
                self.sample(Transport::Tcp, address, now, |sampled| sampled.is_slow(took));
            }
            HealthEvent::EjectedElsewhere { transport, address, duration } => {
                let endpoints = self.endpoints_mut(transport);
                if let Some(next) = endpoints.apply_ejection(address, duration, now) {
                    self.wake_at(next);
                }
            }
            HealthEvent::PeerConnected { peer, path } => {
                self.gateway_mut(peer).set_draining(false);
                self.observe_seen(peer, path, now);
            }
            HealthEvent::PeerSeen { peer, path } => self.observe_seen(peer, path, now),
            HealthEvent::PeerLost { peer } => {
                let changed = self.gateway_mut(peer).mark_lost();
                self.peer_mut(peer.cluster).note_lost(now);
                if changed {
                    let (cluster, gateway) = (peer.cluster.clone(), peer.gateway.clone());
                    self.notify(HealthNotice::PeerDown { cluster, gateway });
                }
            }
            HealthEvent::PeerDraining { peer } => {
                if self.gateway_mut(peer).set_draining(true) {
                    let (cluster, gateway) = (peer.cluster.clone(), peer.gateway.clone());
                    self.notify(HealthNotice::PeerDraining { cluster, gateway });
                }
            }
            HealthEvent::DeadPorts { cluster, ports } => {
                self.peer_mut(cluster).set_dead_ports(ports, now);
            }
            HealthEvent::Summaries { cluster, summaries } => {
                if self.peer_mut(cluster).update_summaries(summaries, now) {
                    self.recovered_at = Some(now);
                }
                self.wake_at(now + limits::SUMMARY_AGE_MAX);
            }
        }
    }

    /// Whether a peer cluster said that no endpoint of it is worth a try.
    pub(crate) fn is_dead(
        &self,
        cluster: &ClusterName,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> bool {
        self.peers.get(cluster).is_some_and(|peer| peer.is_dead(service, port, now))
    }

    /// Forgets peers that the snapshot does not name.
    pub fn handle_snapshot(&mut self, snapshot: &Snapshot) {
        self.peers.retain(|cluster, peer| match snapshot.clusters.get(cluster) {
            Some(entry) => {
                peer.gateways.retain(|id, _| entry.gateways.iter().any(|g| g.id == *id));
                true
            }
            None => false,
        });
    }

    /// Takes the counters that belong to a new snapshot.
    pub fn handle_runtime(&mut self, runtime: Runtime) {
        self.runtime = runtime;
    }

    pub(crate) fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    /// Takes in what policies say of the own cluster's endpoints.
    pub fn handle_policies(&mut self, snapshot: &Snapshot, table: &LocalTable) {
        let mut before = std::mem::take(&mut self.samplers);
        for (service, entry) in &snapshot.traffic {
            let Some(ejection) = &entry.ejection else { continue };
            let endpoints = table.services.get(service).into_iter().flat_map(|list| &**list);
            for target in endpoints.flat_map(LocalEndpoint::targets) {
                let existing =
                    before.remove(&target).filter(|existing| existing.rules == ejection.says);
                self.samplers
                    .entry(target)
                    .or_insert(existing.unwrap_or(OutlierSampler::new(ejection.says)));
            }
        }
    }

    /// Takes in how the own cluster's endpoints differ from those before.
    pub fn handle_table(
        &mut self,
        snapshot: &Snapshot,
        (before, after): (&LocalTable, &LocalTable),
        now: Instant,
    ) {
        // At the start all are new, and none of them is.
        if before.is_from_agent() && self.slow_start.update(snapshot, (before, after), now) {
            self.recovered_at = Some(now);
        }
    }

    /// This process did not run for `stood`: that is not its peers' silence. To be called before
    /// time passes again.
    pub fn handle_pause(&mut self, paused: Duration, now: Instant) {
        let gateways = self.peers.values_mut().flat_map(|peer| peer.gateways.values_mut());
        gateways.for_each(|gateway| gateway.discount_pause(paused, now));
    }

    /// When `handle_timeout` wants to be called.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.next
    }

    /// Lets time pass: ends ejections, notes silence, forgets what is too old.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.next.is_none_or(|next| now < next) {
            return;
        }
        let mut notices = Vec::new();
        for transport in [Transport::Tcp, Transport::Udp] {
            self.endpoints_mut(transport).handle_timeout(now, |address| {
                notices.push(HealthNotice::EndpointReturned { transport, address });
            });
        }
        for (cluster, peer) in &mut self.peers {
            for gateway in peer.expire_gateways(now) {
                notices.push(HealthNotice::PeerDown { cluster: cluster.clone(), gateway });
            }
            peer.expire_summaries(now);
        }
        for notice in notices {
            self.notify(notice);
        }
        let outliers = [&self.tcp, &self.udp].into_iter().filter_map(Outliers::next_deadline);
        self.next =
            outliers.chain(self.peers.values().filter_map(PeerCluster::next_deadline)).min();
    }

    /// The next change that people want to read of.
    pub fn poll_notice(&mut self) -> Option<HealthNotice> {
        self.notices.pop_front()
    }

    /// A peer gateway's state as this gateway sees it.
    pub fn gateway(&self, peer: PeerRef<'_>, now: Instant) -> GatewayState {
        let known = self.peers.get(peer.cluster).and_then(|p| p.gateways.get(peer.gateway));
        known.map_or(GatewayState::Unknown, |gateway| gateway.state(now))
    }

    /// What a peer cluster said of a service port, with the age of that; `None` is Unknown.
    pub fn summary(
        &self,
        cluster: &ClusterName,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> Option<(HealthCounts, Duration)> {
        self.peers.get(cluster)?.summary(service, port, now)
    }

    /// How long ago a peer cluster came back that could not serve a port, if it is one of those.
    pub(crate) fn since_recovery(
        &self,
        cluster: &ClusterName,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> Option<Duration> {
        self.recovered_at.filter(|at| now.saturating_duration_since(*at) < limits::RAMP_MAX)?;
        self.peers.get(cluster)?.since_recovery(service, port, now)
    }

    /// The same of the own cluster.
    pub(crate) fn since_local_recovery(
        &self,
        service: &ServiceName,
        now: Instant,
    ) -> Option<Duration> {
        self.recovered_at?;
        self.slow_start.service(service, now)
    }

    /// The share of its calls that an endpoint of the own cluster gets while it is new, in percent.
    pub(crate) fn slow_start_percent(
        &self,
        service: &ServiceName,
        address: SocketAddr,
        ramp: Duration,
        now: Instant,
    ) -> u32 {
        let since = self.slow_start.endpoint(service, address, now);
        since.map_or(100, |since| ramp_percent(since, ramp))
    }

    /// The own cluster's endpoints that failed lately.
    pub fn endpoints(&self, transport: Transport) -> &Outliers {
        match transport {
            Transport::Tcp => &self.tcp,
            Transport::Udp => &self.udp,
        }
    }

    /// What peers are told of this cluster: every service port that it exports. Where one number is
    /// a port of both transports, that of TCP stands for both.
    pub fn summaries(
        &self,
        snapshot: &Snapshot,
        table: &LocalTable,
        now: Instant,
    ) -> Vec<HealthSummary> {
        let mut summaries = Vec::new();
        // Before the agent's first word, services would seem to have no endpoints.
        if !table.is_from_agent() {
            return summaries;
        }
        for (service, entry) in &snapshot.services {
            let tcp = entry.clusters.get(&table.cluster).into_iter().flatten().copied();
            let is_udp_only = |port: &u16| !entry.ports.iter().any(|it| it.port.get() == *port);
            let udp = entry.udp_ports.iter().filter(|it| it.clusters.contains(&table.cluster));
            let udp = udp.map(|it| it.port.get()).filter(is_udp_only);
            let tcp = tcp.map(|port| (Transport::Tcp, port));
            for (transport, port) in tcp.chain(udp.map(|port| (Transport::Udp, port))) {
                let endpoints = table.services.get(service).map_or(&[][..], |list| &**list);
                let counts = self.counts(endpoints, transport, port, |_| false, now);
                summaries.push(HealthSummary {
                    service: service.clone(),
                    port,
                    healthy: counts.usable,
                    total: counts.total,
                });
            }
        }
        summaries
    }

    /// How many of the own cluster's endpoints can serve a port, leaving out those to skip.
    pub(crate) fn counts(
        &self,
        endpoints: &[LocalEndpoint],
        transport: Transport,
        port: u16,
        skip: impl Fn(SocketAddr) -> bool,
        now: Instant,
    ) -> HealthCounts {
        let mut counts = HealthCounts::default();
        for endpoint in endpoints {
            let Some(address) = endpoint.target(transport, port) else { continue };
            if skip(address) {
                continue;
            }
            counts.total += 1;
            let is_eligible = endpoint.health != EndpointHealth::Unhealthy;
            let is_ejected = self.endpoints(transport).ejected_until(address, now).is_some();
            counts.usable += u32::from(is_eligible && !is_ejected);
        }
        counts
    }

    fn observe_call(&mut self, address: SocketAddr, outcome: outcome::Outcome, now: Instant) {
        let counted = if let outcome::Outcome::Failed(Cause::NoResponse { waited }) = outcome {
            self.responsiveness.is_frozen(address, waited, now).then_some(EndpointOutcome::Reset)
        } else {
            EndpointOutcome::of(outcome)
        };
        if let Some(counted) = counted {
            self.observe_endpoint(Transport::Tcp, address, counted, now);
        }
    }

    fn observe_endpoint(
        &mut self,
        transport: Transport,
        address: SocketAddr,
        outcome: EndpointOutcome,
        now: Instant,
    ) {
        let sampler = self.samplers.get(&(transport, address));
        let rules = sampler.map_or(OutlierDetection::DEFAULT, |sampler| sampler.rules);
        if let Some(failed) = self.endpoints_mut(transport).observe(address, outcome, &rules, now) {
            self.handle_failure(transport, address, &failed);
        }
        self.sample(transport, address, now, |sampled| sampled.fails_often(outcome));
    }

    fn sample(
        &mut self,
        transport: Transport,
        address: SocketAddr,
        now: Instant,
        is_bad: impl FnOnce(&mut OutlierSampler) -> bool,
    ) {
        // What was sent before the ejection says nothing new.
        let is_ejected = self.endpoints(transport).ejected_until(address, now).is_some();
        let Some(sampled) = self.samplers.get_mut(&(transport, address)) else { return };
        let rules = sampled.rules;
        if !is_ejected
            && is_bad(sampled)
            && let Some(failed) = self.endpoints_mut(transport).eject(address, &rules, now)
        {
            self.handle_failure(transport, address, &failed);
        }
    }

    fn handle_failure(
        &mut self,
        transport: Transport,
        address: SocketAddr,
        failed: &FailureEffect,
    ) {
        if let Some(sampled) = self.samplers.get_mut(&(transport, address))
            && failed.ejected_for.is_some()
        {
            *sampled = OutlierSampler::new(sampled.rules);
        }
        self.wake_at(failed.next);
        if let Some(duration) = failed.ejected_for {
            self.notify(HealthNotice::EndpointEjected { transport, address, duration });
        }
    }

    fn endpoints_mut(&mut self, transport: Transport) -> &mut Outliers {
        match transport {
            Transport::Tcp => &mut self.tcp,
            Transport::Udp => &mut self.udp,
        }
    }

    fn observe_seen(&mut self, peer: PeerRef<'_>, path: PathStats, now: Instant) {
        let gateway = self.gateway_mut(peer);
        let changed = gateway.mark_seen(path, now);
        let next = gateway.next_deadline();
        if let Some(next) = next {
            self.wake_at(next);
        }
        if changed {
            if self.peer_mut(peer.cluster).note_up(now) {
                self.recovered_at = Some(now);
            }
            let (cluster, gateway) = (peer.cluster.clone(), peer.gateway.clone());
            self.notify(HealthNotice::PeerUp { cluster, gateway });
        }
    }

    fn peer_mut(&mut self, cluster: &ClusterName) -> &mut PeerCluster {
        if !self.peers.contains_key(cluster) {
            self.peers.insert(cluster.clone(), PeerCluster::default());
        }
        self.peers.get_mut(cluster).expect("inserted above")
    }

    fn gateway_mut(&mut self, peer: PeerRef<'_>) -> &mut peer::PeerGatewayHealth {
        let gateways = &mut self.peer_mut(peer.cluster).gateways;
        if !gateways.contains_key(peer.gateway) {
            gateways.insert(peer.gateway.clone(), peer::PeerGatewayHealth::default());
        }
        gateways.get_mut(peer.gateway).expect("inserted above")
    }

    fn wake_at(&mut self, at: Instant) {
        self.next = Some(self.next.map_or(at, |next| next.min(at)));
    }

    fn notify(&mut self, notice: HealthNotice) {
        if self.notices.len() >= limits::HEALTH_NOTICES_MAX {
            self.notices.pop_front();
        }
        self.notices.push_back(notice);
    }
}

/// What is given to somebody who has served for `since` only, from 10 to 100 over the ramp.
pub(crate) fn ramp_percent(since: Duration, ramp: Duration) -> u32 {
    let (since_ms, ramp_ms) = (since.as_millis(), ramp.as_millis());
    let part = (90 * since_ms.min(ramp_ms)).checked_div(ramp_ms).unwrap_or(90);
    u32::try_from(10 + part).unwrap_or(100)
}

/// Exported ports of the own cluster whose endpoints all fail their checks: none is worth a try.
pub fn dead_ports(snapshot: &Snapshot, table: &LocalTable) -> Vec<DeadPort> {
    let mut dead = Vec::new();
    for (service, endpoints) in &table.services {
        if endpoints.is_empty() || endpoints.iter().any(|it| it.health != EndpointHealth::Unhealthy)
        {
            continue;
        }
        let entry = snapshot.services.get(service);
        let ports = entry.and_then(|entry| entry.clusters.get(&table.cluster));
        let dead_port = |port: &u16| DeadPort { service: service.clone(), port: *port };
        dead.extend(ports.into_iter().flatten().map(dead_port));
    }
    dead
}

#[cfg(test)]
mod tests;
