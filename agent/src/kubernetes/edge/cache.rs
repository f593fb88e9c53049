//! The objects that the edge controller watches, other than routes. Pure.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::edge::{ObjectMeta, ObjectName};
use rialto_types::id::{GatewayName, Namespace};
use serde::Deserialize;
use serde_json::Value;

use crate::kubernetes::object::ObjectKey;
use crate::kubernetes::reflector::{Collection, Delta, WatchUpdate};
use crate::kubernetes::review::edge_object_name;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EdgeKind {
    GatewayClass,
    Gateway,
    ListenerSet,
    ReferenceGrant,
    BackendTlsPolicy,
    Namespace,
    ConfigMap,
    Secret,
    /// The agent's copy of an image pull Secret.
    PullSecret,
    ServiceAccount,
    Service,
    PodDisruptionBudget,
    Deployment,
}

const GATEWAY_API: &str = "/apis/gateway.networking.k8s.io/v1";

impl EdgeKind {
    /// The kinds that the agent creates for a Gateway.
    pub(super) const OWNED: [Self; 6] = [
        Self::Secret,
        Self::PullSecret,
        Self::ServiceAccount,
        Self::Service,
        Self::PodDisruptionBudget,
        Self::Deployment,
    ];

    /// The name, the API's path and the plural.
    fn names(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::GatewayClass => ("GatewayClass", GATEWAY_API, "gatewayclasses"),
            Self::Gateway => ("Gateway", GATEWAY_API, "gateways"),
            Self::ListenerSet => ("ListenerSet", GATEWAY_API, "listenersets"),
            Self::ReferenceGrant => ("ReferenceGrant", GATEWAY_API, "referencegrants"),
            Self::BackendTlsPolicy => ("BackendTLSPolicy", GATEWAY_API, "backendtlspolicies"),
            Self::Namespace => ("Namespace", "/api/v1", "namespaces"),
            Self::ConfigMap => ("ConfigMap", "/api/v1", "configmaps"),
            Self::Secret | Self::PullSecret => ("Secret", "/api/v1", "secrets"),
            Self::ServiceAccount => ("ServiceAccount", "/api/v1", "serviceaccounts"),
            Self::Service => ("Service", "/api/v1", "services"),
            Self::PodDisruptionBudget => {
                ("PodDisruptionBudget", "/apis/policy/v1", "poddisruptionbudgets")
            }
            Self::Deployment => ("Deployment", "/apis/apps/v1", "deployments"),
        }
    }

    pub(super) fn as_str(self) -> &'static str {
        self.names().0
    }

    /// An empty namespace means the whole cluster.
    fn collection_path(self, namespace: &str) -> String {
        let (_, api, plural) = self.names();
        match namespace {
            "" => format!("{api}/{plural}"),
            namespace => format!("{api}/namespaces/{namespace}/{plural}"),
        }
    }

    pub(super) fn path(self, namespace: &str, name: &str) -> String {
        format!("{}/{name}", self.collection_path(namespace))
    }
}

/// What one watch covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub(super) kind: EdgeKind,
    /// Empty except for Secrets.
    pub(super) namespace: Box<str>,
}

impl Source {
    pub(super) fn collection(&self) -> Collection<EdgeObject> {
        let mut paths = vec![self.kind.collection_path(&self.namespace)];
        if self.kind == EdgeKind::ReferenceGrant {
            paths.push(format!("{GATEWAY_API}beta1/referencegrants"));
        }
        if self.kind == EdgeKind::BackendTlsPolicy {
            paths.push(format!("{GATEWAY_API}alpha3/backendtlspolicies"));
        }
        let filter = match self.kind {
            EdgeKind::GatewayClass
            | EdgeKind::Gateway
            | EdgeKind::ListenerSet
            | EdgeKind::ReferenceGrant
            | EdgeKind::BackendTlsPolicy
            | EdgeKind::Namespace => "",
            EdgeKind::ConfigMap => "labelSelector=rialto.dev/edge-parameters&",
            EdgeKind::Secret => "fieldSelector=type%3Dkubernetes.io/tls&",
            EdgeKind::PullSecret => {
                "fieldSelector=type%3Dkubernetes.io/dockerconfigjson&\
                 labelSelector=app.kubernetes.io/name%3Drialto-edge&"
            }
            EdgeKind::ServiceAccount
            | EdgeKind::Service
            | EdgeKind::PodDisruptionBudget
            | EdgeKind::Deployment => "labelSelector=app.kubernetes.io/name%3Drialto-edge&",
        };
        Collection {
            name: self.kind.as_str(),
            paths,
            filter,
            may_be_missing: true,
            // A deleted namespace takes the agent's Role with it, and earlier charts grant no
            // access to the others.
            may_be_forbidden: matches!(
                self.kind,
                EdgeKind::Secret
                    | EdgeKind::PullSecret
                    | EdgeKind::PodDisruptionBudget
                    | EdgeKind::ListenerSet
                    | EdgeKind::BackendTlsPolicy
            ),
            identify: EdgeObject::identify,
        }
    }
}

