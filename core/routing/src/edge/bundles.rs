//! Resolves references to CA certificates.

use rialto_types::edge::{ObjectName, ObjectRef};
use rialto_types::id::Namespace;

use super::inputs::CaBundles;

#[derive(Debug, thiserror::Error)]
pub(super) enum BundleError {
    #[error("`{0}` is not of kind ConfigMap; put the CA certificates into one, as `ca.crt`")]
    Kind(String),
    #[error(
        "ConfigMap {0} does not exist, the agent may not read it, or its `ca.crt` is not at most \
         64 KiB of certificates in PEM"
    )]
    Unusable(ObjectName),
}

pub(super) fn find<'a>(
    reference: &ObjectRef,
    namespace: &Namespace,
    bundles: &'a CaBundles,
) -> Result<&'a str, BundleError> {
    if !reference.group.is_empty() || reference.kind.as_deref() != Some("ConfigMap") {
        return Err(BundleError::Kind(reference.name.clone()));
    }
    let name = reference.target(namespace);
    bundles.get(&name).map(|pem| &**pem).ok_or(BundleError::Unusable(name))
}
