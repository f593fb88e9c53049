//! The side of a reload that is replaced.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, SocketAddr, UnixDatagram};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use futures::future::OptionFuture;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use rialto_types::limits::ACCEPT_BACKOFF;
use rialto_wire::reload::{self, Generation, Phase, sockets};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{COMMIT, DETACH_VARIABLE, GENERATION_VARIABLE, READY, control_address, descriptors};
use crate::limits;

const NOTIFY_VARIABLE: &str = "NOTIFY_SOCKET";

/// A pipe whose writing end only the serving process holds, so the replaced ones see it exit.
pub(crate) struct Lifeline {
    pub(super) reader: OwnedFd,
    pub(super) writer: OwnedFd,
}

/// Waits for requests to reload, and carries them out.
pub(crate) struct Reloader {
    lifeline: Lifeline,
    requests: Option<UnixListener>,
    /// `None` on a terminal, whose closing must end the process.
    hangups: Option<unix::Signal>,
}

impl Reloader {
    pub(crate) fn new(inherited: Option<Lifeline>) -> io::Result<Self> {
        let lifeline = if let Some(lifeline) = inherited {
            lifeline
        } else {
            reload::enable(Generation { start_id: rand::random(), number: 1 });
            let (reader, writer) = io::pipe()?;
            Lifeline { reader: reader.into(), writer: writer.into() }
        };
        let warn = |error: &io::Error| tracing::warn!(%error, "only SIGHUP reloads this process");
        let hangups = (!io::stderr().is_terminal()).then(|| unix::signal(SignalKind::hangup()));
        let requests = listen().inspect_err(warn).ok();
        Ok(Self { lifeline, requests, hangups: hangups.transpose()? })
    }

    /// Returns once this process was replaced and no other serves any more.
    pub(crate) async fn run(mut self, stop: &CancellationToken) -> io::Result<()> {
        stop.run_until_cancelled(self.serve_until_replaced()).await;
        sockets::close_copies();
        drop(self.requests);
        if !reload::phase().is_replaced() {
            return std::future::pending().await;
        }
        let Lifeline { reader, writer } = self.lifeline;
        drop(writer);
        pipe::Receiver::from_owned_fd(reader)?.read_to_end(&mut Vec::new()).await?;
        tracing::info!("the process that replaced this one has exited");
        reload::set_phase(Phase::Orphaned);
        Ok(())
    }

    async fn serve_until_replaced(&mut self) {
        while !reload::phase().is_replaced() {
            let client = self.next_request().await;
            tracing::info!("reloading");
            reload::set_phase(Phase::Reloading);
            let reply = match self.replace().await {
                Ok(process) => {
                    reload::set_phase(Phase::Replaced);
                    tracing::info!(%process, "replaced by a new process; finishing open calls");
                    process.to_string()
                }
                Err(error) => {
                    reload::set_phase(Phase::Serving);
                    let error = format!("{error:#}");
                    tracing::error!(error, "the reload has failed; this process keeps serving");
                    error
                }
            };
            if let Some(client) = client {
                respond(client, &reply).await;
            }
        }
    }

    /// Returns the client that waits for the result, or `None` for a signal.
    async fn next_request(&mut self) -> Option<UnixStream> {
        loop {
            let hangup = OptionFuture::from(self.hangups.as_mut().map(unix::Signal::recv));
            let request = OptionFuture::from(self.requests.as_ref().map(UnixListener::accept));
            let accepted = tokio::select! {
                Some(_) = hangup => return None,
                Some(accepted) = request => accepted,
                else => std::future::pending().await,
            };
            match accepted {
                Ok((client, _)) if is_permitted(&client) => return Some(client),
                Ok((client, _)) => {
                    respond(client, "only root and its own user may reload it").await
                }
                Err(_) => sleep(ACCEPT_BACKOFF).await,
            }
        }
    }

