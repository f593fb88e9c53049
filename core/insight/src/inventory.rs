//! The lists of Gateways, certificates and endpoints that a user may see.

use rialto_control::liveness::LivenessReport;
use rialto_control::state::State;
use rialto_types::error::Problem;
use rialto_types::finding::{ABOUT_EDGE_OBJECTS, ABOUT_EDGE_ROUTES, Finding};
use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::inventory::{
    CertificateKind, CertificateList, CertificateListItem, CertificateStatus, CertificateSummary,
    ClusterInventory, EdgeStatus, EndpointList, EndpointStatus, EndpointsRequest, GatewayList,
    GatewayListItem, GatewaySummary,
};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::cluster::{ContactState, bridge_trust_domain, trust_domain};
use rialto_types::validity::Validity;

use crate::check::CaStatus;
use crate::limits;
use crate::visibility::Visibility;

/// Lists the Gateways that the user may read, and those that the user's routes name. `liveness` is
/// unrestricted.
pub fn gateways(visibility: &Visibility, liveness: &LivenessReport) -> GatewayList {
    let mut list = GatewayList { items: Vec::new(), warnings: Vec::new() };
    for Reported { cluster, inventory, is_current } in
        reported(visibility, liveness, &mut list.warnings)
    {
        if inventory.is_pending {
            let text = "has not read its Gateways yet; see `rialto check`";
            list.warnings.push(format!("the agent of {cluster} {text}"));
        }
        let findings = liveness.agent_diagnostics(&cluster).map_or(&[][..], |it| &it.findings);
        if findings.iter().any(|it| it.about == ABOUT_EDGE_OBJECTS) {
            let text = "cannot read its Gateway files, so this is their last good version";
            list.warnings.push(format!("the agent of {cluster} {text}; see `rialto check`"));
        }
        for gateway in &inventory.gateways {
            let routes = inventory.routes.iter().filter(|route| {
                route.gateway == gateway.name && visibility.reads_services_in(&route.namespace)
            });
            let mut routes: Vec<_> = routes.cloned().collect();
            let mut gateway = match visibility.reads_services_in(&gateway.name.namespace) {
                true => with_edge_findings(gateway.clone(), findings),
                false if routes.is_empty() => continue,
                false => GatewaySummary { listeners: Vec::new(), problem: None, ..gateway.clone() },
            };
            if !is_current {
                gateway.status = EdgeStatus::Unknown;
                routes.iter_mut().for_each(|route| route.status = EdgeStatus::Unknown);
            }
            let edges = liveness.subscribers.iter().filter(|it| {
                it.cluster == cluster
                    && it.gateway.as_ref() == Some(&gateway.name)
                    && it.contact.state == ContactState::Connected
            });
            let edges = u32::try_from(edges.count()).unwrap_or(u32::MAX);
            list.items.push(GatewayListItem { cluster: cluster.clone(), gateway, edges, routes });
        }
    }
    list
}

/// On machines, only an edge knows whether its cluster imports a route's backend.
fn with_edge_findings(mut gateway: GatewaySummary, findings: &[Finding]) -> GatewaySummary {
    let subject = format!("Gateway {} ", gateway.name);
    let is_own = |it: &&Finding| it.about == ABOUT_EDGE_ROUTES && it.text.contains(&subject);
    if gateway.status == EdgeStatus::Accepted
        && let Some(finding) = findings.iter().find(is_own)
    {
        (gateway.status, gateway.problem) = (EdgeStatus::Degraded, Some(finding.text.clone()));
    }
    gateway
}

/// Lists `authorities`, and the reported certificates that the user may read. `liveness` is
/// unrestricted.
pub fn certificates(
    visibility: &Visibility,
    liveness: &LivenessReport,
    authorities: &[CaStatus],
    now: Timestamp,
) -> CertificateList {
    let mut list = CertificateList { items: Vec::new(), warnings: Vec::new() };
    for CaStatus { cluster, not_before, not_after, .. } in authorities {
        let name = cluster.as_ref().map_or_else(bridge_trust_domain, trust_domain).to_string();
        let validity = Validity { not_before: *not_before, not_after: *not_after };
        let certificate = CertificateSummary::new(CertificateKind::Ca, name, Some(validity));
        let status = status_of(&certificate, now);
        list.items.push(CertificateListItem { cluster: cluster.clone(), certificate, status });
    }
    for Reported { cluster, inventory, is_current } in
        reported(visibility, liveness, &mut list.warnings)
    {
        let visible = inventory.certificates.iter().filter(|it| {
            it.gateway.as_ref().is_none_or(|it| visibility.reads_services_in(&it.namespace))
        });
        list.items.extend(visible.map(|it| CertificateListItem {
            cluster: Some(cluster.clone()),
            certificate: it.clone(),
            status: if is_current { status_of(it, now) } else { CertificateStatus::Unknown },
        }));
    }
    list.items.shared_sort_by_key(|it| (it.certificate.kind, it.certificate.not_after));
    list
}

