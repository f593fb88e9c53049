//! `join`: issues join tokens, and joins clusters and machines to the federation.

use std::net::SocketAddr;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::{JoinRole, JoinTokenIssued, JoinTokenRequest, Platform};
use rialto_types::resource::host::{HostGrant, NamePattern};
use rialto_wire::identity::token;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::{machine, print};

mod kubernetes;

/// Add a cluster, a machine or a control plane node to the federation
#[derive(Debug, clap::Subcommand)]
pub enum JoinSubcommand {
    Token(JoinTokenArguments),
    Kubernetes(Box<kubernetes::Arguments>),
    Machine(machine::Join),
}

/// Options for issuing a join token.
#[derive(Debug, clap::Args)]
struct TokenOptions {
    /// How long the token is valid, at most 2160h [default: 15m; for a Secret 168h]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    ttl: Option<Duration>,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Issue a join token
///
/// Only the token goes to stdout, so `rialto join token --cluster east > east.token` saves it.
#[derive(Debug, clap::Args)]
pub struct JoinTokenArguments {
    /// Issue the token for this cluster's agent
    #[arg(long, value_name = "NAME", required_unless_present = "member")]
    cluster: Option<ClusterName>,
    /// Issue the token for a control plane node
    #[arg(long, conflicts_with = "cluster")]
    member: bool,
    /// Issue it for a further gateway machine of the fleet
    #[arg(long, requires = "cluster", conflicts_with_all = ["member", "hosts"])]
    standby: bool,
    /// Issue it for hosts of the fleet; any number can use it until it expires
    #[arg(long, requires = "cluster", conflicts_with = "member")]
    hosts: bool,
    /// An identity under which the hosts may call, or NAMESPACE/*; may be repeated
    #[arg(long = "identity", value_name = "NAMESPACE/ACCOUNT", requires = "hosts")]
    identities: Vec<NamePattern>,
    /// A service that the hosts may serve, or NAMESPACE/*; may be repeated
    #[arg(long = "service", value_name = "NAMESPACE/NAME", requires = "hosts")]
    services: Vec<NamePattern>,
    /// Remove a host that has been away for this long [default: 168h]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, requires = "hosts")]
    forget_after: Option<Duration>,
    #[command(flatten)]
    issue: TokenOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(command: JoinSubcommand) -> Result<Exit, CliError> {
    match command {
        JoinSubcommand::Token(arguments) => issue_token(arguments).await,
        JoinSubcommand::Kubernetes(arguments) => kubernetes::run(*arguments).await,
        JoinSubcommand::Machine(arguments) => {
            Ok(machine::join(&arguments).await.map(|()| Exit::Done)?)
        }
    }
}

fn check_ttl(ttl: Duration) -> Result<Duration, CliError> {
    if ttl.is_zero() || ttl > limits::JOIN_TOKEN_TTL_LONG_MAX {
        let max = duration::format(limits::JOIN_TOKEN_TTL_LONG_MAX);
        let text = format!("`--ttl` is {}", duration::format(ttl));
        return Err(CliError::usage(text).with_hint(format!("it can be from 1s to {max}")));
    }
    Ok(ttl)
}

async fn issue_token(arguments: JoinTokenArguments) -> Result<Exit, CliError> {
    let ttl = check_ttl(arguments.issue.ttl.unwrap_or(limits::JOIN_TOKEN_TTL_DEFAULT))?;
    let role = match arguments {
        JoinTokenArguments { member: true, .. } => JoinRole::Member,
        JoinTokenArguments { standby: true, .. } => JoinRole::Standby,
        JoinTokenArguments { hosts: true, .. } => JoinRole::Host,
        _ => JoinRole::Agent,
    };
    let hosts = arguments.hosts.then_some(HostGrant {
        identities: arguments.identities,
        services: arguments.services,
        forget_after: arguments.forget_after.unwrap_or(limits::HOST_FORGET_AFTER_MAX),
    });
    let cluster = arguments.cluster.clone();
    let request = JoinTokenRequest { role, cluster, ttl, platform: Platform::Machine, hosts };
    let (client, printer) = arguments.api.client_and_printer()?;
    let issued = client.create_token(&request, arguments.issue.reason.clone()).await?;
    print::note(&describe_token(&request, &issued, printer.stdout_is_terminal));
    warn_of_loopback(&issued);
    printer.print(&issued, |_| format!("{}\n", issued.token))?;
    Ok(Exit::Done)
}

fn warn_of_loopback(issued: &JoinTokenIssued) {
    let bridges = token::decode(&issued.token).map(|token| token.bridges).unwrap_or_default();
    print::warnings(loopback_warning(&bridges));
}

/// The warning for a token that contains only loopback addresses.
fn loopback_warning(bridges: &[String]) -> Option<String> {
    let is_loopback = |address: &String| {
        let ip = address.parse::<SocketAddr>().map(|address| address.ip().to_canonical());
        ip.is_ok_and(|ip| ip.is_loopback()) || address.starts_with("localhost:")
    };
    let first = bridges.first().filter(|_| bridges.iter().all(is_loopback))?;
    Some(format!(
        "the token leads to {first}, which only the control plane's own machine can reach; for \
         other machines, set `listen` and `advertise` in its configuration first"
    ))
}

/// Describes the token. The join command contains the secret, so it is printed only if the token
/// goes to a terminal too.
fn describe_token(
    request: &JoinTokenRequest,
    issued: &JoinTokenIssued,
    is_terminal: bool,
) -> String {
    let who = match &request.cluster {
        Some(cluster) if request.role == JoinRole::Host => format!("hosts of fleet {cluster}"),
        Some(cluster) => format!("the {} of cluster {cluster}", request.role),
        None => "a control plane node".to_string(),
    };
    let ttl = duration::format(request.ttl);
    let at = issued.expires_at;
    let uses = if request.role == JoinRole::Host { "reusable" } else { "one use" };
    let mut text = format!("Token for {who}: {uses}, expires in {ttl} ({at}), shown once.");
    if is_terminal && !issued.command.is_empty() {
        text.push_str(&format!("\nOn the machine that joins, as root:\n\n  {}\n", issued.command));
    }
    text
}

#[cfg(test)]
mod tests;
