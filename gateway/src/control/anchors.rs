//! Reads other clusters' trust anchors from the snapshot.

use std::collections::BTreeSet;

use base64::Engine;
use rialto_types::error::Chain;
use rialto_types::id::{ClusterName, TrustDomain};
use rialto_types::snapshot::Snapshot;
use rialto_wire::identity::TrustBundle;

pub(super) fn insert_anchor(bundle: &mut TrustBundle, domain: &TrustDomain, der: &[u8]) {
    if let Err(error) = bundle.insert(domain, der) {
        tracing::warn!(%domain, error = %Chain(&error), "a trust anchor in the snapshot is \
             invalid");
    }
}

pub(super) fn fingerprints(bundle: &TrustBundle) -> BTreeSet<(TrustDomain, String)> {
    let of = |domain: &TrustDomain| {
        let anchors = bundle.anchors(domain).iter();
        anchors.map(|anchor| (domain.clone(), anchor.fingerprint().to_string())).collect::<Vec<_>>()
    };
    bundle.domains().flat_map(of).collect()
}

#[derive(Debug, thiserror::Error)]
#[error("invalid trust anchor of cluster `{0}`: {1}")]
pub(super) struct InvalidAnchor(ClusterName, base64::DecodeError);

pub(super) fn read_anchors(
    snapshot: &Snapshot,
    local_domain: &TrustDomain,
) -> Result<Vec<(TrustDomain, Vec<u8>)>, InvalidAnchor> {
    let mut anchors = Vec::new();
    for entry in snapshot.clusters.values().filter(|entry| entry.trust_domain != *local_domain) {
        for anchor in &entry.anchors {
            let der = base64::engine::general_purpose::STANDARD.decode(anchor);
            let der = der.map_err(|error| InvalidAnchor(entry.name.clone(), error))?;
            anchors.push((entry.trust_domain.clone(), der));
        }
    }
    Ok(anchors)
}
