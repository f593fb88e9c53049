//! Starts a server: loads its configuration, sets up logs and signals, and calls its `run`.

use std::io::IsTerminal as _;
use std::path::PathBuf;

use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use rialto_client::failure::{CliError, Exit};
use rialto_client::print;
use rialto_types::id::InstanceId;
use rialto_wire::identity::crypto;
use rialto_wire::proxy::HttpProxy;
use rialto_wire::reload;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::level_filters::{LevelFilter, STATIC_MAX_LEVEL};
use tracing_subscriber::EnvFilter;

use crate::reload::{Predecessor, Reloader, detach_if_asked};

mod bootstrap;
pub(crate) mod config;
mod log_writer;
pub(crate) mod open_files;

pub(crate) use config::read;
use config::{ComponentConfig, HostNodeConfig, NodeConfig};
use log_writer::LogWriter;

#[derive(Debug, clap::Subcommand)]
pub enum ServerCommand {
    /// Run a control plane node; three nodes tolerate the loss of one
    Bridge(JoiningArguments),
    /// Run a gateway, which proxies calls from and to its cluster
    Gateway(InstanceArguments),
    /// Run an edge gateway, which serves one Gateway to clients outside the federation
    Edge(InstanceArguments),
    /// Run an agent, which reports its cluster's services; one per cluster
    Agent(JoiningArguments),
    /// Run a DNS proxy, which answers federated names and forwards the rest
    Dns(InstanceArguments),
    /// Run agent, gateway and DNS proxy in one process, or the proxy of a fleet's host
    Node(NodeArguments),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The YAML configuration file
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    start: StartOptions,
}

#[derive(Debug, Clone, clap::Args)]
struct StartOptions {
    /// Validate the configuration and the files it names, without starting
    #[arg(long)]
    check: bool,
    /// What to log: a level, or directives such as `info,rialto_gateway=debug`
    #[arg(
        long,
        value_name = "FILTER",
        env = "RIALTO_LOG",
        default_value = "info",
        hide_env_values = true
    )]
    log: String,
    /// An HTTP proxy for connections to the control plane and to other clusters' gateways:
    /// `http[s]://[USER:PASSWORD@]HOST:PORT`; a control plane node uses it for its identity
    /// provider
    #[arg(long, value_name = "URL", env = "RIALTO_PROXY", hide_env_values = true)]
    proxy: Option<String>,
}

/// A component that runs as several instances per cluster.
#[derive(Debug, clap::Args)]
pub struct InstanceArguments {
    #[command(flatten)]
    arguments: Arguments,
    /// The instance's name, unique for its role in the cluster; overrides the configuration
    #[arg(long, value_name = "NAME", env = "RIALTO_ID", hide_env_values = true)]
    id: Option<InstanceId>,
}