/// The clusters that have the one service that is asked for, or else all.
pub fn clusters_to_ask(state: &State, request: &EndpointsRequest) -> Vec<ClusterName> {
    let namespaces = request.namespaces.as_ref().filter(|it| it.len() == 1);
    if let Some((namespace, name)) = namespaces.and_then(|it| it.first()).zip(request.name.as_ref())
    {
        let service = ServiceName::new(namespace.clone(), name.clone());
        let (holders, _) = state.clusters_and_definition(&service);
        if !holders.is_empty() {
            return holders.into_keys().cloned().collect();
        }
    }
    state.clusters().map(|it| it.name.clone()).collect()
}

/// Adds the response of a cluster's gateway, if one responded, to `list`.
pub fn add_endpoints(
    (visibility, liveness): (&Visibility, &LivenessReport),
    cluster: &ClusterName,
    response: Option<Result<EndpointList, Problem>>,
    list: &mut EndpointList,
) {
    let EndpointList { mut items, warnings } = match response {
        Some(Ok(listed)) => listed,
        Some(Err(_)) => {
            let text = "cannot list endpoints; is it of an earlier release?";
            return list.warnings.push(format!("the gateway of {cluster} {text}"));
        }
        None => {
            let text = "responds, so its endpoints are missing";
            return list.warnings.push(format!("no gateway of {cluster} {text}"));
        }
    };
    list.warnings.extend(warnings.into_iter().take(1));
    // A gateway speaks only for its own cluster.
    items
        .retain(|it| it.cluster == *cluster && visibility.reads_services_in(&it.service.namespace));
    if !items.is_empty() && liveness.agent_contact(cluster).state != ContactState::Connected {
        items.iter_mut().for_each(|endpoint| endpoint.status = EndpointStatus::Unknown);
        let text = "is not connected; these are its last known endpoints";
        list.warnings.push(format!("the agent of {cluster} {text}"));
    }
    let room = limits::ENDPOINTS_LISTED_TOTAL_MAX.saturating_sub(list.items.len());
    if items.len() > room {
        list.warnings.push(format!("the list has no room for all of {cluster}; name a service"));
    }
    list.items.extend(items.into_iter().take(room));
}

/// Uses the thresholds at which `rialto check` warns.
fn status_of(certificate: &CertificateSummary, now: Timestamp) -> CertificateStatus {
    let Some((from, until)) = certificate.not_before.zip(certificate.not_after) else {
        return CertificateStatus::Unusable;
    };
    let margin = match certificate.kind {
        CertificateKind::Ca => limits::CA_EXPIRY_WARNING,
        CertificateKind::Listener | CertificateKind::Component => {
            let last_part = from.age(until) / limits::EDGE_CERTIFICATE_WARNING_DIVISOR;
            last_part.min(limits::EDGE_CERTIFICATE_WARNING_TIME)
        }
    };
    if now < from {
        CertificateStatus::NotYetValid
    } else if now > until {
        CertificateStatus::Expired
    } else if now.age(until) < margin {
        CertificateStatus::Expiring
    } else {
        CertificateStatus::Valid
    }
}

struct Reported<'a> {
    cluster: ClusterName,
    inventory: &'a ClusterInventory,
    /// Whether the agent is connected.
    is_current: bool,
}

/// The inventories of the clusters that the user sees, with a warning for each gap.
fn reported<'a>(
    visibility: &Visibility,
    liveness: &'a LivenessReport,
    warnings: &mut Vec<String>,
) -> Vec<Reported<'a>> {
    let mut all = Vec::new();
    for cluster in visibility.state().clusters().map(|it| it.name.clone()) {
        let is_current = liveness.agent_contact(&cluster).state == ContactState::Connected;
        let inventory = liveness.agent_diagnostics(&cluster).and_then(|it| it.inventory.as_deref());
        let gap = match inventory {
            None if is_current => Some("has sent no list; is it of an earlier release?"),
            None => Some("is not connected, so its cluster is missing"),
            Some(_) if !is_current => Some("is not connected; this is its last report"),
            Some(it) if it.is_truncated => Some("has more than it can report, so some are missing"),
            Some(_) => None,
        };
        warnings.extend(gap.map(|gap| format!("the agent of {cluster} {gap}")));
        all.extend(inventory.map(|inventory| Reported { cluster, inventory, is_current }));
    }
    all
}

#[cfg(test)]
mod tests;
