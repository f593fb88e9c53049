//! Selects a cluster by priority, health and reachability, with spillover and draining.

use std::net::SocketAddr;
use std::time::Instant;

use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::{Boundary, FromPolicy, ServiceEntry, Snapshot};

use super::affinity::AffinityKey;
use super::balancing::BalancingPolicy;
use super::priority::{is_same_region, priority_level, round_trip_price};
use super::trace::{DecisionTrace, Stage};
use super::{CallError, Excluded, SEE_EXPLAIN, boundary, is_exported_by};
use crate::health::{GatewayState, Health, HealthCounts, Outliers, PeerRef};

/// All load, in basis points: Envoy counts whole percents and loses the remainder.
const FULL_LOAD: u64 = 10_000;

/// The inputs for selecting a cluster, gateway or endpoint.
#[derive(Clone, Copy)]
pub(super) struct PickContext<'a, 'r> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) table: &'a LocalTable,
    pub(super) health: &'r Health,
    /// The local endpoints of `service`, the backend that the route chose.
    pub(super) endpoints: &'a [LocalEndpoint],
    pub(super) service: &'a ServiceEntry,
    pub(super) transport: Transport,
    /// Whether the call is an HTTP request rather than a connection.
    pub(super) is_request: bool,
    pub(super) port: u16,
    /// The cluster that the route's backend names, if any.
    pub(super) preferred: Option<&'a ClusterName>,
    /// The boundaries of the service that was dialled.
    pub(super) inherited: &'a [Boundary],
    /// The caller's affinity key, if any.
    pub(super) affinity: Option<AffinityKey>,
    pub(super) balancing: Option<BalancingPolicy<'a>>,
    pub(super) excluded: &'r [Excluded<'r>],
    pub(super) now: Instant,
}

/// Whether a usable gateway is connected or untried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GatewayAvailability {
    Up,
    /// Up, but it reaches no endpoint; used only if no other gateway does.
    WithoutEndpoint,
    /// Never connected; used only if no gateway is up.
    Untried,
}

/// A cluster that may serve the call. Lower ranks are preferred.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) cluster: &'a ClusterName,
    rank: Rank,
    counts: HealthCounts,
}

impl Candidate<'_> {
    /// The weight within its priority level.
    fn weight(&self) -> u64 {
        if self.rank.is_unknown { 1 } else { self.counts.usable.into() }
    }

    pub(super) fn has_usable_endpoint(&self) -> bool {
        !self.rank.is_unknown && self.counts.usable > 0
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_drained: bool,
    /// No health summary is available.
    is_unknown: bool,
    level: usize,
}

pub(super) fn choose<'a, T: DecisionTrace>(
    ctx: &PickContext<'a, '_>,
    draw: u64,
    trace: &mut T,
) -> Result<&'a ClusterName, CallError> {
    if let Some(preferred) = ctx.preferred {
        if ctx.can_serve(preferred) {
            trace.step(Stage::Cluster, format_args!("{preferred}, selected by the route"));
            return Ok(preferred);
        }
        let text = format_args!("{preferred} is selected by the route, but cannot serve");
        trace.step(Stage::Cluster, text);
    }
    if !T::ENABLED
        && ctx.local_takes_all()
        && !ctx.failback_diverts(&ctx.table.cluster, draw)
        && !ctx.spills_over(&ctx.table.cluster, draw)
    {
        return Ok(&ctx.table.cluster);
    }
    trace_order(ctx, trace);
    let mut candidates = Vec::with_capacity(ctx.service.clusters.len());
    for cluster in ctx.service.clusters.keys() {
        match ctx.candidate(cluster) {
            Ok(candidate) => candidates.push(candidate),
            Err(reason) => {
                trace.step(Stage::Cluster, format_args!("{cluster} is skipped: {reason}"));
            }
        }
    }
    candidates.sort_unstable_by_key(|candidate| candidate.rank);
    if T::ENABLED {
        trace_candidates(ctx, &candidates, trace);
    }
    let drained_from = candidates.partition_point(|candidate| !candidate.rank.is_drained);
    let (serving, drained) = candidates.split_at(drained_from);
    let overprovisioning = u64::from(ctx.service.failover.overprovisioning_percent);
    for group in [serving, drained] {
        let mode = ctx.pick_mode(group, draw);
        if let Some(mut chosen) = pick_with_spillover(group, overprovisioning, mode) {
            if ctx.spills_over(chosen, draw) {
                let others = ctx.spillover_alternatives(group, chosen, draw);
                chosen = pick_with_spillover(&others, overprovisioning, mode).unwrap_or(chosen);
            }
            if ctx.failback_diverts(chosen, draw) {
                let others = ctx.failback_alternatives(group, chosen, trace);
                let mode = ctx.pick_mode(&others, draw);
                chosen = pick_with_spillover(&others, overprovisioning, mode).unwrap_or(chosen);
            }
            trace.step(Stage::Cluster, format_args!("{chosen}"));
            return Ok(chosen);
        }
    }
    if let Some(candidate) = candidates.iter().find(|it| ctx.is_worth_a_try(it)) {
        let chosen = candidate.cluster;
        let text = format_args!("{chosen}, although no endpoint is known to be usable");
        trace.step(Stage::Cluster, text);
        return Ok(chosen);
    }
    Err(ctx.no_cluster_error())
}

