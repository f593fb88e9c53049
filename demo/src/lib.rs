//! `rialto demo`: runs a federation on one machine, in its own network namespaces.
//!
//! `plan` assigns the addresses, `namespaces` builds the networks, and `link` connects them.
//! `process` runs the servers, and `running` lets other terminals find them. `bookstore` and `load`
//! are the workloads.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use anyhow::{Context as _, Result};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::{Pid, getpid};
use tokio::runtime::{Builder, Runtime};

use self::namespaces::{Namespaces, attach, enter};
use self::plan::{AddressPlan, Network};
use self::running::RunningDemo;
use self::show::HostListeners;

mod bookstore;
mod cli_runner;
mod collector;
mod command;
mod config_files;
mod edge;
mod federation;
mod fleet;
mod forward;
mod grpc;
mod http;
mod limits;
mod link;
mod load;
mod messages;
mod namespaces;
mod plan;
mod process;
mod prometheus;
mod running;
mod scenario;
mod show;
mod signals;
mod teams;
mod tour;

/// A child shares open files until it calls exec, so tests that spawn processes must not run at the
/// same time as tests of file locks.
#[cfg(test)]
static FORKS: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Run a whole federation on this machine, and run programs inside it
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<DemoCommand>,
    #[command(flatten)]
    options: DemoOptions,
    /// Where the demo keeps its files while it runs
    #[arg(long, global = true, env = "RIALTO_DEMO_FOLDER", hide_env_values = true)]
    folder: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
struct DemoOptions {
    /// How the clusters are isolated; defaults to namespaces if they are available
    #[arg(long, value_enum)]
    network: Option<Network>,
    /// The address of the REST API on this machine
    #[arg(long, default_value = "127.0.0.1:7601")]
    rest: SocketAddr,
    /// The address on this machine that leads to the bookstore through the edge gateways;
    /// defaults to 127.0.0.1:7680, or to a free port if that one is in use
    #[arg(long, value_name = "ADDRESS", conflicts_with = "script")]
    edge: Option<SocketAddr>,
    /// The random seed for packet loss on the links
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Trace every request, and send the traces by OTLP to the collector at this address, for
    /// example Jaeger at 127.0.0.1:4317
    #[arg(long, value_name = "ADDRESS")]
    traces: Option<SocketAddr>,
    /// Also start the installed Prometheus, for alerts and for charts of more than five minutes;
    /// this uses the `loopback` network, so that a browser and Grafana can reach it
    #[arg(long, conflicts_with_all = ["network", "script"])]
    prometheus: bool,
    /// Run the demo scenario unattended, check each step, and exit
    #[arg(long)]
    script: bool,
    /// Skip the steps of `--script` that measure throughput
    #[arg(long, hide = true, requires = "script")]
    without_throughput: bool,
}

/// What runs in the networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Program {
    /// The federation, until it is stopped.
    Show,
    /// The federation and the scripted scenario.
    Script,
    /// The same without the steps that measure throughput.
    ShortScript,
    /// Only the links, for network tests.
    Nothing,
}

/// The name of an enum's value on the command line.
fn value_name(value: &impl clap::ValueEnum) -> String {
    value.to_possible_value().expect("no value is skipped").get_name().to_owned()
}

#[derive(Debug, clap::Subcommand)]
enum DemoCommand {
    Exec(attach::Arguments),
    #[command(flatten)]
    Process(command::ProcessRequest),
    SignIn(teams::SignInArguments),
    #[command(hide = true)]
    Networks(DemoOptions),
    /// Show the links between the sites, or change one
    Link(link::LinkArgs),
    #[command(hide = true)]
    App(bookstore::Arguments),
    #[command(hide = true)]
    Load(load::Arguments),
    /// The inner process, which runs in the namespaces and starts everything else
    #[command(hide = true)]
    Inside(InsideArgs),
    #[command(hide = true)]
    Outside(collector::RelayArgs),
    #[command(hide = true)]
    Enter(enter::Arguments),
    #[command(hide = true)]
    Probe,
    #[command(hide = true)]
    Switch(SwitchArgs),
}

#[derive(Debug, clap::Args)]
struct InsideArgs {
    #[arg(long, value_enum)]
    program: Program,
    #[arg(long)]
    seed: u64,
    #[arg(long)]
    collector: Option<String>,
    /// Stdout is the bookstore's listener
    #[arg(long)]
    edge: bool,
}

