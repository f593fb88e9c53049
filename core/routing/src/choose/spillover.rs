//! Spillover by utilization: a full cluster passes requests to the next one that has room. If none
//! has, they stay, so that an overload everywhere moves nothing between regions.

use rialto_types::id::ClusterName;

use super::cluster::{Candidate, PickContext};
use super::trace::{DecisionTrace, Stage};
use super::{mix, weighted};

impl<'a> PickContext<'a, '_> {
    /// Whether a cluster is too full for this request. A session stays where it is.
    #[inline]
    pub(super) fn spills_over(&self, cluster: &ClusterName, draw: u64) -> bool {
        self.balancing.is_some_and(|it| it.uses_reports())
            && self.is_request
            && self.affinity.is_none()
            && weighted::fraction(mix(draw, 4))
                >= self.health.utilizations.share(&self.service.name, cluster)
    }

    /// The clusters in `group` that have room for a request that `full` passes on.
    pub(super) fn spillover_alternatives(
        &self,
        group: &[Candidate<'a>],
        full: &ClusterName,
        draw: u64,
    ) -> Vec<Candidate<'a>> {
        let has_room = |(it, step): &(&Candidate<'a>, u64)| {
            it.cluster != full
                && it.has_usable_endpoint()
                && !self.spills_over(it.cluster, mix(draw, *step))
        };
        group.iter().zip(5..).filter(has_room).map(|(it, _)| *it).collect()
    }

    pub(super) fn trace_utilization(&self, cluster: &ClusterName, trace: &mut impl DecisionTrace) {
        let (known, service) = (&self.health.utilizations, &self.service.name);
        let Some(percent) = known.percent(service, cluster) else { return };
        let kept = 100.0 * known.share(service, cluster);
        let text =
            format_args!("{cluster} is {percent} % utilized, and keeps {kept:.0} % of requests");
        trace.step(Stage::Health, text);
    }
}
