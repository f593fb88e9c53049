//! A local endpoint: healthy before unknown, ejected ones last, unhealthy ones never.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::local::{Endpoint, EndpointHealth};
use rialto_types::policy::Ejection;
use rialto_types::service::Transport;

use super::affinity::Key;
use super::cluster::Field;
use super::trace::{Stage, Trace};
use super::{Refusal, mix, place};
use crate::health::Outliers;

/// How many classes `class` tells apart, the best first.
const CLASSES: usize = 4;
/// The classes after this one are ejected.
const LAST_USABLE_CLASS: usize = 1;

pub(super) fn choose<T: Trace>(
    field: &Field<'_, '_>,
    draw: u64,
    trace: &mut T,
) -> Result<SocketAddr, Refusal> {
    let ejections = Ejections::of(field);
    if T::IS_ON {
        trace_endpoints(&ejections, field, trace);
    }
    let classed =
        || field.endpoints.iter().filter_map(|endpoint| class(endpoint, &ejections, field));
    let mut counts = [0_usize; CLASSES];
    for (class, _) in classed() {
        counts[class] += 1;
    }
    let Some(best) = counts.iter().position(|count| *count > 0) else {
        return Err(refuse(field));
    };
    let count = counts[best];
    let fit = || classed().filter(|(class, _)| *class == best).map(|(_, address)| address);
    let chosen = match field.affinity {
        Some(key) => {
            let usable = classed().filter(|(class, _)| *class <= best.max(LAST_USABLE_CLASS));
            let pinned = usable.map(|(_, address)| address).find(|it| key.is_pinned_to(*it));
            pinned.or_else(|| kept(field, key, fit())).expect("the class is not empty")
        }
        None => {
            let nth = |at| fit().nth(at).expect("below the count");
            // What is known of connections says nothing of datagrams.
            let rules = field.balancing.filter(|_| field.transport == Transport::Tcp);
            if let Some((rules, how)) = rules.and_then(|rules| Some((rules, rules.how()?))) {
                trace.step(Stage::Endpoint, format_args!("{how} ({})", rules.source()));
            }
            ramped(field, draw, |pass, draw| match rules {
                Some(rules) => rules.pick(field, count, (pass, draw), nth),
                None => nth(place(draw, count)),
            })
        }
    };
    trace.step(Stage::Endpoint, format_args!("{chosen}, 1 of {count} that fit"));
    Ok(chosen)
}

/// The class and address of an endpoint; `None` if it is never used or was tried.
fn class(
    endpoint: &Endpoint,
    ejections: &Ejections<'_>,
    field: &Field<'_, '_>,
) -> Option<(usize, SocketAddr)> {
    let address = field.target(endpoint).filter(|address| !field.is_tried(*address))?;
    let is_out = ejections.holds(address);
    let class = match (endpoint.health, is_out) {
        (EndpointHealth::Unhealthy, _) => return None,
        (EndpointHealth::Healthy, false) => 0,
        (EndpointHealth::Unknown, false) => 1,
        (EndpointHealth::Healthy, true) => 2,
        (EndpointHealth::Unknown, true) => 3,
    };
    Some((class, address))
}

/// Whether the endpoint that a caller ranks highest of all, fit or not, can serve it.
pub(super) fn is_kept(field: &Field<'_, '_>, key: Key) -> bool {
    let all = field.endpoints.iter();
    let all = all.filter_map(|endpoint| Some((field.target(endpoint)?, endpoint.health)));
    let highest = all.max_by_key(|(address, _)| (key.rank_endpoint(*address), *address));
    highest.is_some_and(|(address, health)| {
        health != EndpointHealth::Unhealthy
            && !field.is_tried(address)
            && field.outliers().ejected_until(address, field.now).is_none()
    })
}

/// The endpoint that the caller ranks highest. To one that has just come back, its callers return
/// one after another.
fn kept(
    field: &Field<'_, '_>,
    key: Key,
    fit: impl Iterator<Item = SocketAddr>,
) -> Option<SocketAddr> {
    fit.max_by_key(|address| {
        let rank = key.rank_endpoint(*address);
        let share = field.share_percent(*address);
        let takes_turn = share >= 100 || mix(rank, 1) % 100 < u64::from(share);
        (takes_turn, rank, *address)
    })
}

