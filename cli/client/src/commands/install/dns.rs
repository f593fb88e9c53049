//! `install dns` and `uninstall dns`: manage the CoreDNS block that forwards federated names to
//! Rialto.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::limits;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Service};
use kube::api::{Patch, PatchParams};
use rialto_types::duration;
use rialto_types::id::Hostname;
use serde_json::json;

use super::cluster::{KubeCluster, KubeOptions};
use super::corefile::{self, Forwarding};
use super::platform::{self, COREFILE, DnsSetup, ManualSteps};
use crate::failure::{CliError, Exit};
use crate::print;

/// Make a Kubernetes cluster's DNS forward `clusterset.local` to Rialto
///
/// Adds one marked block to the top of the Corefile, and waits until a pod can resolve a name. If
/// the platform manages DNS, prints what to do instead.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Also forward these names of ServiceAliases and ExternalServices; earlier ones stay
    #[arg(long = "hostname", value_name = "NAME,…", value_delimiter = ',')]
    hostnames: Vec<Hostname>,
    /// Stop forwarding these names
    #[arg(long = "remove-hostname", value_name = "NAME,…", value_delimiter = ',')]
    removed_hostnames: Vec<Hostname>,
    /// Show the change without making it
    #[arg(long)]
    dry_run: bool,
    /// Write the Corefile even if the platform seems to manage it
    #[arg(long)]
    force: bool,
    /// How long to wait for an answer; 0s does not wait
    #[arg(long, value_name = "DURATION", default_value = "3m", value_parser = duration::parse)]
    wait: Duration,
    #[command(flatten)]
    cluster: KubeOptions,
}

const KUBE_SYSTEM: &str = "kube-system";

pub(crate) async fn install(arguments: &Arguments) -> Result<Exit, CliError> {
    let Arguments { cluster, hostnames, removed_hostnames, dry_run, force, wait } = arguments;
    let cluster = &cluster.clone().connect().await?;
    let proxies = dns_proxy_ip(cluster).await?;
    let found = inspect(cluster).await?;
    let mut forwarded = found.forwarded_hostnames();
    forwarded.extend(hostnames.iter().cloned());
    forwarded.retain(|name| !removed_hostnames.contains(name));
    let forwarding = &Forwarding { proxies, hostnames: forwarded };
    if let Some(ManualSteps { why, instructions: what }) =
        platform::manual_steps(&found, forwarding).filter(|_| !force)
    {
        print::note(&format!("Nothing was changed: {why}. This does the same:\n"));
        print::text(&what)?;
        return Ok(Exit::Partial);
    }
    let (Some(map), Some(before)) = (found.maps.get("coredns"), found.corefile()) else {
        return Err(CliError::failed("there is no Corefile in ConfigMap `kube-system/coredns`"));
    };
    let after = corefile::with_block(before, forwarding).map_err(CliError::caused_by)?;
    if before == after {
        print::note("The block is there already.");
    } else {
        patch_corefile(cluster, map, &after, *dry_run).await?;
        let verb = if *dry_run { "would get" } else { "got" };
        print::note(&format!("ConfigMap kube-system/coredns {verb} this block in front:\n"));
        let rest = corefile::without_block(before).unwrap_or_default();
        print::text(after.strip_suffix(&rest).unwrap_or(&after))?;
    }
    if *dry_run || wait.is_zero() {
        return Ok(Exit::Done);
    }
    if !hostnames.is_empty() {
        print::note("`rialto check` reports each host name until pods get its virtual IP.");
    }
    wait_for_dns(cluster, *wait, corefile::has_reload(&after)).await
}

/// Removes Rialto's block and nothing else.
pub(crate) async fn uninstall(cluster: &KubeCluster, dry_run: bool) -> Result<(), CliError> {
    let map = cluster.namespaced::<ConfigMap>(KUBE_SYSTEM).get_opt("coredns").await?;
    let before = map.as_ref().and_then(|map| Some((map, corefile_of(map)?)));
    let Some((map, before)) = before else {
        print::note("There is no Corefile in ConfigMap kube-system/coredns: nothing to undo.");
        return Ok(());
    };
    let after = corefile::without_block(before).map_err(CliError::caused_by)?;
    if *before == after {
        print::note(
            "ConfigMap kube-system/coredns has no block of Rialto; if `install dns` told you to \
             add one elsewhere, remove it yourself.",
        );
        return Ok(());
    }
    patch_corefile(cluster, map, &after, dry_run).await?;
    let verb = if dry_run { "would be taken" } else { "was taken" };
    print::note(&format!("Rialto's block {verb} out of ConfigMap kube-system/coredns."));
    Ok(())
}

