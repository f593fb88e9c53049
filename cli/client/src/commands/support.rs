//! `support`: writes a support bundle with secrets redacted.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::PathBuf;

use rialto_rest::client::{Error, RestClient};
use rialto_types::error::{Chain, Code};
use rialto_types::object::Kind;
use rialto_types::traffic::TrafficQuery;
use rialto_wire::identity::{file, now};
use serde::Serialize;

use super::connect::ConnectionOptions;
use super::{OutputOptions, check};
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::machine::admin;
use crate::print;

mod bundle;
mod machine;
mod secrets;

use bundle::Bundle;

/// Write a support bundle for a bug report
///
/// The archive has versions, status, findings, objects, recent history, traffic, the metrics and
/// debug pages of the components on this machine, and system information. Tokens and keys are
/// redacted. Anything unavailable is listed in it, so it is useful even if the control plane is
/// down. It has only what you may read.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto support
  rialto support case-17.tar.gz --part 10.0.0.7:9903")]
pub struct Arguments {
    /// The file to write; by default its name has a timestamp
    file: Option<PathBuf>,
    /// A component's admin address, instead of the default local ones; may be repeated
    #[arg(long = "part", value_name = "IP:PORT")]
    parts: Vec<SocketAddr>,
    #[command(flatten)]
    output: OutputOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// The default admin ports of the control plane, agent, gateway, DNS proxy and edge.
const DEFAULT_ADMIN_PORTS: [u16; 5] = [7602, 9902, 9903, 9904, 9906];
const ADMIN_PAGES: [&str; 3] = ["readyz", "metrics", "debug/snapshot"];

pub(super) async fn run(arguments: Arguments, release: &str) -> Result<Exit, CliError> {
    let printer = arguments.output.printer();
    let taken_at = now();
    let stamp: String =
        taken_at.to_string().chars().take(19).filter(char::is_ascii_alphanumeric).collect();
    let name = format!("rialto-support-{stamp}");
    let mut bundle = Bundle::new(arguments.connection.read_token().unwrap_or_default());
    bundle.add("about.txt", &format!("taken at {taken_at} by `rialto` {release}\n"));
    machine::collect(&mut bundle);
    let defaults = DEFAULT_ADMIN_PORTS.map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let parts = if arguments.parts.is_empty() { &defaults[..] } else { &arguments.parts };
    let gathered = async {
        let client = arguments.connection.client();
        if is_scoped(client.as_ref().ok()).await {
            let why = "they name every team's services, and you may read only some";
            bundle.add_missing("the components' admin pages", why);
        } else {
            for part in parts {
                collect_admin_pages(&mut bundle, *part, !arguments.parts.is_empty()).await;
            }
        }
        match client {
            Ok(client) => collect_api_documents(&mut bundle, &client).await,
            Err(failure) => bundle.add_missing("the control plane's documents", &failure.render()),
        }
    };
    if tokio::time::timeout(limits::SUPPORT_TIME_MAX, gathered).await.is_err() {
        bundle.add_missing("the rest", "it took too long");
    }
    let missing = bundle.missing().to_vec();
    let (count, bytes) = bundle.into_archive(&name, taken_at);
    let path = arguments.file.unwrap_or_else(|| PathBuf::from(format!("{name}.tar.gz")));
    file::write_private(&path, &bytes).map_err(CliError::caused_by)?;
    for lacking in &missing {
        print::note(&format!("{} {lacking}", print::label("missing")));
    }
    let summary = serde_json::json!({ "file": path, "files": count, "missing": missing });
    printer.print(&summary, |_| {
        format!(
            "{} has {count} files without tokens and keys; names and addresses are in it: look \
             through it before you pass it on\n",
            path.display()
        )
    })?;
    Ok(Exit::Done)
}

/// Whether the control plane says that the user has no grant to read the whole federation.
async fn is_scoped(client: Option<&RestClient>) -> bool {
    let Some(client) = client else { return false };
    let response = tokio::time::timeout(limits::SUPPORT_REQUEST_TIMEOUT, client.upgrade_status());
    matches!(response.await, Ok(Err(Error::Refused(problem))) if problem.code == Code::Forbidden)
}

/// Fetches each API document separately: some are available even without a quorum.
async fn collect_api_documents(bundle: &mut Bundle, client: &RestClient) {
    add_response(bundle, "status.json", client.status()).await;
    add_response(bundle, "traffic.json", client.traffic(&TrafficQuery::default())).await;
    add_response(bundle, "convergence.json", client.convergence(None)).await;
    add_response(bundle, "history.json", client.history(limits::SUPPORT_HISTORY_MAX)).await;
    add_response(bundle, "rollouts.json", client.rollouts()).await;
    for kind in Kind::ALL {
        let name = format!("objects/{}.json", kind.plural());
        add_response(bundle, &name, client.list(kind, None)).await;
    }
    match tokio::time::timeout(limits::SUPPORT_REQUEST_TIMEOUT, check::plain_report(client)).await {
        Ok(Ok(text)) => bundle.add("check.txt", &text),
        Ok(Err(failure)) => bundle.add_missing("check.txt", &failure.render()),
        Err(_) => bundle.add_missing("check.txt", "timed out"),
    }
}

async fn add_response<T: Serialize, E: std::error::Error>(
    bundle: &mut Bundle,
    name: &str,
    response: impl Future<Output = Result<T, E>>,
) {
    match tokio::time::timeout(limits::SUPPORT_REQUEST_TIMEOUT, response).await {
        Ok(Ok(response)) => match serde_json::to_value(&response) {
            Ok(value) => bundle.add_json(name, value),
            Err(error) => bundle.add_missing(name, &error.to_string()),
        },
        Ok(Err(error)) => bundle.add_missing(name, &Chain(&error).to_string()),
        Err(_) => bundle.add_missing(name, "timed out"),
    }
}

/// Fetches a component's admin pages. Few machines run all components.
async fn collect_admin_pages(bundle: &mut Bundle, address: SocketAddr, is_named: bool) {
    let dir = address.to_string().replace(':', "_");
    for page in ADMIN_PAGES {
        let result =
            tokio::time::timeout(limits::SUPPORT_REQUEST_TIMEOUT, admin::get(address, page)).await;
        let name = format!("parts/{dir}/{}.txt", page.replace('/', "-"));
        match result {
            Ok(Ok(page)) => bundle.add(&name, &page.text),
            Ok(Err(error)) if !is_named && error.kind() == ErrorKind::ConnectionRefused => {
                return bundle.add(&name, "no component listens here\n");
            }
            Ok(Err(error)) => {
                bundle.add_missing(&format!("the component at {address}"), &error.to_string());
                return;
            }
            Err(_) => bundle.add_missing(&name, "timed out"),
        }
    }
}
