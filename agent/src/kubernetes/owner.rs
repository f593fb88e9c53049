//! Owner references, so that Kubernetes garbage-collects the objects that the agent writes.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api::{Error, KubeClient};

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct OwnerRef {
    pub(super) api_version: String,
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) uid: String,
}

#[derive(Deserialize)]
struct OwnerObject {
    metadata: OwnerMetadata,
}

#[derive(Deserialize)]
struct OwnerMetadata {
    uid: String,
}

impl OwnerRef {
    /// A ClusterRole is cluster-scoped, so it can own objects in any namespace.
    pub(super) async fn cluster_role(api: &KubeClient, name: &str) -> Result<Self, Error> {
        let version = "rbac.authorization.k8s.io/v1";
        let path = format!("/apis/{version}/clusterroles/{name}");
        Self::fetch(api, version, "ClusterRole", name, &path).await
    }

    pub(super) async fn lease(
        api: &KubeClient,
        namespace: &str,
        name: &str,
    ) -> Result<Self, Error> {
        let version = "coordination.k8s.io/v1";
        let path = format!("/apis/{version}/namespaces/{namespace}/leases/{name}");
        Self::fetch(api, version, "Lease", name, &path).await
    }

    async fn fetch(
        api: &KubeClient,
        version: &str,
        kind: &'static str,
        name: &str,
        path: &str,
    ) -> Result<Self, Error> {
        let object: OwnerObject = api.get(path).await?;
        Ok(Self { api_version: version.into(), kind, name: name.into(), uid: object.metadata.uid })
    }

    /// Returns an `ownerReferences` list with only this owner.
    pub(super) fn references(&self) -> Value {
        json!([self])
    }
}
