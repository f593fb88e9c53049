//! Checks of edge gateways. Their single processes are checked with all other subscribers.

use rialto_control::liveness::{EdgeCount, count_edges};
use rialto_types::api::FederationStatus;
use rialto_types::format::Format;
use rialto_types::id::Role;
use rialto_types::resource::cluster::{ContactState, SubscriberStatus};

use super::{CheckOutcome, Level};

const GROUP: &str = "edge gateways";

pub(super) fn check_edges(status: &FederationStatus) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for ((gateway, cluster), EdgeCount { connected, total }) in count_edges(&status.subscribers) {
        if connected == total {
            let text = format!("{gateway} in {cluster}: {connected} of {total} connected");
            findings.push(CheckOutcome::new(GROUP, Level::Good, text));
        }
    }
    for gateway in status.subscribers.iter().filter(|it| refuses_edges(status, it)) {
        let SubscriberStatus { cluster, id, .. } = gateway;
        let text = format!(
            "gateway {id} of {cluster} runs an older release and refuses calls from the edge \
             gateways of other clusters"
        );
        let finding = CheckOutcome::new(GROUP, Level::Warning, text)
            .with_subject(format!("gateway {cluster}/{id}"))
            .with_fix(format!("upgrade {id}; until then edges cannot use it to reach {cluster}"));
        findings.push(finding);
    }
    findings
}

/// Whether this is a gateway that an edge may dial, and that does not know an edge's certificate.
/// An edge calls the endpoints of its own cluster directly.
fn refuses_edges(status: &FederationStatus, gateway: &SubscriberStatus) -> bool {
    gateway.role == Role::Gateway
        && gateway.contact.state == ContactState::Connected
        && gateway.format.is_some_and(|format| Format::from(format) < Format::EIGHTH)
        && status.clusters.iter().any(|it| it.name == gateway.cluster && it.exports > 0)
        && status
            .subscribers
            .iter()
            .any(|it| it.role == Role::Edge && it.cluster != gateway.cluster)
}
