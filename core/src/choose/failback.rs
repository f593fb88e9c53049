//! A cluster that could not serve and comes back takes few of its calls at first, and all of them
//! after a while. The others go on to clusters that are known to serve; if there is none, or who is
//! asked has no room, it takes them at once.

use std::time::Duration;

use rialto_types::id::ClusterName;
use rialto_types::local::EndpointHealth;

use super::cluster::{Candidate, Field};
use super::mix;
use super::trace::{Stage, Trace};
use crate::health::ramp_percent;
use crate::limits;

impl<'a> Field<'a, '_> {
    /// Whether a cluster leaves this call to another one, if there is one.
    pub(super) fn is_left_by(&self, cluster: &ClusterName, draw: u64) -> bool {
        let share = self.share_of(cluster);
        // A caller that is to stay comes back once, and not each time anew.
        let turn = || self.affinity.map_or_else(|| mix(draw, 3), |key| key.draw(3)) % 100;
        share < 100 && turn() >= u64::from(share)
    }

    /// Those of a group to whom `chosen` leaves a call.
    pub(super) fn others<T: Trace>(
        &self,
        group: &[Candidate<'a>],
        chosen: &ClusterName,
        trace: &mut T,
    ) -> Vec<Candidate<'a>> {
        trace.step(Stage::Cluster, format_args!("{chosen} ramps up, and would leave this call"));
        group.iter().filter(|it| self.is_whole(it)).copied().collect()
    }

    /// Whether a cluster can take the calls that another one leaves.
    pub(super) fn is_whole(&self, candidate: &Candidate<'_>) -> bool {
        candidate.is_able() && self.share_of(candidate.cluster) == 100
    }

    /// The share of its calls that a cluster takes, in percent.
    pub(super) fn share_of(&self, cluster: &ClusterName) -> u32 {
        // A connection would stay where it was sent for these few seconds.
        let default = if self.is_request { limits::FAILBACK_DEFAULT } else { Duration::ZERO };
        let ramp = self.balancing.map_or(default, |it| it.says().failback);
        if ramp.is_zero() {
            return 100;
        }
        let (health, service, now) = (self.health, &self.service.name, self.now);
        let share = |back: Option<Duration>| back.map_or(100, |ago| ramp_percent(ago, ramp));
        if *cluster == self.table.cluster {
            return share(health.own_came_back(service, now)).min(self.share_of_endpoints());
        }
        share(health.came_back(cluster, service, self.port, now))
    }

    /// While all endpoints that serve come back from their ejection, the cluster does.
    fn share_of_endpoints(&self) -> u32 {
        let outliers = self.outliers();
        if outliers.is_empty() {
            return 100;
        }
        let fit = self.endpoints.iter().filter(|it| it.health != EndpointHealth::Unhealthy);
        let shares = fit.filter_map(|endpoint| {
            let address = self.target(endpoint)?;
            Some(outliers.share_percent(address, self.now)).filter(|share| *share > 0)
        });
        shares.max().unwrap_or(100)
    }
}
