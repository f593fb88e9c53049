//! What `rialto check` and the web UI say about the path between two clusters.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, InstanceId, Role};
use rialto_types::resource::cluster::{GatewayAddress, SubscriberStatus};
use rialto_types::traffic::LinkRates;

/// A cluster and its gateways.
pub(crate) type ClusterGateways<'a> = (&'a ClusterName, &'a [GatewayAddress]);

/// An edge's connections carry only its own calls, so they do not connect its cluster.
pub(crate) struct EdgeProcesses<'a>(BTreeSet<(&'a ClusterName, &'a InstanceId)>);

impl<'a> EdgeProcesses<'a> {
    /// An edge that has the ID of a gateway of its cluster cannot be told from it.
    pub(crate) fn new(subscribers: impl Iterator<Item = &'a SubscriberStatus> + Clone) -> Self {
        let with_role = |role: Role| -> BTreeSet<_> {
            let subscribers = subscribers.clone().filter(|it| it.role == role);
            subscribers.map(|it| (&it.cluster, &it.id)).collect()
        };
        Self(&with_role(Role::Edge) - &with_role(Role::Gateway))
    }

    pub(crate) fn owns(&self, link: &LinkRates) -> bool {
        self.0.contains(&(&link.from, &link.from_gateway))
    }
}

/// How to connect two clusters that have no connection.
pub(crate) fn connection_fix(left: ClusterGateways<'_>, right: ClusterGateways<'_>) -> String {
    let is_outbound_only = |(_, gateways): ClusterGateways<'_>| {
        !gateways.is_empty() && gateways.iter().all(GatewayAddress::is_outbound_only)
    };
    let one_way = |(from, _): ClusterGateways<'_>, (to, gateways): ClusterGateways<'_>| {
        format!(
            "{from} is outbound only, so its firewall or proxy must let it reach {to} at {}",
            addresses(gateways)
        )
    };
    match (is_outbound_only(left), is_outbound_only(right)) {
        (true, true) => {
            "both are outbound only, so both must be connected to the same gateway of a \
                         cluster with `spec.relay: true`"
                .into()
        }
        (true, false) => one_way(left, right),
        (false, true) => one_way(right, left),
        (false, false) => format!(
            "allow UDP or TCP in at least one direction: {} is at {}, {} at {}",
            left.0,
            addresses(left.1),
            right.0,
            addresses(right.1)
        ),
    }
}

pub(crate) fn addresses<'a>(gateways: impl IntoIterator<Item = &'a GatewayAddress>) -> String {
    let addresses: Vec<String> = gateways.into_iter().map(GatewayAddress::address_text).collect();
    if addresses.is_empty() { "no address".to_owned() } else { addresses.join(", ") }
}

/// The clusters that relay these connected links; none if any of the links is direct.
pub(crate) fn relays<'a>(links: impl Iterator<Item = &'a LinkRates>) -> Vec<ClusterName> {
    let relays: Option<BTreeSet<ClusterName>> = links.map(|link| link.relay.clone()).collect();
    relays.into_iter().flatten().collect()
}

/// As `relayed by hub`; `None` without relays.
pub(crate) fn relays_text(relays: &[ClusterName]) -> Option<String> {
    let names: Vec<&str> = relays.iter().map(ClusterName::as_str).collect();
    (!names.is_empty()).then(|| format!("relayed by {}", names.join(", ")))
}
