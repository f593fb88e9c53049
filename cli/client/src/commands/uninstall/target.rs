//! Checks that the kubeconfig points to the cluster that a command is meant for.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::ResourceExt;
use kube::api::{ListParams, PartialObjectMeta};
use rialto_control::state::ApplyError;
use rialto_insight::check::text::parse_status;
use rialto_rest::client::{Error, RestClient};
use rialto_types::error::Problem;
use rialto_types::id::ClusterName;
use rialto_types::object::{Document, Key, Kind};
use rialto_types::resource::cluster::{ClusterStatus, ContactState};
use rialto_wire::identity::TrustBundle;

use crate::commands::install::cluster::{KubeCluster, KubeOptions};
use crate::failure::{CliError, Exit};

/// `None` if the federation has no such cluster.
pub(crate) async fn cluster_status(
    client: &RestClient,
    name: &ClusterName,
) -> Result<Option<ClusterStatus>, CliError> {
    Ok(fetch_cluster(client, name).await?.as_ref().and_then(parse_status))
}

/// Fails now if the last step, which deletes the Cluster, would be refused.
pub(super) async fn check_unprotected(
    client: &RestClient,
    name: &ClusterName,
) -> Result<(), CliError> {
    let protected = fetch_cluster(client, name).await?.filter(|it| it.metadata.is_protected());
    let Some(key) = protected.as_ref().and_then(Document::key) else { return Ok(()) };
    Err(Error::Refused(Problem::from(ApplyError::Protected { key }).into()).into())
}

/// Fails while a Gateway has edges. They belong to the Gateway, so they would outlive the release.
pub(super) async fn check_no_edges(cluster: &KubeCluster) -> Result<(), CliError> {
    let edges = ListParams::default().labels("app.kubernetes.io/name=rialto-edge");
    let services = cluster.all::<Service>().list_metadata(&edges).await?;
    let gateway = |service: &PartialObjectMeta<Service>| {
        let name = service.labels().get("gateway.networking.k8s.io/gateway-name")?;
        Some(format!("{}/{name}", service.namespace()?))
    };
    let running = services.iter().filter(|it| it.metadata.deletion_timestamp.is_none());
    let gateways: Vec<String> = running.filter_map(gateway).collect();
    if gateways.is_empty() {
        return Ok(());
    }
    let text = format!("Rialto still serves these Gateways: {}", gateways.join(", "));
    Err(CliError::new(Exit::Conflict, text)
        .with_hint("delete them with kubectl, or move them to another class; nothing was changed"))
}

async fn fetch_cluster(
    client: &RestClient,
    name: &ClusterName,
) -> Result<Option<Document>, CliError> {
    let name = name.as_str().parse().expect("a cluster's name is a resource's");
    match client.get(&Key { kind: Kind::Cluster, namespace: None, name }).await {
        Ok(document) => Ok(Some(document)),
        Err(Error::Refused(problem)) if problem.code.status() == 404 => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Fails if the cluster's connected agent does not run where the kubeconfig points.
pub(crate) async fn check_agent_is_here(
    client: &RestClient,
    cluster: &KubeCluster,
    name: &ClusterName,
) -> Result<(), CliError> {
    let status = cluster_status(client, name).await?;
    let Some(status) = status.filter(|status| status.agent.state == ContactState::Connected) else {
        return Ok(());
    };
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let is_here = match status.examined.and_then(|examined| examined.pod) {
        Some(pod) => cluster.namespaced::<Pod>(namespace).get_opt(&pod).await?.is_some(),
        // An agent of an earlier release does not name its pod. Only one that joined has the CA.
        None => {
            let secrets = cluster.namespaced::<Secret>(namespace);
            let secret = secrets.get_opt(&format!("{release}-agent")).await?;
            let anchors = secret.and_then(|secret| secret.data?.remove("anchors.pem"));
            let anchors = TrustBundle::from_pem(&anchors.unwrap_or_default().0);
            let mut trusted = anchors.fingerprints(&status.trust_domain).into_iter();
            trusted.any(|it| Some(it.to_string()) == status.anchor_fingerprint)
        }
    };
    if is_here {
        return Ok(());
    }
    let text = format!(
        "the agent of `{name}` is connected, and does not run in namespace `{namespace}` of {}",
        cluster.server
    );
    Err(CliError::new(Exit::Conflict, text)
        .with_hint("pass the right `--kubeconfig` or `--context`; nothing was changed"))
}

/// Without a Helm release, an agent that runs came from rendered manifests.
pub(super) async fn check_no_agent_runs(
    cluster: &KubeCluster,
    name: &ClusterName,
) -> Result<(), CliError> {
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let deployments = cluster.namespaced::<Deployment>(namespace);
    if deployments.get_opt(&format!("{release}-agent")).await?.is_none() {
        return Ok(());
    }
    let text = format!("Rialto runs in namespace `{namespace}`, but Helm did not install it");
    Err(CliError::new(Exit::Conflict, text).with_hint(format!(
        "run `rialto drain {name}`, delete its manifests with kubectl or in Git, then run this \
         command again; nothing was changed"
    )))
}