fn refuse(field: &Field<'_, '_>) -> Refusal {
    let (service, port, cluster) = (&field.service.name, field.port, &field.table.cluster);
    let text = format!(
        "no endpoint of `{service}` port {port} in cluster `{cluster}` can serve; \
         see its health checks with `rialto describe service`"
    );
    Refusal::new(Code::NoHealthyEndpoint, text)
}

/// An endpoint that is new or has just come back passes most of its turns on; after a few passes
/// the turn is taken, because all may have just come.
fn ramped(field: &Field<'_, '_>, draw: u64, pick: impl Fn(u64, u64) -> SocketAddr) -> SocketAddr {
    let mut chosen = pick(0, draw);
    for pass in 0..4 {
        let share = field.share_percent(chosen);
        if share >= 100 || mix(draw, 2 * pass + 1) % 100 < u64::from(share) {
            break;
        }
        chosen = pick(pass + 1, mix(draw, 2 * pass + 2));
    }
    chosen
}

impl Field<'_, '_> {
    /// The share of its turns that an endpoint takes, in percent.
    fn share_percent(&self, address: SocketAddr) -> u32 {
        let share = self.outliers().share_percent(address, self.now);
        let ramp = self.balancing.map_or(Duration::ZERO, |rules| rules.says().slow_start);
        if ramp.is_zero() {
            return share;
        }
        share.min(self.health.share_of_new(&self.service.name, address, ramp, self.now))
    }
}

/// Which ejections count for a set of endpoints: the oldest, at most so many.
struct Ejections<'a> {
    outliers: &'a Outliers,
    now: Instant,
    /// An ejection counts if it came before this one.
    before: u64,
}

impl<'a> Ejections<'a> {
    fn of(field: &Field<'_, 'a>) -> Self {
        let (outliers, now) = (field.health.endpoints(field.transport), field.now);
        if outliers.is_empty() {
            return Self { outliers, now, before: u64::MAX };
        }
        let fit = field.endpoints.iter().filter(|e| e.health != EndpointHealth::Unhealthy);
        let fit = fit.filter_map(|endpoint| field.target(endpoint));
        let total = fit.clone().count();
        let ejected = || fit.clone().filter_map(|address| outliers.ejection(address, now));
        let policy = field.snapshot.traffic.get(&field.service.name);
        let rules = policy.and_then(|policy| policy.ejection.as_ref());
        let percent = rules.map_or(Ejection::DEFAULT, |rules| rules.says).max_percent;
        let allowed = total * usize::try_from(percent).unwrap_or(100) / 100;
        if ejected().count() <= allowed {
            return Self { outliers, now, before: u64::MAX };
        }
        // The `allowed` smallest sequences, found without a list: this is rare and the set small.
        let rank = |sequence: u64| ejected().filter(|other| *other < sequence).count();
        let before = ejected().find(|sequence| rank(*sequence) == allowed).unwrap_or(0);
        Self { outliers, now, before }
    }

    fn holds(&self, address: SocketAddr) -> bool {
        self.outliers.ejection(address, self.now).is_some_and(|sequence| sequence < self.before)
    }
}

fn trace_endpoints<T: Trace>(ejections: &Ejections<'_>, field: &Field<'_, '_>, trace: &mut T) {
    for endpoint in field.endpoints {
        let Some(address) = field.target(endpoint) else { continue };
        let health = match endpoint.health {
            EndpointHealth::Healthy => "healthy",
            EndpointHealth::Unhealthy => "unhealthy, left out",
            EndpointHealth::Unknown => "not checked",
        };
        let until = field.outliers().ejected_until(address, field.now);
        let ejected = match until.map(|until| until.duration_since(field.now).as_millis()) {
            None => String::new(),
            Some(ms) if ejections.holds(address) => format!(", ejected for {ms} ms"),
            Some(ms) => format!(", ejected for {ms} ms but too many are"),
        };
        let new = match field.share_percent(address) {
            share @ 1..100 => format!(", new and passes on all but {share} % of its turns"),
            _ => String::new(),
        };
        let busy = field.balancing.map(|rules| rules.under_way(field, address)).unwrap_or_default();
        let tried = if field.is_tried(address) { ", tried already" } else { "" };
        let text = format_args!("{address}: {health}{ejected}{new}{busy}{tried}");
        trace.step(Stage::Endpoint, text);
    }
}
