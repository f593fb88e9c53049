//! Selects a local endpoint. Prefers healthy over unchecked endpoints, uses ejected ones last, and
//! never uses unhealthy ones.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::local::{EndpointHealth, LocalEndpoint};
use rialto_types::resource::policy::OutlierDetection;
use rialto_types::resource::service::Transport;

use super::affinity::AffinityKey;
use super::balancing::BalancingPolicy;
use super::cluster::PickContext;
use super::trace::{DecisionTrace, Stage};
use super::weighted::{self, Weighted};
use super::zone::ZoneRouting;
use super::{CallError, mix, pick_index};
use crate::health::Outliers;

/// The number of preference classes that `classify` returns; 0 is best.
const CLASSES: usize = 4;
/// The classes after this one are ejected.
const LAST_USABLE_CLASS: usize = 1;

pub(super) fn choose<T: DecisionTrace>(
    ctx: &PickContext<'_, '_>,
    draw: u64,
    trace: &mut T,
) -> Result<SocketAddr, CallError> {
    let ejections = Ejections::of(ctx);
    if T::ENABLED {
        trace_endpoints(&ejections, ctx, trace);
    }
    let classed = || {
        ctx.endpoints
            .iter()
            .filter_map(|endpoint| Some((classify(endpoint, &ejections, ctx)?, endpoint)))
    };
    let mut counts = [0_usize; CLASSES];
    let mut has_weights = false;
    for ((class, _), endpoint) in classed() {
        counts[class] += 1;
        has_weights |= endpoint.weight.is_some();
    }
    let Some(best) = counts.iter().position(|count| *count > 0) else {
        return Err(no_endpoint_error(ctx));
    };
    let count = counts[best];
    let eligible = || {
        classed().filter(|((class, _), _)| *class == best).map(|((_, address), it)| (address, it))
    };
    let chosen = if let Some(key) = ctx.affinity {
        let usable = classed().filter(|((class, _), _)| *class <= best.max(LAST_USABLE_CLASS));
        let pinned = usable.map(|((_, address), _)| address).find(|it| key.is_pinned_to(*it));
        pinned.or_else(|| pick_by_affinity(ctx, key, eligible())).expect("the class is not empty")
    } else {
        let balancer = ctx.endpoint_balancer();
        if let Some((balancer, how)) = balancer.and_then(|it| Some((it, it.describe()?))) {
            trace.step(Stage::Endpoint, format_args!("{how} ({})", balancer.policy_name()));
        }
        let zones = ZoneRouting::of(ctx);
        if has_weights || zones.is_some() || balancer.is_some_and(|it| it.uses_reports()) {
            pick_by_zone_and_weight(ctx, eligible(), zones, draw, trace)
        } else {
            pick_among_equals(ctx, count, |at| eligible().nth(at).expect("below the count").0, draw)
        }
    };
    trace.step(Stage::Endpoint, format_args!("{chosen}, 1 of {count} eligible"));
    Ok(chosen)
}

fn pick_among_equals(
    ctx: &PickContext<'_, '_>,
    count: usize,
    nth: impl Fn(usize) -> SocketAddr,
    draw: u64,
) -> SocketAddr {
    pick_with_slow_start(ctx, draw, |pass, draw| match ctx.endpoint_balancer() {
        Some(it) => it.pick(ctx.health.runtime(), ctx.port, count, (pass, draw), &nth, ctx.now),
        None => nth(pick_index(draw, count)),
    })
}

