//! Keeps a node's trusted CAs and sealing key in sync with the replicated state.

use rialto_control::state::State;
use rialto_control::state::trust::SealedCa;
use rialto_types::error::Chain;
use rialto_types::id::{ClusterName, TrustDomain};
use rialto_types::resource::cluster::{bridge_trust_domain, trust_domain};
use rialto_wire::identity::{Fingerprint, TrustBundle, trust_digest};

use crate::authority;
use crate::node::Node;

/// The trust domain of a cluster, or of the control plane.
pub(crate) fn domain_of(cluster: Option<&ClusterName>) -> TrustDomain {
    cluster.map_or_else(bridge_trust_domain, trust_domain)
}

/// Every trusted CA of the state; in each trust domain the signing one comes first.
pub(crate) fn trust_bundle(state: &State) -> TrustBundle {
    let mut bundle = TrustBundle::default();
    for (cluster, issuer) in trusted_issuers(state) {
        let domain = &domain_of(cluster);
        let added =
            authority::trust_anchor(domain, issuer).map(|anchor| bundle.insert(domain, &anchor));
        if !matches!(added, Ok(Ok(()))) {
            tracing::error!(%domain, "the stored CA cannot be used");
        }
    }
    bundle
}

/// The digest that components of a cluster, or control plane nodes, should report.
pub(crate) fn expected_digest(bundle: &TrustBundle, cluster: Option<&ClusterName>) -> String {
    let domain = domain_of(cluster);
    let signer = bundle.anchors(&domain).first();
    signer.map(|signer| trust_digest(signer.der(), &domain, bundle)).unwrap_or_default()
}

/// Returns the fingerprint of the cluster's signing CA.
pub(crate) fn anchor_fingerprint(state: &State, name: &ClusterName) -> Option<String> {
    let anchor = authority::trust_anchor(&trust_domain(name), state.cluster(name)?.issuer);
    Some(Fingerprint::of(&anchor.ok()?).to_string())
}

/// Applies each change of the state until dropped.
pub(crate) async fn sync_with_state(node: &Node) {
    let identity = node.members.identity();
    let mut revision = node.store.watch();
    let mut changes = identity.watch();
    let mut trusted: Vec<(Option<ClusterName>, SealedCa)> = Vec::new();
    let mut digest = String::new();
    let mut bundle = TrustBundle::default();
    loop {
        let state = node.store.copy();
        if let Err(error) = node.authority.keys().promote(state.sealing_key_id()) {
            tracing::error!(error = %Chain(&error), "the old sealing key cannot be deleted");
        }
        if !trusted_issuers(&state).eq(trusted.iter().map(|(cluster, ca)| (cluster.as_ref(), ca))) {
            let issuers = trusted_issuers(&state);
            trusted = issuers.map(|(cluster, ca)| (cluster.cloned(), ca.clone())).collect();
            bundle = trust_bundle(&state);
            digest = expected_digest(&bundle, None);
        }
        // While a copy exists, each write has to copy what it changes.
        drop(state);
        // This also runs after a renewal, which may have delivered a stale bundle.
        if !bundle.is_empty() && bundle != *identity.bundle() {
            identity.set_bundle(bundle.clone());
        }
        identity.set_expected_trust(&digest);
        tokio::select! {
            changed = revision.changed() => if changed.is_err() { return },
            Ok(()) = changes.changed() => {}
        }
    }
}

fn trusted_issuers(state: &State) -> impl Iterator<Item = (Option<&ClusterName>, &SealedCa)> {
    let all = state.all_cas();
    all.flat_map(|(cluster, authority)| authority.trusted().map(move |issuer| (cluster, issuer)))
}