/// The fraction of calls for which [`choose`] returns each cluster, once no cluster is ramping up.
pub(super) fn distribution<'a>(
    ctx: &PickContext<'a, '_>,
) -> Result<Vec<(&'a ClusterName, f64)>, CallError> {
    if let Some(preferred) = ctx.preferred.filter(|cluster| ctx.can_serve(cluster)) {
        return Ok(vec![(preferred, 1.0)]);
    }
    if ctx.local_takes_all() {
        return Ok(vec![(&ctx.table.cluster, 1.0)]);
    }
    let exporters = ctx.service.clusters.keys();
    let mut candidates: Vec<_> = exporters.filter_map(|it| ctx.candidate(it).ok()).collect();
    candidates.sort_by_key(|candidate| candidate.rank);
    let shares = ranked_shares(&candidates, ctx.service, |it| ctx.is_worth_a_try(it));
    let all = candidates.iter().map(|candidate| candidate.cluster).zip(shares);
    let used: Vec<_> = all.filter(|(_, share)| *share > 0.0).collect();
    if used.is_empty() { Err(ctx.no_cluster_error()) } else { Ok(used) }
}

/// How to choose between eligible clusters: at random or by affinity.
#[derive(Debug, Clone, Copy)]
enum Pick {
    Random(u64),
    /// `position` ranges from 0 to `FULL_LOAD`; the lowest go to the first priority level.
    Affinity {
        key: AffinityKey,
        position: u64,
    },
}

/// The priority levels in order, each with its load: its availability, capped by the load that is
/// left.
fn priority_loads<'c, 'a>(
    group: &'c [Candidate<'a>],
    overprovisioning: u64,
) -> impl Iterator<Item = (&'c [Candidate<'a>], u64)> + Clone {
    group.chunk_by(|left, right| left.rank == right.rank).scan(FULL_LOAD, move |rest, level| {
        let taken = availability(level, overprovisioning).min(*rest);
        *rest -= taken;
        Some((level, taken))
    })
}

/// Picks a priority level by load, then a cluster in it, weighted by usable endpoints.
fn pick_with_spillover<'a>(
    group: &[Candidate<'a>],
    overprovisioning: u64,
    pick: Pick,
) -> Option<&'a ClusterName> {
    let levels = priority_loads(group, overprovisioning);
    let available: u64 = levels.clone().map(|(_, taken)| taken).sum();
    let mut rest = match pick {
        Pick::Random(draw) => draw.checked_rem(available)?,
        Pick::Affinity { position, .. } if position < available => position,
        // The levels share the load that exceeds their combined availability.
        Pick::Affinity { key, .. } => key.draw(2).checked_rem(available)?,
    };
    for (level, taken) in levels {
        if rest < taken {
            return pick_in_level(level, pick);
        }
        rest -= taken;
    }
    None
}