/// A component that joins with a token.
#[derive(Debug, clap::Args)]
pub struct JoiningArguments {
    #[command(flatten)]
    arguments: Arguments,
    /// A file with the join token, read only at the first start; overrides the configuration
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

/// All components of a machine.
#[derive(Debug, clap::Args)]
pub struct NodeArguments {
    /// The YAML configuration file [default: `./node.yaml`, created at the first start]
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    start: StartOptions,
    /// A file with the join token, read only at the first start; overrides the configuration
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

pub(crate) fn run(server: &ServerCommand) -> Result<(), CliError> {
    let outcome = match server {
        ServerCommand::Bridge(joining) => {
            let adjust = |config: &mut rialto_bridge::Config| {
                let token = joining.token_file.clone();
                config.join_token_file = token.or(config.join_token_file.take());
            };
            serve(&joining.arguments, adjust, rialto_bridge::run)
        }
        ServerCommand::Gateway(named) => {
            let adjust = |config: &mut rialto_gateway::Config| {
                config.id = named.id.clone().or(config.id.take());
            };
            serve(&named.arguments, adjust, rialto_gateway::run)
        }
        ServerCommand::Edge(named) => {
            let adjust = |config: &mut rialto_gateway::EdgeConfig| {
                config.id = named.id.clone().or(config.id.take());
            };
            serve(&named.arguments, adjust, rialto_gateway::run_edge)
        }
        ServerCommand::Agent(joining) => {
            let adjust = |config: &mut rialto_agent::Config| {
                config.token_file = joining.token_file.clone().or(config.token_file.take());
            };
            serve(&joining.arguments, adjust, rialto_agent::run)
        }
        ServerCommand::Dns(named) => {
            let adjust = |config: &mut rialto_dns::Config| {
                config.id = named.id.clone().or(config.id.take());
            };
            serve(&named.arguments, adjust, |config, stop| async move {
                until_replaced(&stop, |stop| rialto_dns::run(config, stop)).await
            })
        }
        ServerCommand::Node(arguments) => serve_node(arguments),
    };
    outcome.map_err(|error| {
        let exit = if rialto_bridge::is_removed(&error) { Exit::Refused } else { Exit::Failed };
        CliError::new(exit, format!("{error:#}"))
    })
}

fn serve_node(arguments: &NodeArguments) -> anyhow::Result<()> {
    let NodeArguments { config, start, token_file } = arguments;
    let config = match config {
        Some(config) => config.clone(),
        // `--check` must not create the file.
        None => bootstrap::ensure_config(token_file.as_deref().filter(|_| !start.check))?,
    };
    if HostNodeConfig::is_in(&config) {
        let adjust = |HostNodeConfig { host }: &mut HostNodeConfig| {
            host.token_file = token_file.clone().or(host.token_file.take());
            host.id.get_or_insert_with(rialto_client::machine::node_config::host_instance_id);
        };
        return serve(&Arguments { config, start: start.clone() }, adjust, |it, stop| {
            rialto_gateway_host::run(it.host, stop)
        });
    }
    let adjust = |config: &mut NodeConfig| {
        let agent = &mut config.agent;
        agent.token_file = token_file.clone().or(agent.token_file.take());
    };
    serve(&Arguments { config, start: start.clone() }, adjust, run_node)
}

fn serve<C: ComponentConfig, F: Future<Output = anyhow::Result<()>>>(
    arguments: &Arguments,
    adjust: impl FnOnce(&mut C),
    run: impl FnOnce(C, CancellationToken) -> F,
) -> anyhow::Result<()> {
    if C::RELOADED_COMPONENTS == 0 {
        return load_and_run(arguments, adjust, run);
    }
    if detach_if_asked()? {
        return Ok(());
    }
    let (predecessor, lifeline) = Predecessor::connect().context("cannot take over")?.unzip();
    let outcome = load_and_run(arguments, adjust, async |config, stop: CancellationToken| {
        let reloader = Reloader::new(lifeline).context("cannot prepare for reloads")?;
        let reloading = async {
            if let Some(predecessor) = &predecessor {
                predecessor.take_over(C::RELOADED_COMPONENTS).await?;
            }
            reloader.run(&stop).await?;
            stop.cancel();
            std::future::pending().await
        };
        tokio::select! {
            outcome = run(config, stop.clone()) => outcome,
            failed = reloading => failed,
        }
    });
    if let (Some(predecessor), Err(error)) = (predecessor, &outcome) {
        predecessor.report(error);
    }
    outcome
}

fn load_and_run<C: ComponentConfig, F: Future<Output = anyhow::Result<()>>>(
    Arguments { config: path, start }: &Arguments,
    adjust: impl FnOnce(&mut C),
    run: impl FnOnce(C, CancellationToken) -> F,
) -> anyhow::Result<()> {
    let mut config: C = read(path)?;
    adjust(&mut config);
    config.check().with_context(|| config::invalid_message(path))?;
    let filter = parse_log_filter(&start.log)?;
    let proxy = start.proxy.as_deref().filter(|url| !url.trim().is_empty());
    let proxy = proxy.map(str::parse::<HttpProxy>).transpose();
    let proxy = proxy.context("`--proxy` or RIALTO_PROXY is not valid")?;
    let proxy = proxy.map(|it| it.with_tls(rialto_wire::web::tls_config)).transpose();
    let proxy = proxy.context("the proxy's certificate cannot be verified")?;
    if start.check {
        let text = config::check_files(path, &config)?;
        return print::text(&text).map_err(|failure| anyhow::anyhow!(failure.render()));
    }
    if reload::phase() == reload::Phase::Starting {
        config::check_files(path, &config)?;
    }
    if let Some(mut proxy) = proxy {
        proxy.leads_to_control_plane = !C::IS_CONTROL_PLANE;
        proxy.install();
    }
    let log = start_logs(filter).context("cannot start the log")?;
    open_files::raise_limit();
    // This fails only if a provider is already installed, which is fine.
    let _ = crypto::provider().as_ref().clone().install_default();
    let mut runtime = match C::IS_SINGLE_THREADED {
        true => tokio::runtime::Builder::new_current_thread(),
        false => tokio::runtime::Builder::new_multi_thread(),
    };
    let runtime = runtime.enable_all().build().context("cannot start the runtime")?;
    let outcome = runtime.block_on(async {
        let stop = CancellationToken::new();
        stop_on_signals(stop.clone())?;
        // Ends with the runtime.
        tokio::spawn(rialto_wire::starvation::measure());
        run(config, stop).await
    });
    log.finish();
    outcome
}

fn parse_log_filter(text: &str) -> anyhow::Result<EnvFilter> {
    EnvFilter::try_new(limit_levels(text, STATIC_MAX_LEVEL))
        .with_context(|| format!("`--log {text}` is not a level nor a list of directives"))
}

/// Lowers each directive to the most verbose level in this build. `EnvFilter` would otherwise print
/// a warning for developers, in plain text among the JSON lines.
fn limit_levels(filter: &str, max: LevelFilter) -> String {
    let limit = |directive: &str| {
        let (target, level) = directive.split_at(directive.rfind('=').map_or(0, |at| at + 1));
        let is_target = directive.ends_with(']') || (target.is_empty() && !level.contains('['));
        match level.parse::<LevelFilter>() {
            Ok(level) if level > max => format!("{target}{max}"),
            // An empty level enables all levels, and so does a target without a level.
            _ if directive.ends_with('=') => format!("{target}{max}"),
            Err(_) if is_target => format!("{directive}={max}"),
            Ok(_) | Err(_) => directive.to_owned(),
        }
    };
    filter.split(',').map(limit).collect::<Vec<_>>().join(",")
}

/// Logs to stderr: text on a terminal, otherwise JSON.
fn start_logs(filter: EnvFilter) -> std::io::Result<LogWriter> {
    let writer = LogWriter::start(std::io::stderr())?;
    let shared = writer.clone();
    let logs = tracing_subscriber::fmt()
        .log_internal_errors(false)
        .with_env_filter(filter)
        .with_writer(move || shared.clone());
    if std::io::stderr().is_terminal() {
        logs.with_ansi(!print::no_colour()).init();
    } else {
        logs.json().flatten_event(true).init();
    }
    Ok(writer)
}

/// The first signal starts a graceful shutdown; the second exits immediately.
fn stop_on_signals(stop: CancellationToken) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate()).context("cannot wait for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot wait for SIGINT")?;
    // Ends with the runtime.
    tokio::spawn(async move {
        loop {
            let name = tokio::select! {
                _ = terminate.recv() => "SIGTERM",
                _ = interrupt.recv() => "SIGINT",
            };
            if stop.is_cancelled() {
                tracing::warn!(signal = name, "ending at once");
                std::process::exit(1);
            }
            tracing::info!(signal = name, "stopping; a second signal ends at once");
            stop.cancel();
        }
    });
    Ok(())
}

