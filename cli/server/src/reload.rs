//! `rialto reload`, and the two processes that take part in one.
//!
//! ```text
//!   rialto reload ─ connects ─> old process ─ starts ──────────────> new process
//!                                           <─ its process ID ─────
//!                                           ── state ──────────────>
//!                                           ── lifeline, sockets ──>
//!                                           <─ ready, or an error ─
//!                 <─ result ───             ── commit ─────────────>
//! ```
//!
//! The two processes talk over the new one's standard input. They may be of different releases, so
//! these messages must stay as they are.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr;

use anyhow::Context as _;
use rialto_client::failure::{CliError, Exit};
use rialto_client::print;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;

use crate::limits;

mod descriptors;
mod new_process;
mod old_process;

pub(crate) use new_process::{Predecessor, detach_if_asked};
pub(crate) use old_process::Reloader;

/// Has the start ID and the generation's number, and tells a process that it is a new one.
const GENERATION_VARIABLE: &str = "RIALTO_RELOAD_GENERATION";
const DETACH_VARIABLE: &str = "RIALTO_RELOAD_DETACH";
const READY: &str = "ready\n";
const COMMIT: u8 = b'c';

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The process to replace; it starts its own command line again
    #[arg(value_name = "PID")]
    process: u32,
}

pub(crate) async fn run(Arguments { process }: Arguments) -> Result<(), CliError> {
    let failed = |error| CliError::new(Exit::Failed, format!("{error:#}"));
    let new = request(process).await.map_err(failed)?;
    print::text(&format!("process {new} has replaced {process}, which finishes its open calls\n"))
}

async fn request(process: u32) -> anyhow::Result<u32> {
    let absent = || {
        format!(
            "process {process} cannot be reloaded; it must be a gateway, edge, node or DNS proxy \
             in this network namespace that is neither stopping nor replaced; restart one of an \
             earlier release"
        )
    };
    let stream = std::os::unix::net::UnixStream::connect_addr(&control_address(process)?);
    let stream = stream.with_context(absent)?;
    stream.set_nonblocking(true)?;
    let stream = UnixStream::from_std(stream)?;
    // Any user can bind an abstract name.
    anyhow::ensure!(stream.peer_cred()?.pid() == Some(process.cast_signed()), absent());
    let mut reply = String::new();
    let mut stream = stream.take(limits::RELOAD_REPLY_BYTES_MAX);
    let read = tokio::time::timeout(2 * limits::RELOAD_TIME_MAX, stream.read_to_string(&mut reply));
    let read = read.await.with_context(|| format!("process {process} does not respond"))?;
    anyhow::ensure!(read.is_ok_and(|bytes| bytes > 0), absent());
    reply.parse().ok().with_context(|| format!("process {process} keeps serving: {reply}"))
}

fn control_address(process: u32) -> std::io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(format!("rialto/reload/{process}"))
}