fn pick_in_level<'a>(level: &[Candidate<'a>], pick: Pick) -> Option<&'a ClusterName> {
    let draw = match pick {
        Pick::Random(draw) => draw,
        Pick::Affinity { key, .. } => {
            let available = level.iter().filter(|candidate| candidate.weight() > 0);
            let rank = |candidate: &Candidate<'_>| {
                key.rank_weighted(candidate.cluster.as_str(), candidate.weight())
            };
            let highest = available.max_by(|one, other| rank(one).total_cmp(&rank(other)));
            return highest.map(|candidate| candidate.cluster);
        }
    };
    let total: u64 = level.iter().map(Candidate::weight).sum();
    let mut offset = super::mix(draw, 1).checked_rem(total)?;
    for candidate in level {
        if offset < candidate.weight() {
            return Some(candidate.cluster);
        }
        offset -= candidate.weight();
    }
    None
}

/// The share of all load that a level can take. A level of unknown health can take all of it.
fn availability(level: &[Candidate<'_>], overprovisioning: u64) -> u64 {
    if level.iter().any(|candidate| candidate.rank.is_unknown) {
        return FULL_LOAD;
    }
    let usable: u64 = level.iter().map(|candidate| u64::from(candidate.counts.usable)).sum();
    let total: u64 = level.iter().map(|candidate| u64::from(candidate.counts.total)).sum();
    let available = (usable * overprovisioning * (FULL_LOAD / 100)).checked_div(total).unwrap_or(0);
    available.min(FULL_LOAD)
}

impl<'a> PickContext<'a, '_> {
    pub(super) fn gateways(
        &self,
        cluster: &ClusterName,
    ) -> impl Iterator<Item = &'a GatewayAddress> + use<'a> {
        self.snapshot.clusters.get(cluster).into_iter().flat_map(|entry| &entry.gateways)
    }

    pub(super) fn gateway_state(
        &self,
        cluster: &ClusterName,
        gateway: &GatewayAddress,
    ) -> GatewayState {
        self.health.gateway_state(PeerRef { cluster, gateway: &gateway.id })
    }

    pub(super) fn gateway_availability(
        &self,
        cluster: &ClusterName,
        gateway: &GatewayAddress,
    ) -> Option<GatewayAvailability> {
        let excluded = Excluded::Gateway { cluster, gateway: &gateway.id };
        if self.excluded.contains(&excluded) {
            return None;
        }
        match self.gateway_state(cluster, gateway) {
            GatewayState::Up { .. } => {
                let peer = PeerRef { cluster, gateway: &gateway.id };
                let lacks = self.health.gateway_lacks(peer, &self.service.name, self.port);
                Some(if lacks {
                    GatewayAvailability::WithoutEndpoint
                } else {
                    GatewayAvailability::Up
                })
            }
            GatewayState::Unknown => Some(GatewayAvailability::Untried),
            GatewayState::Down | GatewayState::Draining => None,
        }
    }

    /// Chooses how to pick within a group. A caller with affinity gets a stable position in the
    /// load. If the local cluster ranks first, it keeps the callers whose preferred endpoint is
    /// usable. Only the others spill over, and each level gets the same share as with random picks.
    fn pick_mode(&self, group: &[Candidate<'_>], draw: u64) -> Pick {
        let Some(key) = self.affinity else { return Pick::Random(draw) };
        let own = group.first().filter(|first| *first.cluster == self.table.cluster);
        let served =
            own.map_or(0, |Candidate { counts: HealthCounts { usable, total }, .. }| {
                (FULL_LOAD * u64::from(*usable)).checked_div(u64::from(*total)).unwrap_or(0)
            });
        let is_kept = own.is_some() && (served >= FULL_LOAD || self.is_preferred_usable(key));
        let position = if is_kept { 0 } else { served + key.draw(1) % (FULL_LOAD - served) };
        Pick::Affinity { key, position }
    }

    /// Whether the endpoint that the key ranks highest among all endpoints is usable.
    fn is_preferred_usable(&self, key: AffinityKey) -> bool {
        let all = self.endpoints.iter().filter_map(|it| Some((self.endpoint_address(it)?, it)));
        let highest = all.max_by_key(|(at, it)| (key.rank_weighted_endpoint(*at, it.weight), *at));
        highest.is_some_and(|(address, endpoint)| {
            endpoint.health != EndpointHealth::Unhealthy
                && !self.is_tried(address)
                && self.outliers().ejected_until(address, self.now).is_none()
        })
    }

    /// The endpoint's address for the requested port.
    pub(super) fn endpoint_address(&self, endpoint: &LocalEndpoint) -> Option<SocketAddr> {
        endpoint.target(self.transport, self.port)
    }

    pub(super) fn outliers(&self) -> &Outliers {
        self.health.outliers(&self.service.name, self.transport)
    }

    pub(super) fn is_tried(&self, address: SocketAddr) -> bool {
        self.excluded.contains(&Excluded::Endpoint(address))
    }

    /// Whether an endpoint is usable if outlier ejection is ignored.
    fn may_be_tried(&self, endpoint: &LocalEndpoint) -> bool {
        endpoint.health != EndpointHealth::Unhealthy
            && self.endpoint_address(endpoint).is_some_and(|address| !self.is_tried(address))
    }

    /// Whether a cluster is not drained, and has a usable endpoint or unknown health.
    fn can_serve(&self, cluster: &ClusterName) -> bool {
        let known = self.service.clusters.get_key_value(cluster);
        let candidate = known.and_then(|(cluster, _)| self.candidate(cluster).ok());
        candidate
            .is_some_and(|it| !it.rank.is_drained && (it.rank.is_unknown || it.counts.usable > 0))
    }

    /// Whether a cluster without a usable endpoint is tried when no other cluster has one.
    fn is_worth_a_try(&self, candidate: &Candidate<'_>) -> bool {
        let PickContext { service, port, health, now, .. } = *self;
        candidate.counts.total > 0 && !health.is_dead(candidate.cluster, &service.name, port, now)
    }

    /// Fast path without allocation: the local cluster ranks first and can take all load.
    fn local_takes_all(&self) -> bool {
        let own = &self.table.cluster;
        let Ok(candidate) = self.candidate(own) else { return false };
        let overprovisioning = u64::from(self.service.failover.overprovisioning_percent);
        let is_first = !candidate.rank.is_drained && candidate.rank.level == 0;
        is_first && availability(&[candidate], overprovisioning) == FULL_LOAD
    }

    /// The cluster as a candidate, or the reason why it is skipped.
    fn candidate(&self, cluster: &'a ClusterName) -> Result<Candidate<'a>, &'static str> {
        if !is_exported_by(self.service, cluster, self.transport, self.port) {
            return Err("it does not export the port");
        }
        if !self.service.stateful.allows(&self.table.cluster, cluster) {
            return Err("it holds other data, and failover is disabled");
        }
        if self.crossed_boundary(cluster).is_some() {
            return Err("it is not allowed");
        }
        if self.excluded.contains(&Excluded::Cluster(cluster)) {
            return Err("it was already tried");
        }
        let entry = self.snapshot.clusters.get(cluster);
        let is_drained = entry.is_some_and(|entry| entry.drained);
        let level = priority_level(self.snapshot, self.service, &self.table.cluster, cluster);
        if *cluster == self.table.cluster {
            let endpoints = self.endpoints;
            let skip = |address| self.is_tried(address);
            let Self { health, service, transport, port, now, .. } = *self;
            let counts =
                health.count_endpoints(&service.name, endpoints, transport, port, skip, now);
            if counts.usable == 0 && !endpoints.iter().any(|endpoint| self.may_be_tried(endpoint)) {
                return Err("it has no usable endpoint");
            }
            let rank = Rank { is_drained, is_unknown: false, level };
            return Ok(Candidate { cluster, rank, counts });
        }
        if !self.gateways(cluster).any(|it| self.gateway_availability(cluster, it).is_some()) {
            return Err("none of its gateways can be reached");
        }
        let summary = self.health.peer_summary(cluster, &self.service.name, self.port, self.now);
        let rank = Rank { is_drained, is_unknown: summary.is_none(), level };
        let counts = summary.map(|(counts, _)| counts).unwrap_or_default();
        if !rank.is_unknown && counts.total == 0 {
            return Err("it has no endpoint");
        }
        Ok(Candidate { cluster, rank, counts })
    }

    pub(super) fn crossed_boundary(&self, cluster: &ClusterName) -> Option<&'a Boundary> {
        let all = self.service.failover.boundaries.iter().chain(self.inherited);
        boundary::crossed(self.snapshot, all, (&self.table.cluster, cluster))
    }

    fn no_cluster_error(&self) -> CallError {
        let service = &self.service.name;
        let port = self.port;
        if let Some(boundary) =
            self.service.clusters.keys().find_map(|it| self.crossed_boundary(it))
        {
            let text =
                format!("no cluster can serve `{service}` port {port} ({boundary}){SEE_EXPLAIN}");
            return CallError::new(Code::NoHealthyEndpoint, text);
        }
        if let Some(pinning) = &self.service.stateful.pinning {
            let only = pinning.cluster_for(&self.table.cluster);
            let text = format!(
                "cluster `{only}` cannot serve `{service}` port {port}, and its failover is \
                 disabled; see `rialto describe service`"
            );
            return CallError::new(Code::NoHealthyEndpoint, text);
        }
        let names: Vec<&str> = self.service.clusters.keys().map(ClusterName::as_str).collect();
        let text = format!(
            "no cluster can serve `{service}` port {port} (exported by {}){SEE_EXPLAIN}",
            names.join(", ")
        );
        CallError::new(Code::NoHealthyEndpoint, text)
    }
}

