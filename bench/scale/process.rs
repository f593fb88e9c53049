//! Starts the real servers, and reads their memory and CPU time.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use serde_json::Value;

/// How long the benchmark waits for anything.
const PATIENCE: Duration = Duration::from_secs(180);

#[derive(Debug, Clone)]
pub(crate) struct Launcher {
    pub(crate) binary: PathBuf,
    /// Has the configurations, data and logs.
    pub(crate) directory: PathBuf,
}

/// Killed when dropped.
pub(crate) struct Process(Child);

impl Launcher {
    /// Runs `rialto ROLE`, with the files `NAME.yaml` and `NAME.log`.
    pub(crate) fn start(&self, role: &str, name: &str, config: &Value) -> anyhow::Result<Process> {
        let path = self.directory.join(format!("{name}.yaml"));
        std::fs::write(&path, config.to_string())?;
        let log = self.directory.join(format!("{name}.log"));
        let log = File::options().create(true).append(true).open(log)?;
        let mut command = Command::new(&self.binary);
        command.args([role, "--log", "warn", "--config"]).arg(path);
        Ok(Process(command.stdout(Stdio::null()).stderr(log).spawn()?))
    }
}

impl Process {
    /// The resident memory in MiB: now, at its peak, and the part that is mapped program files.
    pub(crate) fn memory(&self) -> anyhow::Result<[f64; 3]> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id()))?;
        let field = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            Some(line.split_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
        };
        let field = |name| field(name).context("the process has ended");
        Ok([field("VmRSS:")?, field("VmHWM:")?, field("RssFile:")?])
    }

    pub(crate) fn cpu_seconds(&self) -> anyhow::Result<f64> {
        cpu_seconds(self.0.id())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// User and system time. The kernel reports both in hundredths of a second.
pub(crate) fn cpu_seconds(process: u32) -> anyhow::Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    let fields = stat.rsplit_once(')').context("no command name")?.1.split_whitespace();
    let ticks: Result<f64, _> = fields.skip(11).take(2).map(str::parse::<f64>).sum();
    Ok(ticks? / 100.0)
}

/// Polls until `attempt` has a result.
pub(crate) async fn wait_for<T>(
    what: &str,
    mut attempt: impl AsyncFnMut() -> Option<T>,
) -> anyhow::Result<T> {
    let began = Instant::now();
    let mut tick = tokio::time::interval(Duration::from_millis(50));
    while began.elapsed() < PATIENCE {
        tick.tick().await;
        if let Some(found) = attempt().await {
            return Ok(found);
        }
    }
    bail!("waited {} s in vain for {what}", PATIENCE.as_secs())
}