    async fn replace(&self) -> anyhow::Result<Pid> {
        check_supervisor()?;
        let (mut channel, _launcher) = launch()?;
        let starting = timeout(limits::RELOAD_TIME_MAX, self.start(&mut channel)).await;
        let new = starting.ok().with_context(|| {
            format!("the new process was not ready in {:?}; see its log", limits::RELOAD_TIME_MAX)
        })??;
        notify_main_process(new.0).context("cannot tell systemd about the new process")?;
        if let Err(error) = channel.write_u8(COMMIT).await {
            notify_main_process(Pid::this())?;
            return Err(error).context("the new process has exited");
        }
        Ok(std::mem::ManuallyDrop::new(new).0)
    }

    /// Sends the sockets, and waits until the new process is ready.
    async fn start(&self, channel: &mut UnixStream) -> anyhow::Result<KillOnDrop> {
        let (reader, mut writer) = channel.split();
        let mut replies = BufReader::new(reader.take(limits::RELOAD_REPLY_BYTES_MAX));
        let mut reply = String::new();
        replies.read_line(&mut reply).await?;
        let Ok(process @ 2..) = reply.trim().parse() else {
            bail!("the new binary exited at once; see its log; an earlier release needs a restart");
        };
        let new = KillOnDrop(Pid::from_raw(process));
        let state = reload::state::current().await.unwrap_or_default();
        writer.write_u64(state.len() as u64).await?;
        writer.write_all(&state).await?;
        {
            let shared = sockets::shared();
            let mut all = vec![self.lifeline.reader.as_fd(), self.lifeline.writer.as_fd()];
            all.extend(shared.iter().map(|socket| socket.as_fd()));
            descriptors::send(writer.as_ref(), &all).await.context("cannot pass the sockets")?;
        }
        reply.clear();
        replies.read_line(&mut reply).await?;
        if reply == READY {
            return Ok(new);
        }
        replies.read_to_string(&mut reply).await?;
        ensure!(!reply.is_empty(), "the new process has exited; see its log");
        bail!("the new process has failed: {reply}")
    }
}

struct KillOnDrop(Pid);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // Usually it has exited already.
        let _ = kill(self.0, Signal::SIGKILL);
    }
}

/// This process's command line. It names the binary as it was started, so it finds a new file or a
/// changed link.
pub(super) fn own_command() -> Command {
    let mut words = std::env::args_os();
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words);
    command
}

fn launch() -> anyhow::Result<(UnixStream, tokio::process::Child)> {
    let Generation { start_id, number } = reload::generation().context("no generation")?;
    let (ours, theirs) = net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let mut command = own_command();
    let binary = OsString::from(command.get_program());
    command.env(GENERATION_VARIABLE, format!("{start_id} {}", number + 1));
    command.env(DETACH_VARIABLE, "1").stdin(OwnedFd::from(theirs));
    let launcher = tokio::process::Command::from(command).kill_on_drop(true).spawn();
    let launcher = launcher.with_context(|| format!("cannot start `{}`", binary.display()))?;
    Ok((UnixStream::from_std(ours)?, launcher))
}

/// Fails if the new process would be ended together with this one.
fn check_supervisor() -> anyhow::Result<()> {
    let own = std::process::id();
    ensure!(own != 1, "it is the first process of a container; replace the container");
    let is_service = std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|it| it == own.to_string());
    ensure!(
        !is_service || std::env::var_os(NOTIFY_VARIABLE).is_some(),
        "its systemd unit lacks `NotifyAccess=main`; add that, and restart it once"
    );
    Ok(())
}

fn notify_main_process(process: Pid) -> io::Result<()> {
    let Ok(name) = std::env::var(NOTIFY_VARIABLE) else { return Ok(()) };
    let address = match name.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(name)?,
    };
    let message = format!("MAINPID={process}");
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(drop)
}

fn listen() -> io::Result<UnixListener> {
    let listener = net::UnixListener::bind_addr(&control_address(std::process::id())?)?;
    listener.set_nonblocking(true)?;
    UnixListener::from_std(listener)
}

fn is_permitted(client: &UnixStream) -> bool {
    client.peer_cred().is_ok_and(|peer| [0, geteuid().as_raw()].contains(&peer.uid()))
}

async fn respond(mut client: UnixStream, text: &str) {
    // The client may have left.
    let _ = client.write_all(text.as_bytes()).await;
}