/// A cluster's entry in the failover order of a port.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RankedCluster<'a> {
    pub cluster: &'a ClusterName,
    pub is_drained: bool,
    /// Whether it is in the same region as the caller's cluster.
    pub is_same_region: bool,
    /// `None` if nothing is known of its endpoints.
    pub counts: Option<HealthCounts>,
    /// The fraction of calls that it gets, 0 to 1.
    pub share: f64,
}

/// The clusters that serve a port for callers in `own`, best first. Ranks as `choose` does, but
/// takes endpoint counts from `known`, because the control plane has agent reports instead of peer
/// health.
pub fn failover_order<'a>(
    snapshot: &Snapshot,
    service: &'a ServiceEntry,
    own: &ClusterName,
    (transport, port): (Transport, u16),
    known: impl Fn(&ClusterName) -> Option<HealthCounts>,
) -> Vec<RankedCluster<'a>> {
    let exporters =
        service.clusters.keys().filter(|it| is_exported_by(service, it, transport, port));
    let mut candidates: Vec<Candidate<'a>> = exporters
        .filter(|cluster| service.stateful.allows(own, cluster))
        .filter(|to| boundary::crossed(snapshot, &service.failover.boundaries, (own, to)).is_none())
        .map(|cluster| {
            let counts = known(cluster);
            let is_drained = snapshot.clusters.get(cluster).is_some_and(|entry| entry.drained);
            let level = priority_level(snapshot, service, own, cluster);
            let rank = Rank { is_drained, is_unknown: counts.is_none(), level };
            Candidate { cluster, rank, counts: counts.unwrap_or_default() }
        })
        .collect();
    candidates.sort_by_key(|candidate| candidate.rank);
    let shares = ranked_shares(&candidates, service, |candidate| candidate.counts.total > 0);
    let ranked = |(candidate, share): (&Candidate<'a>, f64)| RankedCluster {
        cluster: candidate.cluster,
        is_drained: candidate.rank.is_drained,
        is_same_region: is_same_region(snapshot, own, candidate.cluster),
        counts: (!candidate.rank.is_unknown).then_some(candidate.counts),
        share,
    };
    candidates.iter().zip(shares).map(ranked).collect()
}

