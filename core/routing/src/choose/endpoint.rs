//! Selects a local endpoint. Prefers healthy over unchecked endpoints, uses ejected ones last, and
//! never uses unhealthy ones.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::local::{EndpointHealth, LocalEndpoint};
use rialto_types::resource::policy::OutlierDetection;
use rialto_types::resource::service::Transport;

use super::affinity::AffinityKey;
use super::cluster::PickContext;
use super::trace::{DecisionTrace, Stage};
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
    let classed =
        || ctx.endpoints.iter().filter_map(|endpoint| classify(endpoint, &ejections, ctx));
    let mut counts = [0_usize; CLASSES];
    for (class, _) in classed() {
        counts[class] += 1;
    }
    let Some(best) = counts.iter().position(|count| *count > 0) else {
        return Err(no_endpoint_error(ctx));
    };
    let count = counts[best];
    let eligible = || classed().filter(|(class, _)| *class == best).map(|(_, address)| address);
    let chosen = match ctx.affinity {
        Some(key) => {
            let usable = classed().filter(|(class, _)| *class <= best.max(LAST_USABLE_CLASS));
            let pinned = usable.map(|(_, address)| address).find(|it| key.is_pinned_to(*it));
            let picked = pinned.or_else(|| pick_by_affinity(ctx, key, eligible()));
            picked.expect("the class is not empty")
        }
        None => {
            let nth = |at| eligible().nth(at).expect("below the count");
            // Load statistics cover connections, not datagrams.
            let balancer = ctx.balancing.filter(|_| ctx.transport == Transport::Tcp);
            if let Some((balancer, how)) =
                balancer.and_then(|balancer| Some((balancer, balancer.describe()?)))
            {
                trace.step(Stage::Endpoint, format_args!("{how} ({})", balancer.policy_name()));
            }
            let runtime = ctx.health.runtime();
            pick_with_slow_start(ctx, draw, |pass, draw| match balancer {
                Some(balancer) => {
                    balancer.pick(runtime, ctx.port, count, (pass, draw), nth, ctx.now)
                }
                None => nth(pick_index(draw, count)),
            })
        }
    };
    trace.step(Stage::Endpoint, format_args!("{chosen}, 1 of {count} eligible"));
    Ok(chosen)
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
fn pick_by_affinity(
    ctx: &PickContext<'_, '_>,
    key: AffinityKey,
    eligible: impl Iterator<Item = SocketAddr>,
) -> Option<SocketAddr> {
    eligible.max_by_key(|address| {
        let rank = key.rank_endpoint(*address);
        let share = ctx.slow_start_percent(*address);
        let takes_turn = share >= 100 || mix(rank, 1) % 100 < u64::from(share);
        (takes_turn, rank, *address)
    })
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

impl PickContext<'_, '_> {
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
        let load = ctx.balancing.map(|it| it.describe_load(ctx.health.runtime(), address));
        let busy = load.unwrap_or_default();
        let tried = if ctx.is_tried(address) { ", already tried" } else { "" };
        let text = format_args!("{address}: {health}{ejected}{new}{busy}{tried}");
        trace.step(Stage::Endpoint, text);
    }
}
