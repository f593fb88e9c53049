//! Remembers the backends that a rollback took traffic from, so that persistent sessions leave
//! them. Any other change of weights leaves sessions where they are.
//!
//! A record outlives its rollout and its route, because a session may be idle for any time.

use rialto_types::id::{Revision, ServiceName};
use rialto_types::resource::route::{BackendRef, HttpRule};
use rialto_types::snapshot::{RolledBack, WeightedBackend};

use super::rollout::is_same_backend;
use super::shift::has_parent;
use crate::limits;
use crate::state::{Reference, State};

impl State {
    /// Those of a rule's backends that have been rolled back.
    pub(crate) fn rolled_back(
        &self,
        service: &ServiceName,
        backends: &[WeightedBackend],
    ) -> Vec<RolledBack> {
        let all = self.rollbacks.get(service).into_iter().flatten();
        all.filter(|it| backends.iter().any(|own| own.service == it.service)).cloned().collect()
    }

    /// Call after a rollback, with the state from before it.
    pub(in crate::state) fn record_rollback(&mut self, before: &Self, revision: Revision) {
        for parent in self.diff(before).routes {
            let rules = self.session_rules(&parent);
            for old in before.session_rules(&parent) {
                // Any other rule may get the requests of one that is gone.
                let is_gone = rules.iter().all(|it| it.matches != old.matches);
                let heirs = || rules.iter().filter(|it| is_gone || it.matches == old.matches);
                for backend in &old.backend_refs {
                    let left = heirs().map(|it| share(it, backend)).max().unwrap_or(0);
                    if left < share(&old, backend) {
                        self.release_sessions(&parent, backend, revision);
                    }
                }
            }
        }
        self.record_manual_rollback(before, revision);
    }

    /// A rollout also ends when a user takes all traffic from its target.
    fn record_manual_rollback(&mut self, before: &Self, revision: Revision) {
        for change in self.rollouts.clone().diff_since(&before.rollouts) {
            let Some(ended) = change.after.filter(|it| !it.phase.is_active()) else { continue };
            let rules = self.session_rules(change.key);
            if rules.iter().map(|it| share(it, &ended.to)).max() == Some(0) {
                self.release_sessions(change.key, &ended.to, revision);
            }
        }
    }

    fn release_sessions(&mut self, parent: &ServiceName, backend: &BackendRef, revision: Revision) {
        let (service, cluster) = (backend.service(&parent.namespace), backend.cluster.clone());
        let records = self.rollbacks.get_or_default(parent);
        records.retain(|it| (&it.service, &it.cluster) != (&service, &cluster));
        records.push(RolledBack { service, cluster, revision });
        records.drain(..records.len().saturating_sub(limits::ROUTE_BACKENDS_MAX));
        if self.rollbacks.len() > limits::ROLLOUTS_MAX {
            let oldest = self.rollbacks.iter().min_by_key(|it| it.1.last().map(|it| it.revision));
            let oldest = oldest.expect("not empty").0.clone();
            self.rollbacks.remove(&oldest);
        }
    }

    fn session_rules(&self, parent: &ServiceName) -> Vec<HttpRule> {
        let referrers = self.referrers(&Reference::Service(parent.clone()));
        let routes = referrers.filter(|it| has_parent(it, parent));
        let rules = routes.filter_map(|it| Some(it.spec.as_http_route()?.into_owned().rules));
        rules.flatten().filter(|rule| rule.session_persistence.is_some()).collect()
    }
}

/// In millionths of the rule's traffic.
fn share(rule: &HttpRule, backend: &BackendRef) -> u64 {
    let weight = |it: &BackendRef| u64::from(it.weight);
    let total: u64 = rule.backend_refs.iter().map(weight).sum();
    let own = rule.backend_refs.iter().filter(|it| is_same_backend(it, backend));
    (own.map(weight).sum::<u64>() * 1_000_000).div_ceil(total.max(1))
}

#[cfg(test)]
mod tests;
