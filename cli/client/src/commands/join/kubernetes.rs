//! `join kubernetes`: installs the chart, or prints a Helm command or Secret for doing so.

use std::time::Instant;

use rialto_rest::client::{Error, RestClient, WriteOptions};
use rialto_types::api::Precondition;
use rialto_types::duration;
use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::object::{Metadata, Resource, Spec};
use rialto_types::resource::cluster::{
    ClusterSpec, ContactState, JoinRole, JoinTokenIssued, JoinTokenRequest, Platform,
};
use rialto_wire::identity::file;
use serde_json::json;

use super::{TokenOptions, check_ttl, warn_of_loopback};
use crate::commands::ApiOptions;
use crate::commands::install::cluster::{KubeCluster, KubeOptions};
use crate::commands::uninstall::is_installed;
use crate::commands::uninstall::target::{check_agent_is_here, cluster_status};
use crate::confirm::ConfirmOptions;
use crate::failure::{CliError, Exit};
use crate::generate::charts;
use crate::{limits, print};

/// Add a Kubernetes cluster to the federation
///
/// Creates the Cluster if it does not exist. Without `--install` or `--secret`, prints a Helm
/// command with a single-use token.
#[derive(Debug, clap::Args)]
#[command(mut_arg("rialto_context", crate::commands::connect::beside_kube_context))]
#[command(after_help = "\
Examples:
  rialto join kubernetes east --context east --install --set image.repository=example.net/rialto
  rialto join kubernetes east --secret | kubectl --context east apply -f -")]
pub struct Arguments {
    /// The cluster that joins
    #[arg(value_name = "NAME")]
    cluster: ClusterName,
    /// Show the plan, install the chart with Helm, and wait until the cluster has joined
    #[arg(long, conflicts_with = "secret")]
    install: bool,
    /// Print a Secret with the token, for manifests that are rendered with `joinTokenSecret`
    #[arg(long)]
    secret: bool,
    /// A chart value, as for `helm --set`; may be repeated
    #[arg(long, value_name = "KEY=VALUE", requires = "install")]
    set: Vec<String>,
    /// A file of chart values; may be repeated
    #[arg(short = 'f', long, value_name = "FILE", requires = "install")]
    values: Vec<String>,
    /// Show the plan, and change nothing
    #[arg(long, requires = "install")]
    dry_run: bool,
    #[command(flatten)]
    issue: TokenOptions,
    #[command(flatten)]
    consent: ConfirmOptions,
    #[command(flatten)]
    api: ApiOptions,
    #[command(flatten)]
    place: KubeOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    if arguments.install {
        return install(&client, &arguments).await.map(|()| Exit::Done);
    }
    let issued = add_cluster_and_token(&client, &arguments).await?;
    if !arguments.secret {
        print::note("Without a checkout, `rialto generate charts deploy/helm` writes the chart.");
        printer.print(&issued, |_| format!("{}\n", issued.command))?;
        return Ok(Exit::Done);
    }
    let KubeOptions { namespace, release, .. } = &arguments.place;
    let name = format!("{release}-join");
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name, "namespace": namespace },
        "stringData": { "token": issued.token },
    });
    let yaml = print::yaml(&secret)?;
    let cluster = &arguments.cluster;
    print::note(&format!(
        "Render the chart with `--set cluster={cluster},joinTokenSecret={name}`."
    ));
    printer.print(&secret, |_| yaml.clone())?;
    Ok(Exit::Done)
}

/// Adds the Cluster if it is missing, and issues its token.
async fn add_cluster_and_token(
    client: &RestClient,
    arguments: &Arguments,
) -> Result<JoinTokenIssued, CliError> {
    let ttl = check_ttl(arguments.issue.ttl.unwrap_or(match arguments.secret {
        true => limits::JOIN_SECRET_TTL_DEFAULT,
        false => limits::JOIN_TOKEN_TTL_DEFAULT,
    }))?;
    let name = arguments.cluster.as_str().parse().expect("a cluster's name is a resource's");
    let spec = Spec::Cluster(ClusterSpec::default());
    let resource = Resource { metadata: Metadata::new(None, name), spec };
    let reason = arguments.issue.reason.clone();
    let options = WriteOptions {
        reason: reason.clone(),
        precondition: Precondition::IfNoneMatch,
        ..WriteOptions::default()
    };
    match client.put(&resource, &options).await {
        Ok(_) => print::note(&format!("Cluster {} was added.", arguments.cluster)),
        Err(Error::Refused(problem)) if problem.code == Code::AlreadyExists => {}
        Err(error) => return Err(error.into()),
    }
    let cluster = Some(arguments.cluster.clone());
    let request = JoinTokenRequest {
        role: JoinRole::Agent,
        cluster,
        hosts: None,
        ttl,
        platform: Platform::Kubernetes,
    };
    let issued = client.create_token(&request, reason).await?;
    let ttl = duration::format(ttl);
    let at = issued.expires_at;
    print::note(&format!("Its join token is for one use, and expires in {ttl} ({at})."));
    warn_of_loopback(&issued);
    Ok(issued)
}