/// An endpoint in slow start adds less to its zone's share, because it may be the only one there.
#[inline(never)]
fn pick_by_zone_and_weight<'a>(
    ctx: &PickContext<'_, '_>,
    eligible: impl Iterator<Item = (SocketAddr, &'a LocalEndpoint)>,
    zones: Option<ZoneRouting<'_>>,
    draw: u64,
    trace: &mut impl DecisionTrace,
) -> SocketAddr {
    let (balancer, runtime) = (ctx.endpoint_balancer(), ctx.health.runtime());
    let mut all = Vec::with_capacity(ctx.endpoints.len());
    all.extend(eligible.map(|(target, it)| {
        let weight = it.weight.map_or(1.0, |weight| weight.get().into());
        Weighted { target, zone: it.zone.as_ref(), weight }
    }));
    match balancer {
        Some(it) if it.uses_reports() => it.apply_reports(runtime, &mut all, ctx.now),
        Some(it) => it.apply_rejections(runtime, &mut all, ctx.now),
        None => {}
    }
    let ramp = |it: &Weighted<'_, SocketAddr>| f64::from(ctx.slow_start_percent(it.target).max(1));
    if let Some(zones) = zones {
        all.iter_mut().for_each(|it| it.weight *= ramp(it));
        zones.narrow(&mut all, draw, (Stage::Endpoint, trace));
        all.iter_mut().for_each(|it| it.weight /= ramp(it));
    }
    if all.iter().all(|it| it.weight == all[0].weight) {
        return pick_among_equals(ctx, all.len(), |at| all[at].target, draw);
    }
    pick_with_slow_start(ctx, draw, |pass, draw| match balancer {
        Some(it) => it.pick_weighted(runtime, ctx.port, &all, (pass, draw), ctx.now),
        None => weighted::pick(&all, draw).target,
    })
}

/// The class and address of an endpoint; `None` if it is never used or was tried.
fn classify(
    endpoint: &LocalEndpoint,
    ejections: &Ejections<'_>,
    ctx: &PickContext<'_, '_>,
) -> Option<(usize, SocketAddr)> {
    let address = ctx.endpoint_address(endpoint).filter(|address| !ctx.is_tried(*address))?;
    let is_ejected = ejections.is_enforced(address);
    let class = match (endpoint.health, is_ejected) {
        (EndpointHealth::Unhealthy, _) => return None,
        (EndpointHealth::Healthy, false) => 0,
        (EndpointHealth::Unknown, false) => 1,
        (EndpointHealth::Healthy, true) => 2,
        (EndpointHealth::Unknown, true) => 3,
    };
    Some((class, address))
}

/// The eligible endpoint that the key ranks highest. Callers return gradually to an endpoint that
/// is ramping up.
fn pick_by_affinity<'a>(
    ctx: &PickContext<'_, '_>,
    key: AffinityKey,
    eligible: impl Iterator<Item = (SocketAddr, &'a LocalEndpoint)>,
) -> Option<SocketAddr> {
    let ranked = eligible.map(|(address, endpoint)| {
        let share = ctx.slow_start_percent(address);
        let takes_turn =
            share >= 100 || mix(key.rank_endpoint(address), 1) % 100 < u64::from(share);
        (takes_turn, key.rank_weighted_endpoint(address, endpoint.weight), address)
    });
    ranked.max().map(|(_, _, address)| address)
}

fn no_endpoint_error(ctx: &PickContext<'_, '_>) -> CallError {
    let service = &ctx.service.name;
    let port = ctx.port;
    let cluster = &ctx.table.cluster;
    let text = format!(
        "no endpoint of `{service}` port {port} in cluster `{cluster}` can serve; \
         see its health checks with `rialto describe service`"
    );
    CallError::new(Code::NoHealthyEndpoint, text)
}

/// Applies slow start: a new or recovered endpoint skips most of its picks. After four skips the
/// pick stands, because all endpoints may be ramping up.
fn pick_with_slow_start(
    ctx: &PickContext<'_, '_>,
    draw: u64,
    pick: impl Fn(u64, u64) -> SocketAddr,
) -> SocketAddr {
    let mut chosen = pick(0, draw);
    for pass in 0..4 {
        let share = ctx.slow_start_percent(chosen);
        if share >= 100 || mix(draw, 2 * pass + 1) % 100 < u64::from(share) {
            break;
        }
        chosen = pick(pass + 1, mix(draw, 2 * pass + 2));
    }
    chosen
}

