//! Signal handling of the demo's processes.

use std::process::{Child, ExitStatus};

use anyhow::{Context as _, Result};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::Pid;
use tokio::signal::unix::{SignalKind, signal};

/// Installs the handlers now, and returns a future that completes on SIGTERM or SIGINT.
pub(crate) fn shutdown_signal() -> Result<impl Future<Output = ()>> {
    let mut terminated = signal(SignalKind::terminate()).context("could not wait for SIGTERM")?;
    let mut interrupted = signal(SignalKind::interrupt()).context("could not wait for SIGINT")?;
    Ok(async move {
        tokio::select! {
            _ = terminated.recv() => {}
            _ = interrupted.recv() => {}
        }
    })
}

/// Waits for a child. Forwards the first of the blocked `signals` as SIGTERM, and any later one as
/// SIGKILL.
pub(crate) fn wait_for_child(child: &mut Child, signals: &SigSet) -> Result<ExitStatus> {
    let process = Pid::from_raw(child.id().cast_signed());
    let mut forwarded = Signal::SIGTERM;
    loop {
        if signals.wait().context("could not wait for a signal")? != Signal::SIGCHLD {
            kill(process, forwarded).context("could not end the demo")?;
            forwarded = Signal::SIGKILL;
        } else if let Some(status) = child.try_wait().context("could not wait for the demo")? {
            return Ok(status);
        }
    }
}

/// Unblocks the signals that the parent blocked. A signal mask survives fork and exec.
pub(crate) fn unblock() -> Result<()> {
    SigSet::all().thread_unblock().context("could not unblock signals")
}