async fn run_node(config: NodeConfig, stop: CancellationToken) -> anyhow::Result<()> {
    let NodeConfig { agent, gateway, dns } = config;
    run_and_stop_in_order(
        stop,
        [
            ("gateway", Box::new(|stop| rialto_gateway::run(gateway, stop))),
            ("agent", beside_gateway(|stop| rialto_agent::run(agent, stop))),
            ("DNS proxy", beside_gateway(|stop| rialto_dns::run(dns, stop))),
        ],
    )
    .await
}

/// Runs a component that has no calls to finish after a reload.
async fn until_replaced<F: Future>(
    stop: &CancellationToken,
    run: impl FnOnce(CancellationToken) -> F,
) -> F::Output {
    let stop = stop.child_token();
    let mut running = std::pin::pin!(run(stop.clone()));
    tokio::select! {
        outcome = &mut running => return outcome,
        () = reload::replaced() => stop.cancel(),
    }
    running.await
}

/// Such a component in a node, whose gateway it must not stop by ending.
fn beside_gateway<'a, F: Future<Output = anyhow::Result<()>>>(
    run: impl FnOnce(CancellationToken) -> F + 'a,
) -> ComponentFn<'a> {
    Box::new(|stop| {
        Box::pin(async move {
            let outcome = until_replaced(&stop, run).await;
            if reload::phase().is_replaced() {
                stop.cancelled().await;
            }
            outcome
        })
    })
}

type ComponentFn<'a> =
    Box<dyn FnOnce(CancellationToken) -> LocalBoxFuture<'a, anyhow::Result<()>> + 'a>;

/// Runs all components concurrently and stops them in order, each after the previous one has ended:
/// a draining gateway still needs names and endpoints. If one fails, all stop, so that a supervisor
/// notices.
async fn run_and_stop_in_order<const N: usize>(
    stop: CancellationToken,
    components: [(&'static str, ComponentFn<'_>); N],
) -> anyhow::Result<()> {
    let mut before = stop.clone();
    let running = components.map(|(name, run)| {
        let turn = before.clone();
        let ended = CancellationToken::new();
        before = ended.clone();
        let stop = &stop;
        async move {
            let outcome = run(turn.clone()).await;
            stop.cancel();
            // A component that ended early must not stop the next one before its turn.
            turn.cancelled().await;
            ended.cancel();
            outcome.with_context(|| format!("the node's {name} ended"))
        }
    });
    futures::future::join_all(running).await.into_iter().collect()
}

#[cfg(test)]
mod tests;
