//! One gateway's view of endpoint and peer health: outlier detection, peer liveness, and the
//! results of the agent's health checks.
//!
//! ```text
//!   outcomes of requests ──┐                     ┌──> choose (shares, ejections, peers)
//!   peer liveness ─────────┼─> observe ─> Health ┼──> summaries for the peers
//!   peers' summaries ──────┘                     └──> notices (logs, counters)
//! ```
//!
//! Nothing is healthy or connected by default. A peer that has never connected is `Unknown`. A
//! gateway's report holds while it responds, and expires [`limits::SUMMARY_AGE_MAX`] after that.
//!
//! **Outlier detection** is on by default. An endpoint is ejected after the number of consecutive
//! 5xx responses or connection failures that [`OutlierDetection`] sets. The ejection time doubles
//! with each ejection, and traffic ramps up afterwards. A TrafficPolicy can override this.
//!
//! **Panic mode**: clusters are weighted by their true number of usable endpoints. Within a
//! cluster, ejections are enforced for at most `max_percent` of the endpoints (oldest
//! first), so that a shared failure does not pile the load on a few. An endpoint that fails its
//! active health check is never used.

pub mod check;
mod dead_ports;
mod endpoints;
mod gateways;
mod outlier;
mod outliers;
mod peer;
mod report;
mod responsiveness;
mod sample;
mod shared_addresses;
mod slow_start;
mod utilization;
mod zones;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::report::{DeadPort, HealthSummary};
use rialto_types::resource::policy::OutlierDetection;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::Snapshot;

use crate::limits;
use crate::outcome::{self, Cause};
use crate::runtime::Runtime;

pub use check::ActiveHealthCheck;
pub use dead_ports::dead_ports;
pub use outliers::{EndpointRef, Outliers};
pub use peer::GatewayState;
pub use report::{HealthDelta, HealthReport};
pub use shared_addresses::shared_addresses;
pub use zones::GatewayZones;

use outliers::{FailureEffect, OutliersByService};
use peer::{Freshness, PeerCluster};
use responsiveness::Responsiveness;
use sample::OutlierSampler;
use slow_start::SlowStartTracker;

