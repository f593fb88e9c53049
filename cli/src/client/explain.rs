//! `explain`: shows how a request would be routed.

use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::cluster::trust_domain;
use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId};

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
  rialto explain --from east --to books/reviews:9080 --method POST --path /admin")]
pub(crate) struct Arguments {
    /// The caller, or only its cluster
    #[arg(long, value_name = "NAMESPACE/ACCOUNT@CLUSTER|CLUSTER", value_parser = caller)]
    from: ExplainSource,
    /// The service that is called, and its port
    #[arg(long, value_name = "NAMESPACE/SERVICE[:PORT[/udp]]", value_parser = callee)]
    to: ExplainTarget,
    /// The request's method [default: GET]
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
    /// Ask this gateway of the cluster [default: any]
    #[arg(long, value_name = "ID")]
    gateway: Option<InstanceId>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ExplainSource {
    cluster: ClusterName,
    identity: Option<SpiffeId>,
}

fn caller(text: &str) -> Result<ExplainSource, String> {
    let text_of = |error: rialto_types::id::Error| error.to_string();
    let Some((workload, cluster)) = text.split_once('@') else {
        if text.contains('/') {
            return Err(format!("`{text}` has no cluster; append `@CLUSTER`"));
        }
        return Ok(ExplainSource { cluster: text.parse().map_err(text_of)?, identity: None });
    };
    let cluster: ClusterName = cluster.parse().map_err(text_of)?;
    let parts = workload
        .split_once('/')
        .and_then(|(namespace, account)| Some((namespace.parse().ok()?, account.parse().ok()?)));
    let (namespace, account) =
        parts.ok_or(format!("`{workload}` is not NAMESPACE/ACCOUNT, such as `shop/web`"))?;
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

fn callee(text: &str) -> Result<ExplainTarget, String> {
    let (service, port) =
        text.split_once(':').map_or((text, None), |(name, port)| (name, Some(port)));
    let (port, protocol) = match port.and_then(|port| port.split_once('/')) {
        Some((port, protocol)) => (Some(port), protocol),
        None => (port, "tcp"),
    };
    let udp = protocol.eq_ignore_ascii_case("udp");
    if !udp && !protocol.eq_ignore_ascii_case("tcp") {
        return Err(format!("`{protocol}` is neither `tcp` nor `udp`"));
    }
    let service = service.parse().map_err(|error: rialto_types::id::Error| error.to_string())?;
    let parse_port = |port: &str| match port.parse() {
        Ok(0) | Err(_) => Err(format!("`{port}` is not a port, 1 to 65535")),
        Ok(port) => Ok(port),
    };
    let port = port.map(parse_port).transpose()?;
    Ok(ExplainTarget { service, port, udp })
}

pub(super) fn header(text: &str) -> Result<(String, String), String> {
    let split = text.split_once(':').filter(|(name, _)| !name.trim().is_empty());
    let (name, value) =
        split.ok_or_else(|| format!("`{text}` is not a header: expected `NAME: VALUE`"))?;
    Ok((name.trim().to_ascii_lowercase(), value.trim().to_string()))
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let ExplainTarget { service, port, udp } = arguments.to;
    let request = ExplainRequest {
        from_cluster: arguments.from.cluster,
        caller: arguments.from.identity,
        service,
        port,
        method: arguments.method,
        path: arguments.path,
        headers: arguments.headers.into_iter().collect(),
        udp,
        server_name: arguments.server_name,
        gateway: arguments.gateway,
    };
    let explanation = client.explain(&request).await?;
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
