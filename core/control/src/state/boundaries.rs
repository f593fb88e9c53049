//! `only` and `sameRegion`. They all apply, also those of a FailoverPolicy whose order an older one
//! shadows, and those of the differing versions that clusters state.

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::Spec;
use rialto_types::snapshot::Boundary;

use super::{Reference, State};

impl State {
    pub(crate) fn boundaries(&self, service: &ServiceName) -> Vec<Boundary> {
        let guardrails = self.guardrails_in(&self.scope_of(&service.namespace)).into_iter();
        let guardrails = guardrails.filter_map(|(name, it)| {
            boundary(|| format!("Guardrail {name}"), &it.only, it.same_region)
        });
        guardrails.chain(self.policy_boundaries(service)).collect()
    }

    pub(crate) fn policy_boundaries(&self, service: &ServiceName) -> Vec<Boundary> {
        let referrers = self.referrers(&Reference::Service(service.clone()));
        let in_force = referrers.filter_map(|policy| {
            let Spec::FailoverPolicy(spec) = &policy.spec else { return None };
            boundary(|| policy.key().to_string(), &spec.only, spec.same_region)
        });
        let mut all: Vec<Boundary> = in_force.collect();
        for key in self.restricting_policies(service) {
            for spec in self.restrictions(&key) {
                if let Spec::FailoverPolicy(spec) = spec
                    && spec.target_refs.iter().any(|target| target.name == service.name)
                {
                    all.extend(boundary(|| key.to_string(), &spec.only, spec.same_region));
                }
            }
        }
        all
    }

    /// Whether a call from one cluster may reach another, or stay where it is.
    pub(crate) fn is_within(
        &self,
        boundaries: &[Boundary],
        call: (&ClusterName, &ClusterName),
    ) -> bool {
        let region_of = |name: &ClusterName| self.cluster_spec(name)?.region.as_deref();
        boundaries.iter().all(|it| it.allows(call, region_of))
    }

    /// Tells whether a cluster may serve nobody's calls to the service, not even its own.
    pub fn exclusion(&self, service: &ServiceName) -> impl Fn(&ClusterName) -> bool + use<'_> {
        let boundaries = self.boundaries(service);
        move |cluster| !self.is_within(&boundaries, (cluster, cluster))
    }
}

fn boundary(
    source: impl Fn() -> String,
    only: &[ClusterName],
    same_region: bool,
) -> Option<Boundary> {
    let only = (!only.is_empty()).then(|| only.to_vec());
    (only.is_some() || same_region).then(|| Boundary { source: source(), only, same_region })
}
