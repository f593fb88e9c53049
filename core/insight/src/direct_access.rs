//! Says where calls can reach a service without passing a gateway and its policies.

use rialto_control::compile::has_allow_policy;
use rialto_control::liveness::{AgentReport, add_direct_access};
use rialto_control::state::State;
use rialto_types::api::{ExplainStep, Explanation};
use rialto_types::id::ServiceName;
use rialto_types::resource::direct_access::{DirectAccessByCluster, DirectAccessStatus};

pub(crate) fn by_cluster(
    state: &State,
    agents: &[AgentReport],
    service: &ServiceName,
) -> DirectAccessByCluster {
    let Some(mut status) = state.status_without_addresses(service) else {
        return DirectAccessByCluster::new();
    };
    for agent in agents {
        let Some(inside) = status.clusters.get_mut(&agent.cluster) else { continue };
        add_direct_access(&agent.contact, agent.examined.as_ref(), service, inside);
    }
    let mut found = status.direct_access();
    if has_allow_policy(state, service) {
        for cluster in status.clusters.into_keys() {
            let reason = match status.external_host.is_none() && state.has_own_virtual_ips(&cluster)
            {
                true => "they skip the access policies, and no export sets `directAccess: Deny`",
                false => "they skip the access policies, unless a firewall of yours stops them",
            };
            found.entry(cluster).or_insert_with(|| DirectAccessStatus::open(reason));
        }
    }
    found
}

/// Adds the service's status in each cluster, which gateways do not know.
pub fn add_steps(
    state: &State,
    agents: &[AgentReport],
    service: &ServiceName,
    explanation: &mut Explanation,
) {
    let steps = by_cluster(state, agents, service).into_iter().map(|(cluster, status)| {
        ExplainStep { stage: "access".into(), text: status.describe(&cluster) }
    });
    explanation.steps.extend(steps);
}

#[cfg(test)]
mod tests;
