//! Zone-aware routing, as in Envoy. A zone's gateways are assumed to carry calls in proportion to
//! their number. They keep as many as the zone's share of the targets covers, and send the rest to
//! the zones that have more targets than calls. Every target then gets the same load.

use rialto_types::id::ZoneName;
use rialto_types::resource::import::prefers_same_zone;
use rialto_types::resource::policy::{Algorithm, ZonePreference};
use rialto_types::resource::service::Transport;

use super::cluster::PickContext;
use super::mix;
use super::trace::{DecisionTrace, Stage};
use super::weighted::{self, Weighted};
use crate::health::GatewayZones;

/// The zone preference that applies to one call.
#[derive(Clone, Copy)]
pub(super) struct ZoneRouting<'r> {
    own: &'r ZoneName,
    gateways: &'r GatewayZones,
    is_strict: bool,
}

impl<'r> ZoneRouting<'r> {
    /// `None` if zones do not matter. A key must select the same target at every gateway.
    #[inline]
    pub(super) fn of(ctx: &PickContext<'_, 'r>) -> Option<Self> {
        let gateways = &ctx.health.zones;
        let own = gateways.own().filter(|_| ctx.affinity.is_none())?;
        let is_strict = match preference(ctx) {
            ZonePreference::Strict => true,
            ZonePreference::Balanced if gateways.share(own).is_some() => false,
            ZonePreference::Balanced | ZonePreference::Ignore => return None,
        };
        Some(Self { own, gateways, is_strict })
    }

    /// Keeps the targets in the zone that this call goes to, which has at least one.
    pub(super) fn narrow<T>(
        self,
        targets: &mut Vec<Weighted<'_, T>>,
        draw: u64,
        (stage, trace): (Stage, &mut impl DecisionTrace),
    ) {
        let Self { own, gateways, is_strict } = self;
        if targets.iter().all(|it| it.zone.is_none()) {
            return;
        }
        let total: f64 = targets.iter().map(|it| it.weight).sum();
        let supply = |zone: &ZoneName| {
            let inside = targets.iter().filter(|it| it.zone == Some(zone));
            inside.fold(0.0, |sum, it| sum + it.weight) / total
        };
        let kept = match gateways.share(own).filter(|_| !is_strict) {
            Some(demand) => (supply(own) / demand).min(1.0),
            None => f64::from(supply(own) > 0.0),
        };
        let mode = if is_strict { "Strict" } else { "Balanced" };
        let percent = kept * 100.0;
        trace.step(stage, format_args!("{percent:.0} % of calls stay in zone {own} ({mode})"));
        if weighted::fraction(mix(draw, 11)) < kept {
            return targets.retain(|it| it.zone == Some(own));
        }
        if is_strict {
            return;
        }
        // `None` stands for all zones without a gateway.
        let group =
            |it: &Weighted<'_, T>| gateways.shares().position(|(zone, _)| Some(zone) == it.zone);
        let unserved = targets.iter().filter(|it| group(it).is_none()).map(|it| it.weight / total);
        let spare = gateways
            .shares()
            .enumerate()
            .map(|(at, (zone, demand))| (Some(at), supply(zone) - demand));
        let spare = spare.chain([(None, unserved.sum())]).filter(|(_, weight)| *weight > 0.0);
        let spare: Vec<_> =
            spare.map(|(target, weight)| Weighted { target, zone: None, weight }).collect();
        if !spare.is_empty() {
            let chosen = weighted::pick(&spare, mix(draw, 12)).target;
            targets.retain(|it| group(it) == chosen);
        }
    }
}

fn preference(ctx: &PickContext<'_, '_>) -> ZonePreference {
    let config = ctx.balancing.map(|it| it.config());
    if let Some(zones) = config.and_then(|it| it.zones) {
        return zones;
    }
    // The shares add up only if every gateway follows zones, and earlier releases do not.
    if ctx.snapshot.is_upgrading() {
        return ZonePreference::Ignore;
    }
    let service = &ctx.service.name;
    let imported = ctx.snapshot.imports.get(service);
    if ctx.table.zones.same_zone.contains(service)
        || imported.is_some_and(|it| prefers_same_zone(it.traits.traffic_distribution.as_deref()))
    {
        return ZonePreference::Strict;
    }
    // Other algorithms compare all endpoints, and a UDP client keeps its endpoint at any gateway.
    let is_random = ctx.transport == Transport::Tcp
        && config.is_none_or(|it| it.algorithm == Algorithm::Random);
    if is_random { ZonePreference::Balanced } else { ZonePreference::Ignore }
}
