//! What the agent has read for its edges, from Kubernetes or from files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rialto_types::edge::{
    AllowedNamespaces, CertificateFiles, EdgeRoute, EdgeSettings, Gateway, ListenerSet,
    NamespacesFrom, ObjectName, ReferenceGrant,
};
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::resource::service::ServicePort;

/// Shared between compilations for as long as no service changes.
pub type PortsByService = Arc<BTreeMap<ServiceName, Vec<ServicePort>>>;

/// The CA certificates in PEM of each ConfigMap whose `ca.crt` is valid.
pub type CaBundles = Arc<BTreeMap<ObjectName, Arc<str>>>;

/// The input of [`super::compile`]. The order of the lists does not matter.
#[derive(Debug, Clone, Default)]
pub struct EdgeInputs {
    /// Only the Gateways of Rialto's classes. Routes get no status for any other parent.
    pub gateways: Vec<Gateway>,
    pub listener_sets: Vec<ListenerSet>,
    pub routes: Vec<Arc<EdgeRoute>>,
    pub grants: Vec<ReferenceGrant>,
    /// The labels of namespaces. `kubernetes.io/metadata.name` is implied.
    pub namespaces: BTreeMap<Namespace, BTreeMap<String, String>>,
    /// The cluster's Services, exported or not, with their TCP and UDP ports.
    pub services: PortsByService,
    /// The services that the cluster imports, with their ports. `None` while they are unknown,
    /// which leaves references to them resolved. Only statuses depend on it.
    pub imports: Option<PortsByService>,
    /// The Services whose `cluster.local` name leads to their import, as no local pod is ready.
    pub failing_over: BTreeSet<ServiceName>,
    /// For each Secret of [`super::permitted_secrets`] that exists: where the edge finds its files,
    /// or why it is no certificate.
    pub secrets: BTreeMap<ObjectName, Result<CertificateFiles, SecretError>>,
    /// The data of the ConfigMaps that Gateways name in `infrastructure.parametersRef`.
    pub config_maps: BTreeMap<ObjectName, BTreeMap<String, String>>,
    pub bundles: CaBundles,
    /// The TCP port of the edges' health endpoints and metrics, where the agent knows it.
    pub admin_port: Option<u16>,
    /// The settings of the tables in use. They stand in for invalid ones that restrict nobody.
    pub served_settings: BTreeMap<ObjectName, EdgeSettings>,
}

/// The label that Kubernetes gives every namespace.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

impl EdgeInputs {
    /// Whether `allowed`, a field of an object in the namespace `own`, selects `other`'s namespace.
    pub(super) fn allows(
        &self,
        allowed: &AllowedNamespaces,
        own: &Namespace,
        other: &ObjectName,
    ) -> bool {
        let namespace = &other.namespace;
        let label = |key: &str| match key {
            NAME_LABEL => Some(namespace.as_str()),
            _ => self.namespaces.get(namespace)?.get(key).map(String::as_str),
        };
        match allowed.from {
            NamespacesFrom::All => true,
            NamespacesFrom::Same => namespace == own,
            NamespacesFrom::Selector => {
                allowed.selector.as_ref().is_some_and(|it| it.matches(label))
            }
            NamespacesFrom::None => false,
        }
    }
}

/// Why a Secret is no certificate. It quotes nothing of the Secret, because it ends up in a status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    #[error("its name may have only letters, digits, dashes and dots")]
    Name,
    #[error(
        "the agent may not copy the Secret `{secret}`; list the namespaces `{}` and `{}` in the \
         chart's `edge.secretNamespaces`",
        .secret.namespace, .gateway.namespace
    )]
    NotCopied { secret: ObjectName, gateway: ObjectName },
    #[error("`tls.crt` is not a certificate in PEM")]
    Certificate,
    #[error("`tls.key` is not a private key in PEM")]
    Key,
    #[error("`tls.key` does not match `tls.crt`, or is of an unsupported type")]
    Mismatch,
}
