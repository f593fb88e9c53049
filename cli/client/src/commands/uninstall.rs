//! `uninstall`: removes Rialto from a Kubernetes cluster.

use std::fmt;
use std::time::Instant;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, ObjectMeta, PartialObjectMeta};
use kube::{Api as Objects, Resource, ResourceExt};
use rialto_rest::client::{Error, RestClient, WriteOptions};
use rialto_types::id::ClusterName;
use rialto_types::object::{Key, Kind};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::ApiOptions;
use super::install::cluster::{KubeCluster, KubeOptions};
use super::install::dns;
use crate::confirm::ConfirmOptions;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print;

mod exports;
mod statuses;
pub(super) mod target;

/// Remove Rialto from a cluster
#[derive(Debug, clap::Subcommand)]
pub enum UninstallCommand {
    /// Remove the block that `install dns` added to the Corefile
    Dns(Dns),
    /// Remove a Kubernetes cluster from the federation, and Rialto from the cluster
    Kubernetes(Box<UninstallKubernetes>),
}

#[derive(Debug, clap::Args)]
pub struct Dns {
    /// Show what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: KubeOptions,
}

/// Remove a Kubernetes cluster from the federation, and Rialto from the cluster
///
/// Drains the cluster, undoes `install dns`, uninstalls the release, waits until everything that
/// the agent created is gone, removes its conditions from your exports, routes and policies, and
/// deletes the Cluster. The CRDs and the objects that you created stay. After a plain
/// `helm uninstall`, it does the remaining steps.
#[derive(Debug, clap::Args)]
#[command(mut_arg("rialto_context", crate::commands::connect::beside_kube_context))]
pub struct UninstallKubernetes {
    /// The cluster's name in the federation
    #[arg(value_name = "NAME")]
    name: ClusterName,
    /// Show what would be done, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Keep the Cluster in the federation, for a later reinstall
    #[arg(long)]
    keep_cluster: bool,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    consent: ConfirmOptions,
    #[command(flatten)]
    cluster: KubeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(command: UninstallCommand) -> Result<Exit, CliError> {
    match command {
        UninstallCommand::Dns(Dns { dry_run, cluster }) => {
            dns::uninstall(&cluster.connect().await?, dry_run).await.map(|()| Exit::Done)
        }
        UninstallCommand::Kubernetes(arguments) => uninstall_kubernetes(*arguments).await,
    }
}

async fn uninstall_kubernetes(arguments: UninstallKubernetes) -> Result<Exit, CliError> {
    let UninstallKubernetes { name, dry_run, keep_cluster, reason, consent, cluster, api } =
        arguments;
    let cluster = cluster.connect().await?;
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let is_installed = is_installed(&cluster, &name).await?;
    let (client, _) = api.client_and_printer()?;
    if !is_installed {
        target::check_no_agent_runs(&cluster, &name).await?;
    }
    target::check_no_edges(&cluster).await?;
    if !keep_cluster {
        target::check_unprotected(&client, &name).await?;
        target::check_agent_is_here(&client, &cluster, &name).await?;
    }
    if !dry_run {
        let then = if keep_cluster { "stay in" } else { "be drained and deleted from" };
        consent.ask(&format!(
            "Release `{namespace}/{release}` and its DNS block will be removed from {}. Cluster \
             {name} will {then} the federation.",
            cluster.server
        ))?;
    }
    if !keep_cluster && !dry_run {
        drain(&client, &name, reason.clone()).await?;
    }
    dns::uninstall(&cluster, dry_run).await?;
    match (is_installed, dry_run) {
        (false, _) => print::note(&format!("There is no release `{release}` in `{namespace}`.")),
        (true, true) => print::note(&format!("Release `{namespace}/{release}` would go.")),
        (true, false) => {
            print::note("Its gateways let open connections end first.");
            cluster.helm(&uninstall_args(namespace, release)).await?;
            print::note(&format!("Release `{namespace}/{release}` is gone."));
        }
    }
    if !dry_run {
        finish_cleanup(&cluster).await?;
    }
    if keep_cluster {
        return Ok(Exit::Done);
    }
    let object = name.as_str().parse().expect("a cluster's name is a resource's");
    let key = Key { kind: Kind::Cluster, namespace: None, name: object };
    let options = WriteOptions { dry_run, reason, ..WriteOptions::default() };
    let verb = if dry_run { "would be" } else { "was" };
    match client.delete(&key, &options).await {
        Ok(_) => print::note(&format!("Cluster {name} {verb} taken out of the federation.")),
        Err(Error::Refused(problem)) if problem.code.status() == 404 => {
            print::note(&format!("The federation has no Cluster {name}."));
        }
        Err(error) => return Err(error.into()),
    }
    Ok(Exit::Done)
}

/// Moves traffic away before the gateways stop. Services that exist only here become unavailable.
async fn drain(
    client: &RestClient,
    name: &ClusterName,
    reason: Option<String>,
) -> Result<(), CliError> {
    let options = WriteOptions { reason, ..WriteOptions::default() };
    match client.set_drained(name, true, &options).await {
        Ok(_) => print::note(&format!("Cluster {name} is drained.")),
        Err(Error::Refused(problem)) if problem.code.status() == 404 => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Whether the release is installed. Fails if it belongs to a different cluster.
pub(super) async fn is_installed(
    cluster: &KubeCluster,
    name: &ClusterName,
) -> Result<bool, CliError> {
    #[derive(Deserialize)]
    struct Release {
        name: String,
    }
    #[derive(Deserialize)]
    struct Values {
        cluster: String,
    }
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let unreadable = |error| CliError::failed(format!("cannot parse helm's output: {error}"));
    let filter = format!("^{release}$");
    let list = cluster.helm(&list_args(namespace, &filter)).await?;
    let releases: Vec<Release> = serde_json::from_str(&list).map_err(unreadable)?;
    if !releases.iter().any(|it| it.name == *release) {
        return Ok(false);
    }
    let values = cluster.helm(&values_args(namespace, release)).await?;
    let values: Values = serde_json::from_str(&values).map_err(unreadable)?;
    if values.cluster != name.as_str() {
        let text =
            format!("this kubeconfig leads to cluster `{}`, not to `{name}`", values.cluster);
        return Err(CliError::new(Exit::Conflict, text)
            .with_hint("pass the right `--kubeconfig` or `--context`; nothing was changed"));
    }
    Ok(true)
}

/// The Helm arguments that list the releases matching `filter`, in any state.
fn list_args<'a>(namespace: &'a str, filter: &'a str) -> Vec<&'a str> {
    let base = ["list", "--namespace", namespace, "--filter", filter, "--output=json"];
    // By default Helm 3 lists only deployed and failed releases, and Helm 4 has no `--all`.
    let states = ["--deployed", "--failed", "--pending", "--uninstalling"];
    base.into_iter().chain(states).collect()
}

fn values_args<'a>(namespace: &'a str, release: &'a str) -> Vec<&'a str> {
    vec!["get", "values", release, "--namespace", namespace, "--output=json"]
}

fn uninstall_args<'a>(namespace: &'a str, release: &'a str) -> Vec<&'a str> {
    vec!["uninstall", release, "--namespace", namespace, "--wait"]
}

/// Waits for Kubernetes' garbage collection, and removes what that misses: the agent's conditions
/// on users' objects.
async fn finish_cleanup(cluster: &KubeCluster) -> Result<(), CliError> {
    let began = Instant::now();
    loop {
        let mut left = managed_objects::<Service>("service", cluster.all()).await?;
        left.extend(managed_objects::<EndpointSlice>("endpointslice", cluster.all()).await?);
        let imports = cluster.list_mcs("ServiceImport").await?;
        let imports = imports.map(|(_, imports)| imports).unwrap_or_default();
        left.extend(imports.iter().filter(|it| is_agent_managed(&it.metadata)).map(|it| {
            format!("serviceimport {}/{}", it.namespace().unwrap_or_default(), it.name_any())
        }));
        left.extend(exports::clear_conditions(cluster).await?);
        left.extend(statuses::clear(cluster).await?);
        if left.is_empty() {
            print::note("Everything that the agent made is gone.");
            return Ok(());
        }
        if began.elapsed() > limits::CLEANUP_TIMEOUT {
            let text = format!("what the agent made or wrote is still in {}", left.join(", "));
            return Err(CliError::new(Exit::TimedOut, text).with_hint(
                "is kube-controller-manager running, and no agent of another release? see them \
                 with kubectl",
            ));
        }
        tokio::time::sleep(limits::INSTALL_POLL_INTERVAL).await;
    }
}

const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "rialto-agent");

fn is_agent_managed(metadata: &ObjectMeta) -> bool {
    let labels = metadata.labels.as_ref();
    labels.and_then(|labels| labels.get(MANAGED_BY.0)).is_some_and(|by| by == MANAGED_BY.1)
}

/// Lists the objects of one kind that the agent created.
async fn managed_objects<K>(kind: &str, objects: Objects<K>) -> Result<Vec<String>, CliError>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + fmt::Debug,
{
    let ours = ListParams::default().labels(&format!("{}={}", MANAGED_BY.0, MANAGED_BY.1));
    let list = objects.list_metadata(&ours).await?;
    let name = |it: PartialObjectMeta<K>| {
        format!("{kind} {}/{}", it.namespace().unwrap_or_default(), it.name_any())
    };
    Ok(list.items.into_iter().map(name).collect())
}

#[cfg(test)]
mod tests;
