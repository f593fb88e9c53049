//! `explain`: shows how a request would be routed.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow, bail};
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::edge::EdgeExplainRequest;
use rialto_types::id::{ClusterName, EndpointName, GatewayName, InstanceId, ServiceName, SpiffeId};
use rialto_types::resource::cluster::trust_domain;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::Style;

/// Show how a request would be routed, or why it would fail
///
/// Exits with 1 if the request would not arrive, and with 9 if no gateway responded.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto explain --from books/productpage@east --to books/reviews
  rialto explain --from east --to books/reviews:9080 --method POST --path /admin
  rialto explain --gateway shop/public https://shop.example.com/cart")]
pub struct Arguments {
    #[command(flatten)]
    request: RequestArguments,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Args)]
struct RequestArguments {
    /// A request from outside to an edge gateway; the scheme is http, https, tls, tcp or udp
    #[arg(value_parser = edge_url, requires = "gateway", conflicts_with_all = ["to", "path"])]
    url: Option<EdgeUrl>,
    /// The caller, or only its cluster; with a URL, the Gateway's cluster
    #[arg(long, value_name = "NAMESPACE/ACCOUNT@CLUSTER|CLUSTER", value_parser = caller)]
    #[arg(required_unless_present = "url")]
    from: Option<ExplainSource>,
    /// The service that is called, and its port
    #[arg(long, value_name = "NAMESPACE/SERVICE[:PORT[/udp]]", value_parser = callee)]
    #[arg(required_unless_present = "url")]
    to: Option<ExplainTarget>,
    /// One endpoint of a headless service
    #[arg(long, value_name = "HOST.CLUSTER", requires = "to")]
    endpoint: Option<EndpointName>,
    /// The request's method [default: GET; POST for Dubbo and Thrift]
    #[arg(long)]
    method: Option<String>,
    /// The request's path and query [default: /]
    #[arg(long)]
    path: Option<String>,
    /// A header of the request, as `NAME: VALUE`; may be repeated
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
    /// The TLS server name (SNI), for TLSRoutes
    #[arg(long, value_name = "NAME")]
    server_name: Option<String>,
    /// Ask this gateway of the cluster [default: any]; with a URL, the Gateway that receives it
    #[arg(long, value_name = "ID|NAMESPACE/NAME", value_parser = gateway)]
    gateway: Option<GatewayArgument>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum GatewayArgument {
    Instance(InstanceId),
    Edge(GatewayName),
}

fn gateway(text: &str) -> anyhow::Result<GatewayArgument> {
    Ok(match text.contains('/') {
        true => GatewayArgument::Edge(text.parse()?),
        false => GatewayArgument::Instance(text.parse()?),
    })
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct EdgeUrl {
    udp: bool,
    host: String,
    /// The host, with the port if the URL has one.
    authority: String,
    port: u16,
    /// With the query.
    path: String,
}

fn edge_url(text: &str) -> anyhow::Result<EdgeUrl> {
    let invalid = |what: &str| anyhow!("`{text}` {what}; expected SCHEME://HOST[:PORT][/PATH]");
    let (scheme, rest) = text.split_once("://").ok_or_else(|| invalid("has no scheme"))?;
    let default_port = match scheme {
        "http" => Some(80),
        "https" | "tls" => Some(443),
        "tcp" | "udp" => None,
        _ => return Err(invalid("has a scheme other than http, https, tls, tcp or udp")),
    };
    let rest = rest.split_once('#').map_or(rest, |(before, _)| before);
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    // The last colon of `[::1]` is part of the address.
    let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
        Some((host, port)) => (host, port.parse::<u16>().ok().filter(|port| *port != 0)),
        None => (authority, default_port),
    };
    if host.is_empty() || host.contains('@') {
        return Err(invalid("has no valid host"));
    }
    let port = port.ok_or_else(|| invalid("needs a port from 1 to 65535"))?;
    let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
    Ok(EdgeUrl { udp: scheme == "udp", host: host.into(), authority: authority.into(), port, path })
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ExplainSource {
    cluster: ClusterName,
    identity: Option<SpiffeId>,
}

fn caller(text: &str) -> anyhow::Result<ExplainSource> {
    let Some((workload, cluster)) = text.split_once('@') else {
        if text.contains('/') {
            bail!("`{text}` has no cluster; append `@CLUSTER`");
        }
        return Ok(ExplainSource { cluster: text.parse()?, identity: None });
    };
    let cluster: ClusterName = cluster.parse()?;
    let parts = workload
        .split_once('/')
        .and_then(|(namespace, account)| Some((namespace.parse().ok()?, account.parse().ok()?)));
    let (namespace, account) = parts
        .with_context(|| format!("`{workload}` is not NAMESPACE/ACCOUNT, such as `shop/web`"))?;
    let identity = SpiffeId::workload(&trust_domain(&cluster), &namespace, &account);
    Ok(ExplainSource { cluster, identity: Some(identity) })
}

/// The service that is called.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ExplainTarget {
    service: ServiceName,
    port: Option<u16>,
    udp: bool,
}

fn callee(text: &str) -> anyhow::Result<ExplainTarget> {
    let (service, port) =
        text.split_once(':').map_or((text, None), |(name, port)| (name, Some(port)));
    let (port, protocol) = match port.and_then(|port| port.split_once('/')) {
        Some((port, protocol)) => (Some(port), protocol),
        None => (port, "tcp"),
    };
    let udp = protocol.eq_ignore_ascii_case("udp");
    if !udp && !protocol.eq_ignore_ascii_case("tcp") {
        bail!("`{protocol}` is neither `tcp` nor `udp`");
    }
    let service = service.parse()?;
    let parse_port = |port: &str| match port.parse() {
        Ok(0) | Err(_) => Err(anyhow!("`{port}` is not a port, 1 to 65535")),
        Ok(port) => Ok(port),
    };
    let port = port.map(parse_port).transpose()?;
    Ok(ExplainTarget { service, port, udp })
}

pub(super) fn header(text: &str) -> anyhow::Result<(String, String)> {
    let split = text.split_once(':').filter(|(name, _)| !name.trim().is_empty());
    let (name, value) =
        split.with_context(|| format!("`{text}` is not a header: expected `NAME: VALUE`"))?;
    Ok((name.trim().to_ascii_lowercase(), value.trim().to_string()))
}

#[derive(Debug, PartialEq, Eq)]
enum Question {
    Call(ExplainRequest),
    Edge(EdgeExplainRequest),
}

fn question(arguments: RequestArguments) -> Result<Question, &'static str> {
    let RequestArguments { url, from, to, endpoint, method, path, headers, server_name, gateway } =
        arguments;
    let mut headers: BTreeMap<String, String> = headers.into_iter().collect();
    if let Some(url) = url {
        let Some(GatewayArgument::Edge(gateway)) = gateway else {
            return Err("with a URL, `--gateway` must be a Gateway's NAMESPACE/NAME");
        };
        if from.as_ref().is_some_and(|from| from.identity.is_some()) {
            return Err("with a URL, `--from` must be only a cluster: the edge is the caller");
        }
        let host = headers.remove("host").unwrap_or(url.authority);
        return Ok(Question::Edge(EdgeExplainRequest {
            gateway,
            from_cluster: from.map(|from| from.cluster),
            port: url.port,
            udp: url.udp,
            host: Some(host),
            server_name: server_name.or(Some(url.host)),
            method,
            path: Some(url.path),
            headers,
        }));
    }
    let gateway = match gateway {
        Some(GatewayArgument::Edge(_)) => {
            return Err("`--gateway NAMESPACE/NAME` needs a URL in place of `--to`");
        }
        Some(GatewayArgument::Instance(id)) => Some(id),
        None => None,
    };
    let (from, to) = from.zip(to).ok_or("`--from` and `--to` are required without a URL")?;
    Ok(Question::Call(ExplainRequest {
        from_cluster: from.cluster,
        caller: from.identity,
        service: to.service,
        endpoint,
        port: to.port,
        method,
        path,
        headers,
        udp: to.udp,
        server_name,
        gateway,
    }))
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let question = question(arguments.request).map_err(CliError::usage)?;
    let (client, printer) = arguments.api.client_and_printer()?;
    let explanation = match question {
        Question::Call(request) => client.explain(&request).await?,
        Question::Edge(request) => client.explain_edge(&request).await?,
    };
    printer.print(&explanation, |style| render(&explanation, style))?;
    Ok(match verdict(&explanation) {
        ExplainVerdict::Arrives => Exit::Done,
        ExplainVerdict::Refused => Exit::Failed,
        ExplainVerdict::Unknown => Exit::Unreachable,
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExplainVerdict {
    Arrives,
    Refused,
    /// Only a gateway knows whether an endpoint can serve it, and none responded.
    Unknown,
}

fn verdict(explanation: &Explanation) -> ExplainVerdict {
    match explanation.gateway {
        _ if explanation.is_failure() => ExplainVerdict::Refused,
        Some(_) => ExplainVerdict::Arrives,
        None => ExplainVerdict::Unknown,
    }
}

fn render(explanation: &Explanation, style: Style) -> String {
    let mut text = String::new();
    let width = explanation.steps.iter().map(|step| step.stage.chars().count()).max().unwrap_or(0);
    for (at, step) in explanation.steps.iter().enumerate() {
        let number = at + 1;
        text.push_str(&format!("{number:>2} {:width$}  {}\n", step.stage, step.text));
    }
    let outcome = &explanation.outcome;
    let mark = match verdict(explanation) {
        ExplainVerdict::Arrives => style.good("→"),
        ExplainVerdict::Refused => style.bad("✕"),
        ExplainVerdict::Unknown => style.warning("?"),
    };
    text.push_str(&format!(" {mark} {outcome}\n"));
    let by = match &explanation.gateway {
        Some(gateway) => format!("answered by gateway {gateway}, with the health that it sees"),
        None => {
            "answered by the control plane, as no gateway responded: health is unknown".to_string()
        }
    };
    text.push_str(&format!("   revision {}, {by}\n", explanation.revision));
    if verdict(explanation) == ExplainVerdict::Unknown {
        text.push_str("next: `rialto status` shows which gateways are connected\n");
    }
    text
}

#[cfg(test)]
mod tests;
