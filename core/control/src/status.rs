//! Builds the status of the federation and its objects from the replicated state and liveness data.

use std::collections::BTreeSet;

use rialto_types::api::{ClusterSummary, Convergence, FederationStatus, MemberRole, MemberStatus};
use rialto_types::id::{ClusterName, Revision, Role, ServiceName};
use rialto_types::object::Document;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::{ClusterStatus, trust_domain};
use rialto_types::resource::service::ServiceStatus;

use crate::liveness::{self, LivenessReport};
use crate::saturate::count;
use crate::state::State;

/// `unsettled` lists the reasons why live components may be missing from `liveness`.
pub fn federation(
    state: &State,
    liveness: &LivenessReport,
    members: Vec<MemberStatus>,
    unsettled: &[String],
) -> FederationStatus {
    let mut warnings = unsettled.to_vec();
    if !members.iter().any(|member| member.role == MemberRole::Leader) {
        let text = "no control plane node reports that it is the leader";
        warnings.push(format!("{text}: configuration cannot be changed"));
    }
    warnings.extend(liveness::outdated_warnings(&liveness.subscribers, state.format()));
    let clusters = state.clusters().map(|view| {
        let gateways = liveness.count_gateways(view.name, view.gateways);
        // Those of a deleted gateway machine may still run.
        let is_grown = state.gateway_machines(view.name).next().is_some();
        let unused = if is_grown { liveness.count_unreported(view.name, view.gateways) } else { 0 };
        ClusterSummary {
            name: view.name.clone(),
            drained: view.spec.drained,
            agent: liveness.agent_contact(view.name),
            gateways: count(gateways.total.saturating_sub(unused)),
            gateways_live: count(gateways.live - unused),
            services: count(view.services),
            exports: count(state.export_count(view.name)),
        }
    });
    FederationStatus {
        name: None,
        revision: state.revision(),
        members,
        clusters: clusters.collect(),
        subscribers: liveness.subscribers.clone(),
        unsettled: !unsettled.is_empty(),
        warnings,
    }
}

/// Counts the subscribers that serve `revision`, and lists unreachable gateways and edges.
pub fn convergence(
    state: &State,
    liveness: &LivenessReport,
    revision: Revision,
    warnings: Vec<String>,
) -> Convergence {
    let effective = state.effective_revision(revision);
    let mut convergence = liveness::convergence(effective, &liveness.subscribers, warnings);
    convergence.revision = revision;
    let behind = liveness.subscribers.iter().filter(|part| {
        matches!(part.role, Role::Gateway | Role::Edge)
            && part.acked < Some(effective)
            && !convergence.missing.contains(part)
    });
    convergence.unreachable = behind.cloned().collect();
    let subscribed = liveness.subscribers.iter().map(|part| (&part.cluster, part.role, &part.id));
    let left = liveness.left.iter().map(|left| (&left.part.cluster, left.part.role, &left.part.id));
    let known: BTreeSet<_> = subscribed.chain(left).collect_tree();
    for cluster in state.clusters() {
        let ids = cluster.gateways.iter().map(|gateway| &gateway.id);
        let never_seen = ids.filter(|id| !known.contains(&(cluster.name, Role::Gateway, id)));
        let gateways = never_seen.map(|id| liveness::unseen_gateway(cluster.name, id));
        convergence.unreachable.extend(gateways);
    }
    convergence
}

/// A cluster's status, without the fingerprint of its CA, which `core` cannot compute.
pub fn cluster(
    state: &State,
    liveness: &LivenessReport,
    name: &ClusterName,
) -> Option<ClusterStatus> {
    let view = state.cluster(name)?;
    Some(ClusterStatus {
        trust_domain: trust_domain(name),
        anchor_fingerprint: None,
        agent: liveness.agent_contact(name),
        gateways: view.gateways.iter().map(|it| it.for_rest_api()).collect(),
        gateway_zones: view
            .gateways
            .iter()
            .filter_map(|it| Some((it.id.clone(), it.zone.clone()?)))
            .collect_tree(),
        subscribers: liveness.subscribers_of(name).cloned().collect(),
        services: count(view.services),
        exports: count(state.export_count(name)),
        exports_restricted: state.has_export_grants(name),
        examined: liveness.agent_diagnostics(name).map(|it| it.without_local_rules()),
    })
}

/// Adds endpoint health to the document of a Service.
pub fn add_health(document: &mut Document, liveness: &LivenessReport) {
    let status = document.status.take().map(serde_json::from_value::<ServiceStatus>);
    let (Some(Ok(mut status)), Some(namespace)) = (status, &document.metadata.namespace) else {
        return;
    };
    let service = ServiceName::new(namespace.clone(), document.metadata.name.clone());
    liveness.add_health(&service, &mut status);
    document.status = serde_json::to_value(status).ok();
}

/// Adds the status to the document of a Host.
pub fn add_host_status(document: &mut Document, liveness: &LivenessReport) {
    let Some(Ok(cluster)) = document.spec["cluster"].as_str().map(str::parse) else { return };
    let status =
        liveness::fleets::host_status(&liveness.fleets, &cluster, document.metadata.name.as_str());
    document.status = serde_json::to_value(status).ok();
}
