//! Removes the agent's conditions from users' ServiceExports, and leaves the rest of those objects
//! unchanged.

use std::collections::BTreeSet;

use kube::api::{Patch, PatchParams};
use serde::Deserialize;
use serde_json::{Value, json};

use super::KubeCluster;
use crate::failure::CliError;

const KIND: &str = "ServiceExport";
/// The agent's name as a field manager.
const MANAGER: &str = "rialto-agent";

/// Removes the agent's conditions from all exports, and returns the exports that had any. A
/// concurrent write can defeat the patch, so only the next call confirms the removal.
pub(super) async fn clear_conditions(cluster: &KubeCluster) -> Result<Vec<String>, CliError> {
    let Some((kind, exports)) = cluster.list_mcs(KIND).await? else {
        return Ok(Vec::new());
    };
    let unreadable = |error| CliError::failed(format!("a {KIND} cannot be read: {error}"));
    let mut had = Vec::new();
    for export in exports {
        let export: ExportObject =
            serde_json::to_value(export).and_then(serde_json::from_value).map_err(unreadable)?;
        let Some(patch) = export.removal_patch() else { continue };
        let ExportObjectMeta { namespace, name, .. } = &export.metadata;
        let objects = cluster.dynamic(&kind, namespace);
        let patch = Patch::Merge(patch);
        match objects.patch_status(name, &PatchParams::default(), &patch).await {
            // Somebody changed or deleted it after it was read.
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
            patched => drop(patched?),
        }
        had.push(format!("{KIND} {namespace}/{name}"));
    }
    Ok(had)
}

#[derive(Deserialize)]
struct ExportObject {
    metadata: ExportObjectMeta,
    #[serde(default)]
    status: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExportObjectMeta {
    namespace: String,
    name: String,
    resource_version: String,
    #[serde(default)]
    managed_fields: Vec<ManagedFieldsEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ManagedFieldsEntry {
    #[serde(default)]
    manager: String,
    #[serde(default)]
    fields_v1: Value,
}

impl ExportObject {
    /// The merge patch that keeps only other managers' conditions, guarded by the resource version;
    /// `None` if the agent set none.
    fn removal_patch(&self) -> Option<Value> {
        let ours = self.agent_condition_types();
        let current = self.status["conditions"].as_array()?;
        let is_ours =
            |condition: &&Value| condition["type"].as_str().is_some_and(|kind| ours.contains(kind));
        if !current.iter().any(|condition| is_ours(&condition)) {
            return None;
        }
        let others: Vec<&Value> = current.iter().filter(|condition| !is_ours(condition)).collect();
        let is_all = self.status.as_object().is_some_and(|status| status.len() == 1);
        let status = match (others.is_empty(), is_all) {
            (true, true) => Value::Null,
            (true, false) => json!({"conditions": null}),
            (false, _) => json!({"conditions": others}),
        };
        let version = &self.metadata.resource_version;
        Some(json!({"metadata": {"resourceVersion": version}, "status": status}))
    }

    /// The condition types that `managedFields` attributes to the agent.
    fn agent_condition_types(&self) -> BTreeSet<String> {
        let managed = self.metadata.managed_fields.iter();
        let conditions = managed
            .filter(|managed| managed.manager == MANAGER)
            .filter_map(|managed| managed.fields_v1["f:status"]["f:conditions"].as_object());
        // A list's item is named by its key: `k:{"type":"Ready"}`.
        let kind = |key: &String| -> Option<String> {
            let key: Value = serde_json::from_str(key.strip_prefix("k:")?).ok()?;
            Some(key["type"].as_str()?.to_owned())
        };
        conditions.flat_map(|conditions| conditions.keys()).filter_map(kind).collect()
    }
}

#[cfg(test)]
mod tests;