/// The fraction of all calls that each candidate gets. They must be sorted by rank.
fn ranked_shares<'a>(
    candidates: &[Candidate<'a>],
    service: &ServiceEntry,
    is_last_resort: impl Fn(&Candidate<'a>) -> bool,
) -> Vec<f64> {
    let overprovisioning = u64::from(service.failover.overprovisioning_percent);
    let drained_from = candidates.partition_point(|candidate| !candidate.rank.is_drained);
    let (serving, drained) = candidates.split_at(drained_from);
    let mut shares = shares(serving, overprovisioning);
    if shares.iter().all(|share| *share == 0.0) {
        shares.extend(self::shares(drained, overprovisioning));
    }
    shares.resize(candidates.len(), 0.0);
    let last_resort = candidates.iter().position(is_last_resort);
    if let Some(at) = last_resort.filter(|_| shares.iter().all(|share| *share == 0.0)) {
        shares[at] = 1.0;
    }
    shares
}

/// The fraction of all calls that each cluster in a group gets.
fn shares(group: &[Candidate<'_>], overprovisioning: u64) -> Vec<f64> {
    let levels = priority_loads(group, overprovisioning);
    let available: u64 = levels.clone().map(|(_, taken)| taken).sum();
    let share = |(level, taken): (&[Candidate<'_>], u64)| -> Vec<f64> {
        let whole = available * level.iter().map(Candidate::weight).sum::<u64>();
        let part = |candidate: &Candidate<'_>| match whole {
            0 => 0.0,
            _ => (taken * candidate.weight()) as f64 / whole as f64,
        };
        level.iter().map(part).collect()
    };
    levels.flat_map(share).collect()
}

fn trace_order<T: DecisionTrace>(ctx: &PickContext<'_, '_>, trace: &mut T) {
    if !T::ENABLED {
        return;
    }
    if let Some(pinning) = &ctx.service.stateful.pinning {
        let only = pinning.cluster_for(&ctx.table.cluster);
        trace.step(Stage::Cluster, format_args!("only {only} may serve this cluster's callers"));
    } else if let Some(policy) = &ctx.service.failover.policy {
        trace.step(Stage::Cluster, format_args!("order by FailoverPolicy {policy}"));
    } else {
        trace.step(Stage::Cluster, format_args!("default order: local cluster, then others"));
    }
    let own = &ctx.service.failover.boundaries;
    for boundary in own.iter().chain(ctx.inherited.iter().filter(|it| !own.contains(it))) {
        trace.step(Stage::Cluster, format_args!("{boundary}"));
    }
    let others = ctx.service.clusters.keys().filter(|it| **it != ctx.table.cluster);
    for cluster in others.filter(|_| ctx.service.failover.cheapest) {
        let price = round_trip_price(ctx.snapshot, &ctx.table.cluster, cluster);
        let price = price.map_or("unknown".into(), |it| (it as f64 / 1e6).to_string());
        trace.step(Stage::Cluster, format_args!("price of a GiB to {cluster} and back: {price}"));
    }
}

fn trace_candidates<T: DecisionTrace>(
    ctx: &PickContext<'_, '_>,
    candidates: &[Candidate<'_>],
    trace: &mut T,
) {
    let service = &ctx.service.name;
    let traffic = ctx.snapshot.traffic.get(service);
    if let Some(FromPolicy { policy, value }) = traffic.and_then(|entry| entry.capacity.as_ref()) {
        let describe =
            |it: &Candidate<'_>| Some(format!("{} {}", it.cluster, value.get(it.cluster)?));
        let capacities: Vec<String> = candidates.iter().filter_map(describe).collect();
        let capacities = capacities.join(", ");
        let namespace = &service.namespace;
        let text = format_args!("capacity by TrafficPolicy {namespace}/{policy}: {capacities}");
        trace.step(Stage::Cluster, text);
    }
    let has_alternative = candidates.iter().any(|it| ctx.is_fully_available(it));
    for candidate in candidates {
        let Candidate { cluster, rank, counts: HealthCounts { usable, total } } = candidate;
        let drained = if rank.is_drained { ", drained" } else { "" };
        let summary = ctx.health.peer_summary(cluster, service, ctx.port, ctx.now);
        match summary {
            _ if **cluster == ctx.table.cluster => trace.step(
                Stage::Health,
                format_args!("{cluster} (local): {usable} of {total} endpoints usable{drained}"),
            ),
            Some((_, age)) => trace.step(
                Stage::Health,
                format_args!(
                    "{cluster}: {usable} of {total} endpoints usable, {} ms ago{drained}",
                    age.as_millis()
                ),
            ),
            None => trace.step(Stage::Health, format_args!("{cluster}: Unknown{drained}")),
        }
        ctx.trace_utilization(cluster, trace);
        let share = ctx.failback_percent(cluster);
        if share < 100 && *usable > 0 && has_alternative {
            let text =
                format_args!("{cluster} has just recovered and takes {share} % of its calls");
            trace.step(Stage::Health, text);
        }
    }
}

#[cfg(test)]
mod tests;