impl<'a> PickContext<'a, '_> {
    /// Load statistics cover connections, not datagrams.
    fn endpoint_balancer(&self) -> Option<BalancingPolicy<'a>> {
        self.balancing.filter(|_| self.transport == Transport::Tcp)
    }

    /// The percentage of its picks that an endpoint accepts.
    fn slow_start_percent(&self, address: SocketAddr) -> u32 {
        let share = self.outliers().share_percent(address, self.now);
        let ramp = self.balancing.map_or(Duration::ZERO, |balancer| balancer.config().slow_start);
        if ramp.is_zero() {
            return share;
        }
        share.min(self.health.slow_start_percent(&self.service.name, address, ramp, self.now))
    }
}

/// The ejections that are enforced for a set of endpoints: the oldest, up to the maximum ejection
/// percentage.
struct Ejections<'a> {
    outliers: &'a Outliers,
    now: Instant,
    /// An ejection is enforced if its sequence number is below this.
    sequence_cutoff: u64,
}

impl<'a> Ejections<'a> {
    fn of(ctx: &PickContext<'_, 'a>) -> Self {
        let outliers = ctx.health.outliers(&ctx.service.name, ctx.transport);
        let now = ctx.now;
        if outliers.is_empty() {
            return Self { outliers, now, sequence_cutoff: u64::MAX };
        }
        let eligible = ctx.endpoints.iter().filter(|e| e.health != EndpointHealth::Unhealthy);
        let eligible = eligible.filter_map(|endpoint| ctx.endpoint_address(endpoint));
        let total = eligible.clone().count();
        let ejected =
            || eligible.clone().filter_map(|address| outliers.ejection_sequence(address, now));
        let policy = ctx.snapshot.traffic.get(&ctx.service.name);
        let balancer = policy.and_then(|policy| policy.ejection.as_ref());
        let percent =
            balancer.map_or(OutlierDetection::DEFAULT, |balancer| balancer.value).max_percent;
        let allowed = total * usize::try_from(percent).unwrap_or(100) / 100;
        if ejected().count() <= allowed {
            return Self { outliers, now, sequence_cutoff: u64::MAX };
        }
        // Finds the `allowed` smallest sequence numbers without allocating: this is rare, and the
        // set is small.
        let rank = |sequence: u64| ejected().filter(|other| *other < sequence).count();
        let before = ejected().find(|sequence| rank(*sequence) == allowed).unwrap_or(0);
        Self { outliers, now, sequence_cutoff: before }
    }

    fn is_enforced(&self, address: SocketAddr) -> bool {
        let sequence = self.outliers.ejection_sequence(address, self.now);
        sequence.is_some_and(|sequence| sequence < self.sequence_cutoff)
    }
}

fn trace_endpoints<T: DecisionTrace>(
    ejections: &Ejections<'_>,
    ctx: &PickContext<'_, '_>,
    trace: &mut T,
) {
    for endpoint in ctx.endpoints {
        let Some(address) = ctx.endpoint_address(endpoint) else { continue };
        let health = match endpoint.health {
            EndpointHealth::Healthy => "healthy",
            EndpointHealth::Unhealthy => "unhealthy, skipped",
            EndpointHealth::Unknown => "not checked",
        };
        let until = ctx.outliers().ejected_until(address, ctx.now);
        let ejected = match until.map(|until| until.duration_since(ctx.now).as_millis()) {
            None => String::new(),
            Some(ms) if ejections.is_enforced(address) => format!(", ejected for {ms} ms"),
            Some(ms) => format!(", ejected for {ms} ms, but over the ejection limit"),
        };
        let new = match ctx.slow_start_percent(address) {
            share @ 1..100 => format!(", in slow start at {share} % of its calls"),
            _ => String::new(),
        };
        let load = ctx.balancing.map(|it| it.describe_load(ctx.health.runtime(), address, ctx.now));
        let busy = load.unwrap_or_default();
        let tried = if ctx.is_tried(address) { ", already tried" } else { "" };
        let zone = endpoint.zone.as_ref().map(|it| format!(", zone {it}")).unwrap_or_default();
        let weight = endpoint.weight.map(|it| format!(", weight {it}")).unwrap_or_default();
        let text = format_args!("{address}: {health}{zone}{weight}{ejected}{new}{busy}{tried}");
        trace.step(Stage::Endpoint, text);
    }
}