#[derive(Debug, clap::Args)]
struct SwitchArgs {
    #[arg(long)]
    seed: u64,
}

/// Must be called while the process has one thread.
pub fn run(arguments: Arguments) -> Result<ExitCode> {
    let dir = arguments.folder.unwrap_or_else(running::default_dir);
    match arguments.command {
        None => {
            let program = match arguments.options {
                DemoOptions { without_throughput: true, .. } => Program::ShortScript,
                DemoOptions { script: true, .. } => Program::Script,
                DemoOptions { .. } => Program::Show,
            };
            start(&dir, &arguments.options, program)
        }
        Some(command) => run_command(&dir, command),
    }
}

fn run_command(dir: &Path, command: DemoCommand) -> Result<ExitCode> {
    match command {
        DemoCommand::Exec(arguments) => return Ok(ExitCode::from(attach::run(dir, &arguments)?)),
        DemoCommand::Process(request) => {
            let output = command::send(dir, &request)?;
            write!(std::io::stdout(), "{output}").context("could not print")?;
        }
        DemoCommand::SignIn(arguments) => {
            let output = runtime()?.block_on(teams::sign_in(current_exe()?, dir, arguments))?;
            write!(std::io::stdout(), "{output}").context("could not print")?;
        }
        DemoCommand::Networks(options) => return start(dir, &options, Program::Nothing),
        DemoCommand::Link(command) => {
            write!(std::io::stdout(), "{}", command.run(dir)?).context("could not print")?;
        }
        DemoCommand::App(arguments) => runtime()?.block_on(bookstore::run(arguments))?,
        DemoCommand::Load(arguments) => runtime()?.block_on(load::run(arguments))?,
        DemoCommand::Inside(arguments) => return run_inner_process(dir, arguments),
        DemoCommand::Outside(arguments) => collector::run_relay(dir, &arguments)?,
        DemoCommand::Enter(arguments) => match enter::run(&arguments)? {},
        DemoCommand::Probe => namespaces::run_probe()?,
        DemoCommand::Switch(SwitchArgs { seed }) => link::run(&link::command_socket(dir), seed)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// One thread is enough for each of the demo's own processes, and wakes no other for a request.
fn runtime() -> Result<Runtime> {
    Builder::new_current_thread()
        .max_blocking_threads(limits::RESOLVING_MAX)
        .enable_all()
        .build()
        .context("could not start the runtime")
}

/// Runs the outer process: locks the directory, opens the REST port, and waits for the inner
/// process.
fn start(dir: &Path, options: &DemoOptions, program: Program) -> Result<ExitCode> {
    if options.prometheus {
        prometheus::ensure_installed()?;
    }
    let lock = running::lock_dir(dir)?;
    let rest = TcpListener::bind(options.rest).with_context(|| {
        format!("could not listen on {} for REST; choose another with `--rest`", options.rest)
    })?;
    let bookstore = (program == Program::Show).then(|| edge::listen(options.edge)).transpose()?;
    let listeners = HostListeners { rest, bookstore };
    let exe = current_exe()?;
    let network = choose_network(&exe, options)?;
    let endpoint = |address| collector::endpoint(address, network, dir);
    let started = DemoContext {
        dir: dir.to_owned(),
        program,
        seed: options.seed,
        collector: options.traces.map(endpoint),
        has_prometheus: options.prometheus,
        exe,
    };
    let code = match (network, options.traces) {
        (Network::Namespaces, Some(address)) => {
            let mut relay = collector::spawn_relay(&started.exe, dir, address)?;
            let code = run_in_namespaces(&started, listeners);
            // Closing its stdin stops the relay.
            drop(relay.stdin.take());
            let _ = relay.wait();
            code
        }
        (Network::Namespaces, None) => run_in_namespaces(&started, listeners),
        (Network::Loopback, _) => run_on_loopback(started, listeners),
    };
    remove_run_dir(dir, lock);
    code
}

/// The parameters shared by the outer and the inner process.
#[derive(Clone, Debug)]
pub(crate) struct DemoContext {
    exe: PathBuf,
    dir: PathBuf,
    program: Program,
    seed: u64,
    /// Where gateways send traces.
    collector: Option<String>,
    has_prometheus: bool,
}

fn current_exe() -> Result<PathBuf> {
    std::env::current_exe().context("could not find the path of this executable")
}

fn choose_network(file: &Path, options: &DemoOptions) -> Result<Network> {
    match options.network {
        Some(Network::Loopback) => Ok(Network::Loopback),
        Some(Network::Namespaces) => namespaces::probe(file).map(|()| Network::Namespaces),
        None if options.prometheus => Ok(Network::Loopback),
        None => Ok(match namespaces::probe(file) {
            Ok(()) => Network::Namespaces,
            Err(reason) => {
                show::print_note(&show::loopback_notice(&reason))?;
                Network::Loopback
            }
        }),
    }
}

fn run_in_namespaces(started: &DemoContext, listeners: HostListeners) -> Result<ExitCode> {
    let HostListeners { rest, bookstore } = listeners;
    let user = attach::unprivileged_user();
    namespaces::unshare_user_and_pid()?;
    let blocked =
        SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGCHLD]);
    blocked.thread_block().context("could not block signals")?;
    let mut inner = std::process::Command::new(&started.exe)
        .args(["demo", "inside", "--folder"])
        .arg(&started.dir)
        .args(["--seed", &started.seed.to_string()])
        .args(["--program", &value_name(&started.program)])
        .args(started.collector.iter().flat_map(|collector| ["--collector", collector]))
        .args(bookstore.is_some().then_some("--edge"))
        .stdin(Stdio::from(OwnedFd::from(rest)))
        // Only `--script` prints to stdout, and it starts no edge.
        .stdout(bookstore.map_or_else(Stdio::inherit, |it| Stdio::from(OwnedFd::from(it))))
        // Only this process gets Ctrl-C, so that the servers shut down in order.
        .process_group(0)
        .spawn()
        .context("could not start the demo's inner process")?;
    RunningDemo { process: inner.id(), network: Network::Namespaces, user }
        .publish(&started.dir)?;
    let code = signals::wait_for_child(&mut inner, &blocked)?.code();
    Ok(code.map_or(ExitCode::FAILURE, |code| u8::try_from(code).unwrap_or(u8::MAX).into()))
}