/// Fails if the ConfigMap was modified concurrently.
async fn patch_corefile(
    cluster: &KubeCluster,
    map: &ConfigMap,
    corefile: &str,
    dry_run: bool,
) -> Result<(), CliError> {
    let patch = Patch::Merge(json!({
        "metadata": {"resourceVersion": map.metadata.resource_version},
        "data": {COREFILE: corefile},
    }));
    let written = PatchParams { dry_run, ..PatchParams::apply("rialto-install") };
    let maps = cluster.namespaced::<ConfigMap>(KUBE_SYSTEM);
    maps.patch("coredns", &written, &patch).await?;
    Ok(())
}

fn corefile_of(map: &ConfigMap) -> Option<&String> {
    map.data.as_ref()?.get(COREFILE)
}

/// The ClusterIP of the DNS proxies' Service.
async fn dns_proxy_ip(cluster: &KubeCluster) -> Result<IpAddr, CliError> {
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let name = format!("{release}-dns");
    let service = cluster.namespaced::<Service>(namespace).get_opt(&name).await?;
    let address = service.and_then(|service| service.spec?.cluster_ip?.parse().ok());
    address.ok_or_else(|| {
        let message = format!("there is no Service `{namespace}/{name}`");
        CliError::new(Exit::NotFound, message).with_hint(
            "let the cluster join first: `rialto join kubernetes NAME`; or pass `--release` and \
             `--namespace`",
        )
    })
}

async fn inspect(cluster: &KubeCluster) -> Result<DnsSetup, CliError> {
    let deployments = cluster.namespaced::<Deployment>(KUBE_SYSTEM);
    let mut found = DnsSetup {
        kube_dns: deployments.get_opt("kube-dns").await?.is_some(),
        openshift: cluster.all::<Namespace>().get_opt("openshift-dns").await?.is_some(),
        ..DnsSetup::default()
    };
    for name in platform::MAPS {
        let map = cluster.namespaced::<ConfigMap>(KUBE_SYSTEM).get_opt(name).await?;
        found.maps.extend(map.map(|map| (name.to_owned(), map)));
    }
    Ok(found)
}

/// Queries the cluster's DNS from the agent's pod until it answers steadily.
async fn wait_for_dns(
    cluster: &KubeCluster,
    within: Duration,
    reloads: bool,
) -> Result<Exit, CliError> {
    let when = if reloads {
        "CoreDNS reloads its configuration within a minute or two"
    } else {
        "CoreDNS has no `reload` in its configuration: `kubectl --namespace kube-system rollout \
         restart deployment coredns`"
    };
    let longest = print::format_age(within);
    print::note(&format!("Waiting up to {longest} until a pod gets an answer. {when}."));
    let began = Instant::now();
    let mut answers_since = None;
    loop {
        match cluster.run_in_agent(&["/usr/bin/rialto", "probe-names"]).await {
            Ok(()) => {
                let since = *answers_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= limits::INSTALL_DNS_STEADY_TIME || began.elapsed() >= within {
                    let age = print::format_age(since - began);
                    let text = format!("A pod got a response from the cluster's DNS after {age}.");
                    print::note(&text);
                    return Ok(Exit::Done);
                }
            }
            Err(failure) if began.elapsed() >= within => {
                let hint =
                    format!("{when}; look at its log; `rialto uninstall dns` undoes the change");
                let text = format!("no pod got a response in {longest}: {}", failure.text);
                return Err(CliError::new(Exit::TimedOut, text).with_hint(hint));
            }
            Err(_) => answers_since = None,
        }
        tokio::time::sleep(limits::INSTALL_POLL_INTERVAL).await;
    }
}
