//! Supervises the demo's child processes: starts, awaits, kills and restarts them by name.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::net::TcpSocket;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

use super::http::{DemoConnection, Url};
use super::limits;
use super::namespaces::Namespaces;
use super::plan::{DemoSite, NetworkLocation};

/// How to start one process. It is kept for restarts.
#[derive(Clone, Debug)]
pub(crate) struct ProcessSpec {
    pub(crate) name: String,
    /// The network it runs in: a location's, or the hub's.
    pub(crate) network: String,
    pub(crate) resolver_of: Option<DemoSite>,
    /// An installed program to run instead of this executable.
    pub(crate) program: Option<&'static str>,
    pub(crate) arguments: Vec<String>,
    pub(crate) ready: ReadinessProbe,
}

impl ProcessSpec {
    pub(crate) fn new(
        name: &str,
        place: &NetworkLocation,
        arguments: &[&str],
        ready: ReadinessProbe,
    ) -> Self {
        Self {
            name: name.to_owned(),
            network: place.to_string(),
            // Control plane nodes resolve no names.
            resolver_of: (place.site != DemoSite::Control).then_some(place.site),
            program: None,
            arguments: arguments.iter().map(|argument| (*argument).to_owned()).collect(),
            ready,
        }
    }
}

/// How to tell that a process is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadinessProbe {
    Immediate,
    /// A line of its log starts with this text.
    Line(String),
    /// A GET of the path, sent in the process's own network, returns 200.
    Http(SocketAddr, &'static str),
}

#[derive(Debug)]
struct ChildProcess {
    child: Child,
    /// The log offset at which this run starts.
    log_start: u64,
}

/// Owns every child process. Dropping it kills them.
#[derive(Debug)]
pub(crate) struct Supervisor {
    program: PathBuf,
    dir: PathBuf,
    /// Absent on loopback.
    namespaces: Option<Namespaces>,
    specs: BTreeMap<String, ProcessSpec>,
    running: BTreeMap<String, ChildProcess>,
}

impl Supervisor {
    pub(crate) fn new(
        program: PathBuf,
        dir: &Path,
        namespaces: Option<Namespaces>,
    ) -> Result<Self> {
        fs::create_dir_all(dir.join("logs")).context("could not create the directory for logs")?;
        let dir = dir.to_owned();
        Ok(Self { program, dir, namespaces, specs: BTreeMap::new(), running: BTreeMap::new() })
    }

