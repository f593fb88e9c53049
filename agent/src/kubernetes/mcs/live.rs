//! The live MCS objects, reduced to the fields that decide what to write. Pure.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::MANAGER;
use super::desired::{DIGEST, MANAGED_BY};
use crate::kubernetes::object::Condition;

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
        let digest = manifest["metadata"]["annotations"][DIGEST].as_str();
        self.annotations.get(DIGEST).map(String::as_str) == digest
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
