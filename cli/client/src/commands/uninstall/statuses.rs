//! Removes the agent's status from users' routes and policies, which would otherwise look ready.

use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use rialto_control::statement_sync::status_without_agent;
use rialto_types::resource::statement::STATED_KINDS;
use serde_json::json;

use super::KubeCluster;
use crate::failure::CliError;

/// Returns the objects that had a status of the agent. A concurrent write can defeat the patch, so
/// only the next call confirms the removal.
pub(super) async fn clear(cluster: &KubeCluster) -> Result<Vec<String>, CliError> {
    let mut had = Vec::new();
    for kind in STATED_KINDS {
        let listed = cluster.list_custom(kind.as_str(), kind.api_versions()).await?;
        let Some((resource, objects)) = listed else { continue };
        for object in objects {
            let Some(status) = status_without_agent(kind, &object.data["status"]) else { continue };
            let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
            let metadata = json!({"resourceVersion": object.resource_version()});
            let patch = Patch::Merge(json!({"metadata": metadata, "status": status}));
            let api = cluster.dynamic(&resource, &namespace);
            match api.patch_status(&name, &PatchParams::default(), &patch).await {
                // Somebody changed or deleted it after it was read.
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
                patched => drop(patched?),
            }
            let separator = if kind.is_namespaced() { "/" } else { "" };
            had.push(format!("{kind} {namespace}{separator}{name}"));
        }
    }
    Ok(had)
}