/// The first process of the PID namespace.
fn run_inner_process(dir: &Path, arguments: InsideArgs) -> Result<ExitCode> {
    signals::unblock()?;
    let stdin = std::io::stdin().as_fd().try_clone_to_owned();
    let rest = TcpListener::from(stdin.context("the REST listener was not inherited")?);
    let stdout = arguments.edge.then(|| std::io::stdout().as_fd().try_clone_to_owned());
    let stdout = stdout.transpose().context("the bookstore's listener was not inherited")?;
    let listeners = HostListeners { rest, bookstore: stdout.map(TcpListener::from) };
    let plan = AddressPlan { network: Network::Namespaces };
    let namespaces = Namespaces::build(dir, plan)?;
    let watched = dir.to_owned();
    std::thread::Builder::new()
        .name("end-with-the-outer".to_owned())
        .spawn(move || exit_with_parent(&watched))
        .context("could not watch the outer process")?;
    let InsideArgs { program, seed, collector, .. } = arguments;
    let exe = current_exe()?;
    let dir = dir.to_owned();
    let started = DemoContext { exe, dir, program, seed, collector, has_prometheus: false };
    runtime()?.block_on(show::run(started, plan, Some(namespaces), listeners))
}

/// Cleans up and exits if the outer process is killed.
fn exit_with_parent(dir: &Path) {
    let Ok(lock) = running::wait_for_lock(dir) else { return };
    assert_eq!(getpid(), Pid::from_raw(1), "only in a PID namespace of its own may it kill all");
    let _ = kill(Pid::from_raw(-1), Signal::SIGKILL);
    Namespaces::unmount(dir);
    remove_run_dir(dir, lock);
    std::process::exit(1);
}

fn run_on_loopback(started: DemoContext, listeners: HostListeners) -> Result<ExitCode> {
    let plan = AddressPlan { network: Network::Loopback };
    RunningDemo { process: std::process::id(), network: Network::Loopback, user: None }
        .publish(&started.dir)?;
    runtime()?.block_on(show::run(started, plan, None, listeners))
}

fn remove_run_dir(dir: &Path, lock: File) {
    // Ignore errors; the next demo cleans up again.
    let _ = fs::remove_dir_all(dir);
    drop(lock);
}
