//! Gradual failback: a recovered cluster ramps up from a small share of its calls to all of them.
//! The remaining calls go to clusters that are known to be healthy. If there is none, or it is at
//! capacity, the recovered cluster takes them at once.

use std::time::Duration;

use rialto_types::id::ClusterName;
use rialto_types::local::EndpointHealth;

use super::cluster::{Candidate, PickContext};
use super::mix;
use super::trace::{DecisionTrace, Stage};
use crate::health::ramp_percent;
use crate::limits;

impl<'a> PickContext<'a, '_> {
    /// Whether a cluster that is ramping up passes this call to another cluster, if there is one.
    pub(super) fn failback_diverts(&self, cluster: &ClusterName, draw: u64) -> bool {
        let share = self.failback_percent(cluster);
        // A caller with affinity moves back once, instead of flapping between clusters.
        let turn = || self.affinity.map_or_else(|| mix(draw, 3), |key| key.draw(3)) % 100;
        share < 100 && turn() >= u64::from(share)
    }

    /// The clusters in `group` that can take a call that `chosen` diverts while it ramps up.
    pub(super) fn failback_alternatives<T: DecisionTrace>(
        &self,
        group: &[Candidate<'a>],
        chosen: &ClusterName,
        trace: &mut T,
    ) -> Vec<Candidate<'a>> {
        let text = format_args!("{chosen} is ramping up and would pass this call on");
        trace.step(Stage::Cluster, text);
        group.iter().filter(|it| self.is_fully_available(it)).copied().collect()
    }

    /// Whether a cluster has a usable endpoint and is not ramping up.
    pub(super) fn is_fully_available(&self, candidate: &Candidate<'_>) -> bool {
        candidate.has_usable_endpoint() && self.failback_percent(candidate.cluster) == 100
    }

    /// The percentage of its calls that a cluster accepts.
    pub(super) fn failback_percent(&self, cluster: &ClusterName) -> u32 {
        // No default ramp for connections: they would stay on the other cluster long after it ends.
        let default = if self.is_request { limits::FAILBACK_DEFAULT } else { Duration::ZERO };
        let ramp = self.balancing.map_or(default, |it| it.config().failback);
        if ramp.is_zero() {
            return 100;
        }
        let PickContext { health, now, .. } = *self;
        let service = &self.service.name;
        let share = |back: Option<Duration>| back.map_or(100, |ago| ramp_percent(ago, ramp));
        if *cluster == self.table.cluster {
            return share(health.since_local_recovery(service, now))
                .min(self.endpoint_ramp_percent());
        }
        share(health.since_recovery(cluster, service, self.port, now))
    }

    /// The local cluster ramps up while all its usable endpoints are ramping up after an ejection.
    fn endpoint_ramp_percent(&self) -> u32 {
        let outliers = self.outliers();
        if outliers.is_empty() {
            return 100;
        }
        let eligible = self.endpoints.iter().filter(|it| it.health != EndpointHealth::Unhealthy);
        let shares = eligible.filter_map(|endpoint| {
            let address = self.endpoint_address(endpoint)?;
            Some(outliers.share_percent(address, self.now)).filter(|share| *share > 0)
        });
        shares.max().unwrap_or(100)
    }
}
