//! `rialto demo ps`, `kill`, `stop` and `start`: controls a running demo from another terminal.
//!
//! Each Unix socket connection carries one request and one response, each a line of JSON.

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use super::limits;
use super::process::Supervisor;

#[derive(Clone, Debug, Serialize, Deserialize, clap::Subcommand)]
pub(crate) enum ProcessRequest {
    /// Show the processes of the demo
    Ps,
    /// Kill a process or a whole cluster with SIGKILL, to simulate a crash
    Kill {
        /// The process, as `rialto demo ps` names it, or a cluster
        name: String,
    },
    /// Stop a process with SIGTERM, as an upgrade does
    Stop {
        /// The process, as `rialto demo ps` names it
        name: String,
    },
    /// Restart a process or a cluster that was killed or stopped
    Start {
        /// The process, as `rialto demo ps` names it, or a cluster
        name: String,
    },
}

#[derive(Debug, Serialize, Deserialize)]
enum ProcessReply {
    Done(String),
    Refused(String),
}

/// Sends a request to the running demo and returns the text to print.
pub(crate) fn send(dir: &Path, request: &ProcessRequest) -> Result<String> {
    super::running::RunningDemo::find(dir)?;
    let mut stream = BlockingStream::connect(socket_path(dir))
        .context("the demo is not accepting commands; it may still be starting")?;
    stream
        .set_read_timeout(Some(limits::COMMAND_REPLY_TIMEOUT))
        .context("could not set a timeout")?;
    writeln!(stream, "{}", serde_json::to_string(request)?)
        .context("could not send the command to the demo")?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).context("the demo did not respond")?;
    match serde_json::from_str(&line).context("the demo's response could not be read")? {
        ProcessReply::Done(text) => Ok(text),
        ProcessReply::Refused(reason) => bail!("{reason}"),
    }
}

/// Serves commands one at a time until the future is dropped.
pub(crate) async fn serve(listener: UnixListener, supervisor: &mut Supervisor) -> Result<()> {
    loop {
        let (stream, _) = listener.accept().await.context("could not accept a command")?;
        // A failed or malformed connection affects only that client.
        let _ = handle_connection(BufStream::new(stream), supervisor).await;
    }
}

pub(crate) fn listen(dir: &Path) -> Result<UnixListener> {
    let path = socket_path(dir);
    UnixListener::bind(&path).with_context(|| format!("could not bind `{}`", path.display()))
}

async fn handle_connection(
    mut stream: BufStream<UnixStream>,
    supervisor: &mut Supervisor,
) -> Result<()> {
    let mut line = String::new();
    let mut bounded = (&mut stream).take(limits::COMMAND_BYTES_MAX as u64);
    timeout(limits::COMMAND_READ_TIMEOUT, bounded.read_line(&mut line)).await??;
    let reply = match serde_json::from_str(&line) {
        Ok(request) => execute(&request, supervisor).await,
        Err(error) => Err(error).context("the command could not be read"),
    };
    let reply =
        reply.map_or_else(|error| ProcessReply::Refused(format!("{error:#}")), ProcessReply::Done);
    stream.write_all(format!("{}\n", serde_json::to_string(&reply)?).as_bytes()).await?;
    stream.flush().await?;
    Ok(())
}

async fn execute(request: &ProcessRequest, supervisor: &mut Supervisor) -> Result<String> {
    match request {
        ProcessRequest::Ps => Ok(table(supervisor)),
        ProcessRequest::Kill { name } => {
            for process in select(supervisor, name, true) {
                supervisor.kill(&process).await?;
            }
            Ok(format!("killed {name}; start it again with `rialto demo start {name}`\n"))
        }
        ProcessRequest::Stop { name } => {
            let status = supervisor.stop(name).await?;
            Ok(format!("{name} ended ({status}); start it again with `rialto demo start {name}`\n"))
        }
        ProcessRequest::Start { name } => {
            let begun = tokio::time::Instant::now();
            // It may depend on other processes, which cannot be started until this request returns.
            let started = timeout(limits::RESTART_TIMEOUT, restart(supervisor, name));
            let Ok(served) = started.await else {
                return Ok(format!("{name} runs, but does not serve yet; its log says why\n"));
            };
            served?;
            Ok(format!("{name} serves after {} ms\n", begun.elapsed().as_millis()))
        }
    }
}

async fn restart(supervisor: &mut Supervisor, name: &str) -> Result<()> {
    // A cluster's processes wait for each other, so all of them start first.
    let processes = select(supervisor, name, false);
    for process in &processes {
        supervisor.relaunch(process)?;
    }
    for process in &processes {
        supervisor.wait_ready(process).await?;
    }
    Ok(())
}

/// The processes of the cluster `name` that are running, or not running. For any other name, it
/// returns that name, which the supervisor then checks.
fn select(supervisor: &mut Supervisor, name: &str, is_running: bool) -> Vec<String> {
    let prefix = format!("{name}.");
    let in_cluster = supervisor.names().filter(|process| process.starts_with(&prefix));
    let mut processes: Vec<String> = in_cluster.map(str::to_owned).collect();
    if processes.is_empty() {
        return vec![name.to_owned()];
    }
    processes.retain(|process| supervisor.is_running(process) == is_running);
    processes
}

fn table(supervisor: &mut Supervisor) -> String {
    let mut text = format!("{:<22}{:<10}LOG\n", "NAME", "STATE");
    let names: Vec<_> = supervisor.names().map(str::to_owned).collect();
    for name in names {
        let state = if supervisor.is_running(&name) { "running" } else { "ended" };
        let _ = writeln!(text, "{name:<22}{state:<10}{}", supervisor.log_path(&name).display());
    }
    text
}

fn socket_path(dir: &Path) -> PathBuf {
    dir.join("demo.sock")
}

#[cfg(test)]
mod tests;
