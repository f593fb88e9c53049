//! Collects what `rialto get gateways` and `rialto get certificates` list for this cluster.

use std::collections::{BTreeMap, BTreeSet};

use rialto_routing::edge::EdgeCompilation;
use rialto_types::id::GatewayName;
use rialto_types::inventory::{CertificateKind, CertificateSummary, ClusterInventory};
use tokio::sync::watch;

use crate::limits;

/// The parts of the inventory, as their sources deliver them.
#[derive(Debug, Default)]
pub struct Inventory {
    /// Without certificates.
    edges: ClusterInventory,
    /// Those of connected components, by stream id.
    certificates: BTreeMap<u64, Vec<CertificateSummary>>,
}

impl Inventory {
    /// `own` is the agent's certificate. What several edges of a Gateway share is listed once.
    pub(crate) fn to_report(&self, own: CertificateSummary) -> ClusterInventory {
        let all = self.certificates.values().flatten().cloned().chain([own]);
        let certificates = BTreeSet::from_iter(all).into_iter().collect();
        ClusterInventory { certificates, ..self.edges.clone() }.truncated(1)
    }
}

#[derive(Debug, Clone, Default)]
pub struct InventorySender(watch::Sender<Inventory>);

impl InventorySender {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Inventory> {
        self.0.subscribe()
    }

    /// Marks the Gateways as unknown until their first compilation.
    pub(crate) fn expect_gateways(&self) {
        self.0.send_modify(|inventory| inventory.edges.is_pending = true);
    }

    pub(crate) fn set_gateways(&self, compilation: &EdgeCompilation) {
        let (gateways, routes) = (compilation.gateway_summaries(), compilation.route_summaries());
        let edges = ClusterInventory { gateways, routes, ..ClusterInventory::default() };
        let edges = edges.truncated(1);
        self.0.send_if_modified(|it| std::mem::replace(&mut it.edges, edges) != it.edges);
    }

    /// Records what a component sent. An edge may run in any team's namespace, so the agent decides
    /// whose certificates they are.
    pub(crate) fn set_certificates(&self, stream: u64, gateway: Option<&GatewayName>, json: &[u8]) {
        let mut all: Vec<CertificateSummary> = serde_json::from_slice(json).unwrap_or_default();
        all.retain(|it| it.kind != CertificateKind::Ca);
        all.truncate(limits::COMPONENT_CERTIFICATES_MAX);
        for certificate in &mut all {
            certificate.gateway = gateway.cloned();
            let name = certificate.name.chars().take(limits::ERROR_TEXT_CHARS_MAX);
            certificate.name = name.collect();
        }
        self.0.send_if_modified(|it| it.certificates.insert(stream, all.clone()) != Some(all));
    }

    pub(crate) fn remove_certificates(&self, stream: u64) {
        self.0.send_if_modified(|inventory| inventory.certificates.remove(&stream).is_some());
    }
}