async fn install(client: &RestClient, arguments: &Arguments) -> Result<(), CliError> {
    let name = &arguments.cluster;
    let cluster = arguments.place.clone().connect().await?;
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let exists = is_installed(&cluster, name).await?;
    check_agent_is_here(client, &cluster, name).await?;
    let directory = tempfile::tempdir()
        .map_err(|error| CliError::failed(format!("cannot make a temporary directory: {error}")))?;
    charts::write(directory.path())?;
    let path = |name: &str| directory.path().join(name).display().to_string();
    let chart = path("rialto");
    let values = path("values.json");
    let cluster_value = format!("cluster={name}");
    let mut helm = vec!["upgrade", "--install", release, &chart, "--namespace", namespace];
    helm.extend(["--create-namespace", "--skip-crds", "--set", "crds.ifMissing=true"]);
    helm.extend(exists.then_some("--reset-then-reuse-values"));
    helm.extend(arguments.values.iter().flat_map(|file| ["--values", file]));
    helm.extend(arguments.set.iter().flat_map(|value| ["--set", value]));
    helm.extend(["--set-string", &cluster_value]);
    // Validate the values before changing anything.
    cluster.helm(&[&helm[..], &["--dry-run=server"]].concat()).await?;
    let plan = plan(arguments, &cluster, exists);
    if arguments.dry_run {
        print::note(&plan);
        return Ok(());
    }
    arguments.consent.ask(&plan)?;
    let token = add_cluster_and_token(client, arguments).await?.token;
    let anchor = cluster_status(client, name).await?.and_then(|status| status.anchor_fingerprint);
    // In a file, because other users of this machine can read a command line.
    let secret = json!({ "joinToken": token, "joinTokenSecret": "", "anchor": anchor }).to_string();
    file::write_private(values.as_ref(), secret.as_bytes()).map_err(CliError::caused_by)?;
    cluster.helm(&[&helm[..], &["--values", &values]].concat()).await?;
    print::note("The chart is installed. Waiting for the agent and a gateway.");
    wait_until_joined(client, name, namespace).await?;
    print::note(&format!("{name} has joined. Next, for the same cluster: `rialto install dns`."));
    Ok(())
}

fn plan(arguments: &Arguments, cluster: &KubeCluster, exists: bool) -> String {
    let KubeOptions { namespace, release, .. } = &cluster.options;
    let verb = if exists { "upgrades" } else { "installs" };
    let mut plan = format!(
        "This {verb} release `{namespace}/{release}` in {} as cluster {}:\n  \
         an agent that reads Services, EndpointSlices and pods, and writes ServiceImports\n  \
         gateways, each with a Service for other clusters, and DNS proxies\n  \
         the CRDs of its policies, and those of the Multi-Cluster Services API if they are missing",
        cluster.server, arguments.cluster
    );
    for value in arguments.values.iter().chain(&arguments.set) {
        plan.push_str(&format!("\n  with {value}"));
    }
    plan
}

async fn wait_until_joined(
    client: &RestClient,
    name: &ClusterName,
    namespace: &str,
) -> Result<(), CliError> {
    let began = Instant::now();
    loop {
        let missing = match cluster_status(client, name).await? {
            Some(status) if status.agent.state == ContactState::Connected => {
                if !status.gateways.is_empty() {
                    return Ok(());
                }
                "no gateway has an address"
            }
            Some(_) | None => "its agent has not connected",
        };
        if began.elapsed() > limits::INSTALL_WAIT_MAX {
            let text = format!("the chart is installed for {name}, but {missing}");
            let hint = format!(
                "see `kubectl --namespace {namespace} get pods,services`, and `rialto check`"
            );
            return Err(CliError::new(Exit::TimedOut, text).with_hint(hint));
        }
        tokio::time::sleep(limits::INSTALL_POLL_INTERVAL).await;
    }
}
