//! The status of the federation and of its objects: the state, completed by what is heard.

use std::collections::BTreeSet;

use rialto_types::api::{ClusterSummary, Convergence, MemberRole, MemberStatus, Status};
use rialto_types::cluster::{ClusterStatus, Contact, ContactState, SubscriberStatus, trust_domain};
use rialto_types::id::{ClusterName, Revision, Role, ServiceName};
use rialto_types::object::Document;
use rialto_types::service::ServiceStatus;

use crate::heard::{self, Report};
use crate::state::State;

/// `unsettled` says why components that are alive may be missing from `heard`.
pub fn federation(
    state: &State,
    heard: &Report,
    members: Vec<MemberStatus>,
    unsettled: &[String],
) -> Status {
    let mut warnings = unsettled.to_vec();
    if !members.iter().any(|member| member.role == MemberRole::Leader) {
        warnings.push("no member says that it is the leader: nothing can be changed".into());
    }
    warnings.extend(heard::outdated(&heard.subscribers, state.format()));
    let clusters = state.clusters().map(|view| {
        let gateways = heard.gateways(view.name, view.gateways);
        ClusterSummary {
            name: view.name.clone(),
            drained: view.spec.drained,
            agent: heard.agent(view.name),
            gateways: count(gateways.total),
            gateways_live: count(gateways.live),
            services: count(view.services),
            exports: count(state.export_count(view.name)),
        }
    });
    Status {
        revision: state.revision(),
        members,
        clusters: clusters.collect(),
        subscribers: heard.subscribers.clone(),
        unsettled: !unsettled.is_empty(),
        warnings,
    }
}

/// Who serves `revision`, and every gateway that may not.
pub fn convergence(
    state: &State,
    heard: &Report,
    revision: Revision,
    warnings: Vec<String>,
) -> Convergence {
    let mut convergence = heard::convergence(revision, &heard.subscribers, warnings);
    let behind = heard.subscribers.iter().filter(|part| {
        part.role == Role::Gateway
            && part.acked < Some(revision)
            && !convergence.missing.contains(part)
    });
    convergence.unreachable = behind.cloned().collect();
    let subscribed = heard.subscribers.iter().map(|part| (&part.cluster, part.role, &part.id));
    let left = heard.left.iter().map(|left| (&left.part.cluster, left.part.role, &left.part.id));
    let known: BTreeSet<_> = subscribed.chain(left).collect();
    for cluster in state.clusters() {
        let ids = cluster.gateways.iter().map(|gateway| &gateway.id);
        let unheard = ids.filter(|id| !known.contains(&(cluster.name, Role::Gateway, id)));
        convergence.unreachable.extend(unheard.map(|id| SubscriberStatus {
            cluster: cluster.name.clone(),
            role: Role::Gateway,
            id: id.clone(),
            contact: Contact { state: ContactState::Unknown, age_ms: None },
            acked: None,
            refused: None,
            version: None,
            format: None,
        }));
    }
    convergence
}

/// Without the fingerprint of its CA, which core cannot compute.
pub fn cluster(state: &State, heard: &Report, name: &ClusterName) -> Option<ClusterStatus> {
    let view = state.cluster(name)?;
    Some(ClusterStatus {
        trust_domain: trust_domain(name),
        anchor_fingerprint: None,
        agent: heard.agent(name),
        gateways: view.gateways.to_vec(),
        subscribers: heard.subscribers_of(name).cloned().collect(),
        services: count(view.services),
        exports: count(state.export_count(name)),
        examined: heard.examined(name).cloned(),
    })
}

/// Adds the health of its endpoints to the document of a Service.
pub fn add_health(document: &mut Document, heard: &Report) {
    let status = document.status.take().map(serde_json::from_value::<ServiceStatus>);
    let (Some(Ok(mut status)), Some(namespace)) = (status, &document.metadata.namespace) else {
        return;
    };
    let service = ServiceName::new(namespace.clone(), document.metadata.name.clone());
    heard.add_health(&service, &mut status);
    document.status = serde_json::to_value(status).ok();
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