    /// Starts a process without waiting for it.
    pub(crate) fn launch(&mut self, spec: ProcessSpec) -> Result<()> {
        let name = spec.name.clone();
        ensure!(!self.is_running(&name), "`{name}` is already running");
        ensure!(
            self.specs.contains_key(&name) || self.specs.len() < limits::PROCESSES_MAX,
            "the demo starts at most {} processes",
            limits::PROCESSES_MAX
        );
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_path(&name))
            .with_context(|| format!("could not open the log of `{name}`"))?;
        let log_start = log.metadata().context("could not read the size of a log")?.len();
        let errors = log.try_clone().context("could not share a log")?;
        let child = self
            .command_at(&spec.network, spec.resolver_of)
            .arg(spec.program.map_or(self.program.as_path(), Path::new))
            .args(&spec.arguments)
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("could not start `{name}`"))?;
        self.running.insert(name.clone(), ChildProcess { child, log_start });
        self.specs.insert(name, spec);
        Ok(())
    }

    /// Waits until the process is ready. The error names its log file.
    pub(crate) async fn wait_ready(&mut self, name: &str) -> Result<()> {
        let begun = Instant::now();
        while !self.probe_ready(name).await? {
            let log = self.log_path(name).display().to_string();
            if let Some(status) = self.exit_status(name)? {
                bail!("`{name}` ended ({status}); see `{log}`");
            }
            let limit = limits::READY_TIMEOUT;
            ensure!(begun.elapsed() < limit, "`{name}` is not ready after {limit:?}; see `{log}`");
            sleep(limits::READY_POLL).await;
        }
        Ok(())
    }

    pub(crate) async fn start(&mut self, spec: ProcessSpec) -> Result<()> {
        let name = spec.name.clone();
        self.launch(spec)?;
        self.wait_ready(&name).await
    }

    /// Restarts a killed or stopped process, and waits until it is ready.
    pub(crate) async fn restart(&mut self, name: &str) -> Result<()> {
        self.start(self.spec(name)?.clone()).await
    }

    pub(crate) fn relaunch(&mut self, name: &str) -> Result<()> {
        self.launch(self.spec(name)?.clone())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) async fn kill(&mut self, name: &str) -> Result<ExitStatus> {
        let mut running = self.take(name)?;
        running.child.start_kill().with_context(|| format!("could not kill `{name}`"))?;
        running.child.wait().await.with_context(|| format!("could not wait for `{name}`"))
    }

    /// Sends SIGTERM, then SIGKILL if the process does not exit in time.
    pub(crate) async fn stop(&mut self, name: &str) -> Result<ExitStatus> {
        let mut running = self.take(name)?;
        if let Some(process) = running.child.id() {
            // It may have just exited, which is fine.
            let _ = kill(Pid::from_raw(process.cast_signed()), Signal::SIGTERM);
        }
        if timeout(limits::STOP_TIMEOUT, running.child.wait()).await.is_err() {
            running.child.start_kill().with_context(|| format!("could not kill `{name}`"))?;
        }
        running.child.wait().await.with_context(|| format!("could not wait for `{name}`"))
    }

    /// Kills everything at once.
    pub(crate) async fn kill_all(&mut self) {
        for running in self.running.values_mut() {
            let _ = running.child.start_kill();
        }
        for (_, mut running) in std::mem::take(&mut self.running) {
            let _ = running.child.wait().await;
        }
    }

    pub(crate) fn is_running(&mut self, name: &str) -> bool {
        matches!(self.exit_status(name), Ok(None)) && self.running.contains_key(name)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.specs.keys().map(String::as_str)
    }

    /// What the current run of a process has written.
    pub(crate) fn read_log(&self, name: &str) -> Result<String> {
        let log_start = self.running.get(name).map_or(0, |running| running.log_start);
        let bytes = fs::read(self.log_path(name))
            .with_context(|| format!("could not read the log of `{name}`"))?;
        let start = usize::try_from(log_start).unwrap_or(usize::MAX).min(bytes.len());
        Ok(String::from_utf8_lossy(&bytes[start..]).into_owned())
    }

    pub(crate) fn log_path(&self, name: &str) -> PathBuf {
        self.dir.join("logs").join(format!("{name}.log"))
    }

    /// Forgets a process that is not to be started again.
    pub(crate) fn forget(&mut self, name: &str) {
        self.running.remove(name);
        self.specs.remove(name);
    }

    /// Builds a `demo enter` command for a network. The caller appends the program.
    pub(crate) fn command_at(&self, network: &str, resolver_of: Option<DemoSite>) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["demo", "enter", "--folder"]).arg(&self.dir);
        if self.namespaces.is_some() {
            command.args(["--network", network]);
            if let Some(site) = resolver_of {
                command.args(["--resolver-of", site.name()]);
            }
        }
        command.arg("--");
        command
    }

    fn spec(&self, name: &str) -> Result<&ProcessSpec> {
        self.specs.get(name).with_context(|| {
            let known: Vec<_> = self.names().collect();
            format!("the demo has no process `{name}`; it has {}", known.join(", "))
        })
    }

    fn take(&mut self, name: &str) -> Result<ChildProcess> {
        self.spec(name)?;
        self.running.remove(name).with_context(|| format!("`{name}` is not running"))
    }

    fn exit_status(&mut self, name: &str) -> Result<Option<ExitStatus>> {
        let Some(running) = self.running.get_mut(name) else { return Ok(None) };
        running.child.try_wait().with_context(|| format!("could not check the status of `{name}`"))
    }

    async fn probe_ready(&self, name: &str) -> Result<bool> {
        let spec = self.spec(name)?;
        match &spec.ready {
            ReadinessProbe::Immediate => Ok(true),
            ReadinessProbe::Line(beginning) => {
                Ok(self.read_log(name)?.lines().any(|line| line.starts_with(beginning.as_str())))
            }
            ReadinessProbe::Http(address, path) => {
                let socket = match &self.namespaces {
                    Some(namespaces) => namespaces.run_in(&spec.network, TcpSocket::new_v4)?,
                    None => TcpSocket::new_v4(),
                };
                let socket = socket.context("could not open a socket")?;
                let status = timeout(limits::PROBE_TIMEOUT, probe(socket, *address, path)).await;
                Ok(matches!(status, Ok(Some(200))))
            }
        }
    }
}

/// The status of a GET request; `None` if there is no response.
async fn probe(socket: TcpSocket, address: SocketAddr, path: &str) -> Option<u16> {
    let url = Url { host: address.ip().to_string(), port: address.port(), path: path.to_owned() };
    let mut connection =
        DemoConnection::handshake(socket.connect(address).await.ok()?).await.ok()?;
    Some(connection.get(&url, &[]).await.ok()?.status().as_u16())
}

#[cfg(test)]
mod tests;
