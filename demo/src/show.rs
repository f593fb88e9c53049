//! Runs the demo's federation and prints its instructions.

use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use rialto_types::api::session::SignInCode;
use tokio::time::Instant;

use super::config_files::GRPC_SERVICE;
use super::federation::{DemoFederation, url};
use super::forward::forward;
use super::namespaces::Namespaces;
use super::plan::{AddressPlan, BRIDGE_HOSTS, DemoSite, Network, REST_PORT};
use super::tour::what_to_try;
use super::{DemoContext, Program, command, edge, prometheus, scenario, signals, teams};

/// The listeners on the host's network.
#[derive(Debug)]
pub(crate) struct HostListeners {
    pub(crate) rest: TcpListener,
    /// Leads to the edge gateways, which run only if it is set.
    pub(crate) bookstore: Option<TcpListener>,
}

/// Runs the chosen program until it ends or a signal ends it.
pub(crate) async fn run(
    started: DemoContext,
    plan: AddressPlan,
    namespaces: Option<Namespaces>,
    HostListeners { rest, bookstore }: HostListeners,
) -> Result<ExitCode> {
    let shutdown = signals::shutdown_signal()?;
    let outside = rest.local_addr().context("REST has no address")?;
    let bridges: Vec<_> = BRIDGE_HOSTS.map(|host| plan.rest(host)).to_vec();
    let mut forwards = tokio::task::JoinSet::new();
    forwards.spawn(forward(adopt(rest)?, bridges.clone()));
    let bookstore_address = bookstore.as_ref().map(TcpListener::local_addr).transpose()?;
    if let Some(listener) = bookstore {
        forwards.spawn(forward(adopt(listener)?, edge::SITES.map(|it| plan.edge(it)).to_vec()));
    }
    let server = match plan.network {
        Network::Loopback => outside,
        Network::Namespaces => {
            // The host's listener is not reachable from inside the namespaces.
            let inside = SocketAddr::from(([127, 0, 0, 1], REST_PORT));
            let listener = tokio::net::TcpListener::bind(inside).await;
            forwards.spawn(forward(listener.context("could not open REST inside")?, bridges));
            inside
        }
    };
    let DemoContext { exe, dir, program, seed, collector, has_prometheus } = started;
    let mut federation = DemoFederation::new(exe, &dir, plan, namespaces, server)?;
    federation.files.collector = collector;
    federation.files.prometheus = has_prometheus.then(|| plan.prometheus());
    federation.files.edge_sites = if bookstore_address.is_some() { &edge::SITES } else { &[] };
    let running = async {
        federation.start_link(seed).await?;
        match program {
            Program::Nothing => serve_commands(&dir, &mut federation).await,
            Program::Show => {
                let begun = Instant::now();
                print_note("starting three control plane nodes and three clusters\n")?;
                start_servers(&mut federation).await?;
                teams::publish_address(&dir, outside)?;
                if has_prometheus {
                    let spec = prometheus::prepare(&federation.files, plan)?;
                    federation.supervisor.start(spec).await?;
                }
                print_note(&format!("ready after {:.1} s\n\n", begun.elapsed().as_secs_f64()))?;
                print_note(&web_ui_link(outside, &federation).await?)?;
                print_note(&bookstore_address.map(edge::instructions).unwrap_or_default())?;
                print_note(&what_to_try(&dir, plan, outside, &federation)?)?;
                start_background_traffic(&mut federation)?;
                serve_commands(&dir, &mut federation).await
            }
            Program::Script | Program::ShortScript => scenario::run(&mut federation, program).await,
        }
    };
    let result = tokio::select! {
        result = running => result,
        () = shutdown => Ok(ExitCode::SUCCESS),
    };
    if !matches!(result, Ok(ExitCode::SUCCESS))
        && let Err(error) = keep_logs(&dir)
    {
        print_note(&format!("{error:#}\n"))?;
    }
    federation.supervisor.kill_all().await;
    forwards.shutdown().await;
    result
}

fn adopt(listener: TcpListener) -> Result<tokio::net::TcpListener> {
    listener.set_nonblocking(true).context("could not make the host's listener non-blocking")?;
    tokio::net::TcpListener::from_std(listener).context("could not take the host's listener over")
}

async fn start_servers(federation: &mut DemoFederation) -> Result<()> {
    if federation.files.edge_sites.is_empty() {
        return federation.start().await;
    }
    edge::write_objects(&federation.files)?;
    federation.start().await?;
    edge::start(federation).await
}

/// Starts enough load to show in the web UI without draining a battery. The calls for the page stay
/// in `east`; those for the stock cross clusters, because `vms` does not run that service.
fn start_background_traffic(federation: &mut DemoFederation) -> Result<()> {
    let page = url("productpage", "/");
    federation.begin_load(DemoSite::East, "client", &page, &["--rate", "5", "--parallel", "2"])?;
    let stock = url(GRPC_SERVICE, "/books.Stock/Count");
    federation.begin_load(DemoSite::Vms, "client", &stock, &["--rate", "2", "--grpc"])?;
    Ok(())
}

async fn serve_commands(dir: &Path, federation: &mut DemoFederation) -> Result<ExitCode> {
    command::serve(command::listen(dir)?, &mut federation.supervisor).await?;
    Ok(ExitCode::SUCCESS)
}

/// Saves the logs for debugging before the directory is removed.
fn keep_logs(dir: &Path) -> Result<()> {
    let saved = dir.with_extension("logs");
    // Replace only the logs of an earlier demo, which starts one of these processes first.
    if ["link.log", "east.productpage-1.log"].iter().any(|log| saved.join(log).exists()) {
        let _ = std::fs::remove_dir_all(&saved);
    }
    std::fs::rename(dir.join("logs"), &saved)
        .with_context(|| format!("could not keep the logs in `{}`", saved.display()))?;
    print_note(&format!("the logs are kept in `{}`\n", saved.display()))
}

const NO_WEB_UI: &str = "This binary has no web UI: it was built without `ui/`. With Node.js \
     20.19 or newer, `make demo` in\na checkout builds both.\n\n";

/// Returns the web UI's URL with a single-use sign-in code. It uses plain HTTP on loopback, so that
/// browsers show no certificate warning.
async fn web_ui_link(outside: SocketAddr, federation: &DemoFederation) -> Result<String> {
    if !rialto_bridge::has_web_ui() {
        return Ok(NO_WEB_UI.into());
    }
    let output = federation.cli.run_ok(&["ui", "--output", "json"]).await?;
    let code: SignInCode = serde_json::from_str(&output).context("no code to sign in with")?;
    let fragment = code.fragment;
    Ok(format!(
        "The web UI; this link signs in once (`rialto ui` creates another):\n\n\
         http://{outside}/{fragment}\n\n"
    ))
}

pub(crate) fn loopback_notice(reason: &anyhow::Error) -> String {
    format!(
        "{reason:#}\n\
         The demo goes on with addresses of 127.0.0.0/8 on this machine's own network. Lost: the\n\
         link with its delay and loss, `rialto demo link`, ports 53 and 80, the system's resolver\n\
         (use `dig -p` and `curl --connect-to`), the wall between the clusters, and the further\n\
         machines of `vms`.\n\n"
    )
}

/// Prints text for the user to stderr, because stdout is for data.
pub(crate) fn print_note(text: &str) -> Result<()> {
    write!(std::io::stderr(), "{text}").context("could not print")
}

#[cfg(test)]
mod tests;