/// One gateway's view of endpoints and peers.
#[derive(Debug, Clone, Default)]
pub struct Health {
    pub zones: GatewayZones,
    pub(crate) utilizations: utilization::Utilizations,
    outliers: OutliersByService,
    peers: BTreeMap<ClusterName, PeerCluster>,
    slow_start: SlowStartTracker,
    responsiveness: Responsiveness,
    /// When any cluster last recovered. `None`, the common case, skips all lookups.
    recovered_at: Option<Instant>,
    /// The endpoints of services with an outlier detection policy.
    samplers: BTreeMap<ServiceName, BTreeMap<(Transport, SocketAddr), OutlierSampler>>,
    /// The calls in flight and latencies, shared by all workers.
    runtime: Runtime,
    notices: VecDeque<HealthNotice>,
    /// A lower bound for the next time at which `handle_timeout` has work.
    next_timeout: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub enum HealthEvent<'a> {
    /// How a request or connection to a local endpoint ended.
    Endpoint { endpoint: EndpointRef<'a>, outcome: EndpointOutcome },
    /// How an attempt at a request ended at a local endpoint. Only what the endpoint caused counts.
    Call { endpoint: EndpointRef<'a>, outcome: outcome::Outcome },
    /// A local endpoint started a response after `took`; `now` is when it started.
    Responded { address: SocketAddr, took: Duration },
    /// A latency sample of a local endpoint, for latency-based outlier detection.
    Latency { endpoint: EndpointRef<'a>, took: Duration },
    /// Another worker of this gateway has ejected an endpoint for `duration`.
    EjectedElsewhere { endpoint: EndpointRef<'a>, duration: Duration },
    /// The first connection to a peer gateway is established, or a new one after it started
    /// draining.
    PeerConnected { peer: PeerRef<'a>, path: PathStats },
    /// The most responsive connection to a peer gateway has delivered nothing for `idle_time`. The
    /// tunnel measures that, without the time for which this process was paused.
    PeerChecked { peer: PeerRef<'a>, path: PathStats, idle_time: Duration },
    /// The last connection to a peer gateway closed. The tunnel keeps redialling; the gateway gets
    /// no calls until `PeerConnected`.
    PeerLost { peer: PeerRef<'a> },
    /// A peer gateway accepts no new streams.
    PeerDraining { peer: PeerRef<'a> },
    /// A peer gateway's latest report. Repeating it costs nothing.
    PeerReport { peer: PeerRef<'a>, report: &'a Arc<HealthReport> },
    /// A cluster's health at this moment, for predictions. Omitted services keep their summary.
    Summaries { cluster: &'a ClusterName, summaries: &'a [HealthSummary] },
    /// The same for all of a cluster's ports whose endpoints all fail their health checks.
    DeadPorts { cluster: &'a ClusterName, ports: &'a [DeadPort] },
}

/// A gateway of another cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerRef<'a> {
    pub cluster: &'a ClusterName,
    pub gateway: &'a InstanceId,
}

/// The transport's measurements of the path to a peer gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathStats {
    pub rtt: Duration,
    /// The probe timeout (RFC 9002, section 6.2.1), or its equivalent on another transport.
    pub pto: Duration,
}

/// How a request or connection to an endpoint ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndpointOutcome {
    Success,
    /// A 5xx response.
    ServerError,
    /// Refused, unreachable or not accepted in time.
    ConnectFailure,
    /// The connection broke before the response was complete.
    Reset,
}

impl EndpointOutcome {
    /// Converts a call's outcome; `None` if it alone says nothing about the endpoint.
    pub fn from_call(call: outcome::Outcome) -> Option<Self> {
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

/// A health change to log and count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealthNotice {
    EndpointEjected {
        service: ServiceName,
        transport: Transport,
        address: SocketAddr,
        duration: Duration,
    },
    EndpointReturned {
        transport: Transport,
        address: SocketAddr,
    },
    PeerUp {
        cluster: ClusterName,
        gateway: InstanceId,
    },
    PeerDown {
        cluster: ClusterName,
        gateway: InstanceId,
    },
    PeerDraining {
        cluster: ClusterName,
        gateway: InstanceId,
    },
}

/// How many endpoints of a service port can serve.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HealthCounts {
    /// Neither unhealthy nor ejected.
    pub usable: u32,
    pub total: u32,
}

impl Health {
    pub fn observe(&mut self, event: HealthEvent<'_>, now: Instant) {
        match event {
            HealthEvent::Endpoint { endpoint, outcome } => {
                self.observe_endpoint(endpoint, outcome, now);
            }
            HealthEvent::Call { endpoint, outcome } => self.observe_call(endpoint, outcome, now),
            HealthEvent::Responded { address, took } => {
                self.responsiveness.record_response(address, took, now)
            }
            HealthEvent::Latency { endpoint, took } => {
                self.sample_or_eject(endpoint, now, |sampled| sampled.record_latency(took));
            }
            HealthEvent::EjectedElsewhere { endpoint, duration } => {
                let endpoints = self.outliers.of_mut(endpoint);
                if let Some(next) = endpoints.apply_ejection(endpoint.address, duration, now) {
                    self.wake_at(next);
                }
            }
            HealthEvent::PeerConnected { peer, path } => {
                let was_draining = self.gateway_mut(peer).set_draining(false);
                self.observe_seen(peer, path, now);
                if was_draining {
                    self.merge_reports(peer.cluster, None, now);
                }
            }
            HealthEvent::PeerChecked { peer, path, idle_time } => {
                // Between these two, a lost gateway stays lost and a responsive one stays up.
                if idle_time < limits::PEER_SILENCE_MIN / 2 {
                    self.observe_seen(peer, path, now);
                } else if idle_time >= path.silence_max() && self.gateway_mut(peer).responds() {
                    self.observe_lost(peer, now);
                }
            }
            HealthEvent::PeerLost { peer } => self.observe_lost(peer, now),
            HealthEvent::PeerDraining { peer } => {
                if self.gateway_mut(peer).set_draining(true) {
                    self.merge_reports(peer.cluster, None, now);
                    let cluster = peer.cluster.clone();
                    let gateway = peer.gateway.clone();
                    self.notify(HealthNotice::PeerDraining { cluster, gateway });
                }
            }
            HealthEvent::DeadPorts { cluster, ports } => {
                self.peer_mut(cluster).set_dead_ports(ports, Freshness::AsOf(now));
            }
            HealthEvent::PeerReport { peer, report } => {
                if self.gateway_mut(peer).set_report(report) {
                    self.merge_reports(peer.cluster, Some(peer.gateway), now);
                }
            }
            HealthEvent::Summaries { cluster, summaries } => {
                self.utilizations.handle_summaries(cluster, summaries, now);
                if self.peer_mut(cluster).update_summaries(summaries, Freshness::AsOf(now), now) {
                    self.recovered_at = Some(now);
                }
                self.wake_at(now + limits::SUMMARY_AGE_MAX);
            }
        }
    }

    /// Whether a peer cluster reported that all endpoints of this port fail their health checks.
    pub(crate) fn is_dead(
        &self,
        cluster: &ClusterName,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> bool {
        self.peers.get(cluster).is_some_and(|peer| peer.is_dead(service, port, now))
    }

    /// Adopts the counters for a new snapshot.
    pub fn handle_runtime(&mut self, runtime: Runtime) {
        self.runtime = runtime;
    }

    pub fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    /// Applies outlier detection policies to the local endpoints.
    pub fn handle_policies(&mut self, snapshot: &Snapshot, table: &LocalTable) {
        let mut before = std::mem::take(&mut self.samplers);
        for (service, entry) in &snapshot.traffic {
            let Some(ejection) = &entry.ejection else { continue };
            let endpoints = table.services.get(service).into_iter().flat_map(|list| &**list);
            let mut before = before.remove(service).unwrap_or_default();
            let samplers = self.samplers.entry(service.clone()).or_default();
            for target in endpoints.flat_map(LocalEndpoint::targets) {
                let existing =
                    before.remove(&target).filter(|existing| existing.rules == ejection.value);
                samplers
                    .entry(target)
                    .or_insert(existing.unwrap_or(OutlierSampler::new(ejection.value)));
            }
        }
    }

    /// Records new endpoints and recovered services from a change of the local table.
    pub fn handle_table(
        &mut self,
        snapshot: &Snapshot,
        (before, after): (&LocalTable, &LocalTable),
        now: Instant,
    ) {
        // The first table starts no ramp, although all its endpoints are new.
        if before.is_from_agent() && self.slow_start.update(snapshot, (before, after), now) {
            self.recovered_at = Some(now);
        }
    }

    /// When `handle_timeout` should be called next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.next_timeout
    }

    /// Ends ejections, and expires old summaries.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.next_timeout.is_none_or(|next| now < next) {
            return;
        }
        let mut notices = Vec::new();
        self.outliers.handle_timeout(now, |transport, address| {
            notices.push(HealthNotice::EndpointReturned { transport, address });
        });
        self.peers.values_mut().for_each(|peer| peer.expire_summaries(now));
        for notice in notices {
            self.notify(notice);
        }
        let outliers = self.outliers.deadlines();
        self.next_timeout =
            outliers.chain(self.peers.values().filter_map(PeerCluster::next_deadline)).min();
    }

    /// The next health change to log.
    pub fn poll_notice(&mut self) -> Option<HealthNotice> {
        self.notices.pop_front()
    }

    /// A peer gateway's state as this gateway sees it.
    pub fn gateway_state(&self, peer: PeerRef<'_>) -> GatewayState {
        let known = self.peers.get(peer.cluster).and_then(|p| p.gateways.get(peer.gateway));
        known.map_or(GatewayState::Unknown, peer::PeerGatewayHealth::state)
    }

    /// Whether a peer gateway has reported that it reaches no endpoint of this port.
    pub(crate) fn gateway_lacks(
        &self,
        peer: PeerRef<'_>,
        service: &ServiceName,
        port: u16,
    ) -> bool {
        let known = self.peers.get(peer.cluster).and_then(|it| it.gateways.get(peer.gateway));
        known.is_some_and(|gateway| gateway.lacks(service, port))
    }

    /// A peer cluster's summary of a service port and its age; `None` if unknown.
    pub fn peer_summary(
        &self,
        cluster: &ClusterName,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> Option<(HealthCounts, Duration)> {
        self.peers.get(cluster)?.summary(service, port, now)
    }

    /// The time since a peer cluster recovered for this port, if it recovered recently.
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

    /// The time since the local cluster recovered for this service.
    pub(crate) fn since_local_recovery(
        &self,
        service: &ServiceName,
        now: Instant,
    ) -> Option<Duration> {
        self.recovered_at?;
        self.slow_start.since_recovery(service, now)
    }

    /// The percentage of its calls that a local endpoint gets during slow start.
    pub(crate) fn slow_start_percent(
        &self,
        service: &ServiceName,
        address: SocketAddr,
        ramp: Duration,
        now: Instant,
    ) -> u32 {
        let since = self.slow_start.endpoint_age(service, address, now);
        since.map_or(100, |since| ramp_percent(since, ramp))
    }

    /// A service's local endpoints that failed recently.
    pub fn outliers(&self, service: &ServiceName, transport: Transport) -> &Outliers {
        self.outliers.of(service, transport)
    }

    /// The health summaries to send to peers, one per exported service port. If a port number is
    /// used for both TCP and UDP, the TCP summary covers both.
    pub fn local_summaries(
        &self,
        snapshot: &Snapshot,
        table: &LocalTable,
        now: Instant,
    ) -> Vec<HealthSummary> {
        let mut summaries = Vec::new();
        // Before the agent's first table, services would appear to have no endpoints.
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
                let HealthCounts { usable, total } =
                    self.count_endpoints(service, endpoints, transport, port, |_| false, now);
                summaries.push(HealthSummary {
                    service: service.clone(),
                    port,
                    healthy: usable,
                    total,
                    utilization_percent: self.utilizations.percent(service, &table.cluster),
                });
            }
        }
        summaries
    }

    /// Counts the local endpoints of a port, except those for which `skip` is true.
    pub(crate) fn count_endpoints(
        &self,
        service: &ServiceName,
        endpoints: &[LocalEndpoint],
        transport: Transport,
        port: u16,
        skip: impl Fn(SocketAddr) -> bool,
        now: Instant,
    ) -> HealthCounts {
        let outliers = self.outliers(service, transport);
        let mut counts = HealthCounts::default();
        for endpoint in endpoints {
            let Some(address) = endpoint.target(transport, port) else { continue };
            if skip(address) {
                continue;
            }
            counts.total += 1;
            let is_eligible = endpoint.health != EndpointHealth::Unhealthy;
            let is_ejected = outliers.ejected_until(address, now).is_some();
            counts.usable += u32::from(is_eligible && !is_ejected);
        }
        counts
    }

    fn observe_call(&mut self, endpoint: EndpointRef<'_>, outcome: outcome::Outcome, now: Instant) {
        let counted = if let outcome::Outcome::Failed(Cause::NoResponse { waited }) = outcome {
            let is_frozen = self.responsiveness.is_frozen(endpoint.address, waited, now);
            is_frozen.then_some(EndpointOutcome::Reset)
        } else {
            EndpointOutcome::from_call(outcome)
        };
        if let Some(counted) = counted {
            self.observe_endpoint(endpoint, counted, now);
        }
    }

    fn observe_endpoint(
        &mut self,
        endpoint: EndpointRef<'_>,
        outcome: EndpointOutcome,
        now: Instant,
    ) {
        let rules = self.sampler(endpoint).map_or(OutlierDetection::DEFAULT, |it| it.rules);
        if let Some(failed) = self.outliers.observe(endpoint, outcome, &rules, now) {
            self.handle_failure(endpoint, &failed);
        }
        self.sample_or_eject(endpoint, now, |sampled| sampled.record_outcome(outcome));
    }

    fn sample_or_eject(
        &mut self,
        endpoint: EndpointRef<'_>,
        now: Instant,
        is_bad: impl FnOnce(&mut OutlierSampler) -> bool,
    ) {
        let EndpointRef { service, transport, address } = endpoint;
        // Calls sent before the ejection carry no new information.
        let is_ejected = self.outliers(service, transport).ejected_until(address, now).is_some();
        let Some(sampled) = self.sampler(endpoint) else { return };
        let rules = sampled.rules;
        if !is_ejected
            && is_bad(sampled)
            && let Some(failed) = self.outliers.of_mut(endpoint).eject(address, &rules, now)
        {
            self.handle_failure(endpoint, &failed);
        }
    }

    fn handle_failure(&mut self, endpoint: EndpointRef<'_>, failed: &FailureEffect) {
        self.wake_at(failed.deadline);
        let Some(duration) = failed.ejected_for else { return };
        if let Some(sampled) = self.sampler(endpoint) {
            *sampled = OutlierSampler::new(sampled.rules);
        }
        let EndpointRef { service, transport, address } = endpoint;
        let service = service.clone();
        self.notify(HealthNotice::EndpointEjected { service, transport, address, duration });
    }

    fn sampler(&mut self, endpoint: EndpointRef<'_>) -> Option<&mut OutlierSampler> {
        self.samplers.get_mut(endpoint.service)?.get_mut(&(endpoint.transport, endpoint.address))
    }

    fn wake_at(&mut self, at: Instant) {
        self.next_timeout = Some(self.next_timeout.map_or(at, |next| next.min(at)));
    }

    fn notify(&mut self, notice: HealthNotice) {
        if self.notices.len() >= limits::HEALTH_NOTICES_MAX {
            self.notices.pop_front();
        }
        self.notices.push_back(notice);
    }
}

/// The traffic percentage at time `since` into a ramp: linear from 10 to 100.
pub(crate) fn ramp_percent(since: Duration, ramp: Duration) -> u32 {
    let part = (90 * since.min(ramp).as_millis()).checked_div(ramp.as_millis()).unwrap_or(90);
    u32::try_from(10 + part).unwrap_or(100)
}

#[cfg(test)]
mod tests;