/// An object of any of the kinds. It has no `Debug`, because it may hold a private key.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct EdgeObject {
    pub(super) metadata: EdgeMetadata,
    pub(super) spec: Value,
    pub(super) status: Value,
    pub(super) data: BTreeMap<String, String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct EdgeMetadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) generation: i64,
    pub(super) resource_version: String,
    pub(super) creation_timestamp: Option<String>,
    pub(super) deletion_timestamp: Option<String>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) owner_references: Vec<Value>,
}

impl EdgeObject {
    pub(super) fn identify(&self) -> (ObjectKey, String) {
        let EdgeMetadata { namespace, name, resource_version, .. } = &self.metadata;
        ((namespace.as_str().into(), name.as_str().into()), resource_version.clone())
    }

    /// `None` for an object without a namespace.
    pub(super) fn name(&self) -> Option<ObjectName> {
        let namespace = self.metadata.namespace.parse().ok()?;
        Some(ObjectName { namespace, name: self.metadata.name.clone() })
    }

    pub(super) fn meta(&self) -> Option<ObjectMeta> {
        let created_at = self.metadata.creation_timestamp.as_deref().and_then(|it| it.parse().ok());
        let annotations = self.metadata.annotations.clone();
        Some(ObjectMeta {
            name: self.name()?,
            created_at: created_at.unwrap_or_default(),
            annotations,
        })
    }

    /// The name of the Gateway for which the agent created this object.
    pub(super) fn owner(&self) -> Option<&str> {
        let EdgeMetadata { labels, owner_references, .. } = &self.metadata;
        labels.get("app.kubernetes.io/name").filter(|name| *name == "rialto-edge")?;
        owner_references.iter().find(|owner| owner["kind"] == "Gateway")?["name"].as_str()
    }
}

pub(super) struct EdgeCache {
    objects: BTreeMap<EdgeKind, BTreeMap<ObjectKey, EdgeObject>>,
    /// The watches that have reported nothing yet.
    unlisted: BTreeSet<Source>,
    /// The namespaces whose Secrets were listed.
    secret_namespaces: BTreeSet<Box<str>>,
    /// The contents of `pullSecretFiles`.
    pub(super) pull_secrets: Vec<Vec<u8>>,
}

impl EdgeCache {
    pub(super) fn new(secret_namespaces: &[Namespace]) -> Self {
        let cluster_wide = [
            EdgeKind::GatewayClass,
            EdgeKind::Gateway,
            EdgeKind::ListenerSet,
            EdgeKind::ReferenceGrant,
            EdgeKind::Namespace,
            EdgeKind::ConfigMap,
            EdgeKind::ServiceAccount,
            EdgeKind::Service,
            EdgeKind::PodDisruptionBudget,
            EdgeKind::Deployment,
        ];
        let cluster_wide = cluster_wide.map(|kind| Source { kind, namespace: Box::default() });
        let secrets = secret_namespaces.iter().flat_map(|namespace| {
            [EdgeKind::Secret, EdgeKind::PullSecret]
                .map(|kind| Source { kind, namespace: namespace.as_str().into() })
        });
        let unlisted = secrets.chain(cluster_wide).collect();
        Self {
            objects: BTreeMap::new(),
            unlisted,
            secret_namespaces: BTreeSet::new(),
            pull_secrets: Vec::new(),
        }
    }

    pub(super) fn unlisted(&self) -> Vec<Source> {
        self.unlisted.iter().cloned().collect()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.unlisted.is_empty()
    }

    /// A failed watch leaves the objects as they were.
    pub(super) fn handle(&mut self, source: &Source, update: WatchUpdate<EdgeObject>) {
        let objects = self.objects.entry(source.kind).or_default();
        match update {
            WatchUpdate::Changed(Delta::All(all)) => {
                objects.retain(|key, _| !source.namespace.is_empty() && key.0 != source.namespace);
                objects.extend(all);
                self.unlisted.remove(source);
                if source.kind == EdgeKind::Secret {
                    self.secret_namespaces.insert(source.namespace.clone());
                }
            }
            WatchUpdate::Changed(Delta::Put(key, object)) => {
                objects.insert(key, object);
            }
            WatchUpdate::Changed(Delta::Deleted(key)) => {
                objects.remove(&key);
            }
            WatchUpdate::Missing => {
                self.unlisted.remove(source);
            }
            WatchUpdate::Watching | WatchUpdate::Failed(_) | WatchUpdate::Unreadable(_) => {}
        }
    }

    pub(super) fn all(&self, kind: EdgeKind) -> impl Iterator<Item = &EdgeObject> {
        self.objects.get(&kind).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn get(&self, kind: EdgeKind, namespace: &str, name: &str) -> Option<&EdgeObject> {
        let key: ObjectKey = (namespace.into(), name.into());
        self.objects.get(&kind)?.get(&key)
    }

    /// The Gateway's Deployment, Service or ServiceAccount.
    pub(super) fn owned(&self, kind: EdgeKind, gateway: &GatewayName) -> Option<&EdgeObject> {
        let found = self.get(kind, gateway.namespace.as_str(), &edge_object_name(gateway));
        found.filter(|it| it.owner() == Some(gateway.name.as_str()))
    }

    pub(super) fn reads_secrets_of(&self, namespace: &Namespace) -> bool {
        self.secret_namespaces.contains(namespace.as_str())
    }
}
