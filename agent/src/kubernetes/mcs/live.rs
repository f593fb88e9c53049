//! The live MCS objects, and the marks by which the agent recognizes its own and detects changes.

use std::collections::BTreeMap;

use rialto_wire::digest::{hex, sha256};
use serde::Deserialize;
use serde_json::{Value, json};

use super::MANAGER;
use crate::kubernetes::object::Condition;
use crate::kubernetes::owner::OwnerRef;

/// The annotation with a hash of the applied manifest, used to detect changes.
const DIGEST_KEY: &str = "rialto.dev/digest";
/// The label that names the tool which manages an object.
pub(super) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// A ServiceImport.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct LiveImport {
    pub(super) metadata: LiveMetadata,
    #[serde(default)]
    pub(super) spec: Value,
    #[serde(default)]
    pub(super) status: LiveStatus,
}

/// An EndpointSlice.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LiveSlice {
    pub(super) metadata: LiveMetadata,
    #[serde(default)]
    address_type: Value,
    #[serde(default)]
    endpoints: Value,
    #[serde(default)]
    ports: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct LiveMetadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) generation: i64,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    managed_fields: Vec<ManagedField>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ManagedField {
    manager: String,
    subresource: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct LiveStatus {
    pub(super) endpoint_slice_objects: String,
    pub(super) clusters: Vec<LiveCluster>,
    pub(super) conditions: Vec<Condition>,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct LiveCluster {
    pub(super) cluster: String,
}

impl LiveMetadata {
    pub(super) fn key(&self) -> (String, String) {
        (self.namespace.clone(), self.name.clone())
    }

    /// Whether the agent created the object, even if its label was removed.
    pub(super) fn is_ours(&self) -> bool {
        self.labels.get(MANAGED_BY).is_some_and(|by| by == MANAGER)
            || self.managers().any(|field| field.manager == MANAGER)
    }

    /// The field manager that created the object.
    pub(super) fn manager(&self) -> String {
        let maker = self.managers().next().map(|field| field.manager.clone());
        maker.unwrap_or_else(|| "unknown".into())
    }

    fn managers(&self) -> impl Iterator<Item = &ManagedField> {
        self.managed_fields.iter().filter(|field| field.subresource.is_empty())
    }

    fn has_digest_of(&self, manifest: &Value) -> bool {
        let digest = manifest["metadata"]["annotations"][DIGEST_KEY].as_str();
        self.annotations.get(DIGEST_KEY).map(String::as_str) == digest
    }
}

impl LiveImport {
    /// Whether the object was applied from `manifest` and is unchanged.
    pub(super) fn matches(&self, manifest: &Value) -> bool {
        self.metadata.has_digest_of(manifest) && self.spec == manifest["spec"]
    }
}

impl LiveSlice {
    pub(super) fn matches(&self, manifest: &Value) -> bool {
        self.metadata.has_digest_of(manifest)
            && self.address_type == manifest["addressType"]
            && self.endpoints == manifest["endpoints"]
            && self.ports == manifest["ports"]
    }
}

/// Adds the owner reference and the digest annotation.
pub(super) fn with_digest(mut object: Value, owner: Option<&OwnerRef>) -> Value {
    if let Some(owner) = owner {
        object["metadata"]["ownerReferences"] = owner.references();
    }
    let bytes = serde_json::to_vec(&object).expect("objects have text keys");
    object["metadata"]["annotations"][DIGEST_KEY] = json!(&hex(&sha256(&bytes))[..16]);
    object
}
