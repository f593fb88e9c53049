//! The side of a reload that takes over.

use std::io::{Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;

use anyhow::Context as _;
use rialto_wire::reload::{self, Generation, Phase, sockets};

use super::old_process::{Lifeline, own_command};
use super::{COMMIT, DETACH_VARIABLE, GENERATION_VARIABLE, READY, descriptors};

/// Starts the real new process, and returns whether this one must exit. The service manager then
/// adopts it; as a child of the old process, its exit would go unnoticed.
pub(crate) fn detach_if_asked() -> std::io::Result<bool> {
    if std::env::var_os(DETACH_VARIABLE).is_none() {
        return Ok(false);
    }
    own_command().env_remove(DETACH_VARIABLE).spawn().map(|_| true)
}

/// The process that this one is to replace.
pub(crate) struct Predecessor {
    channel: UnixStream,
}

impl Predecessor {
    /// Receives its sockets. Returns `None` at a start that is no reload.
    pub(crate) fn connect() -> anyhow::Result<Option<(Self, Lifeline)>> {
        let Ok(text) = std::env::var(GENERATION_VARIABLE) else { return Ok(None) };
        let (start_id, number) = text.split_once(' ').context("the generation is not valid")?;
        reload::enable(Generation { start_id: start_id.parse()?, number: number.parse()? });
        reload::set_phase(Phase::Starting);
        let mut channel = UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned()?);
        writeln!(channel, "{}", std::process::id())?;
        reload::state::inherit(read_state(&channel)?);
        let mut received = descriptors::receive(&channel)?.into_iter();
        let (reader, writer) = received.next().zip(received.next()).context("no lifeline")?;
        received.try_for_each(sockets::inherit)?;
        Ok(Some((Self { channel }, Lifeline { reader, writer })))
    }

    /// Returns when this process has become the owner.
    pub(crate) async fn take_over(&self, components: u32) -> anyhow::Result<()> {
        let mut channel = self.channel.try_clone()?;
        let (sender, reply) = tokio::sync::oneshot::channel();
        // Not a blocking task, for which the runtime would wait after a failure.
        std::thread::Builder::new().spawn(move || {
            let mut byte = [0];
            let _ = sender.send(channel.read_exact(&mut byte).is_ok() && byte == [COMMIT]);
        })?;
        let ready = async {
            reload::components_ready(components).await;
            // The read fails too.
            let _ = (&self.channel).write_all(READY.as_bytes());
            std::future::pending().await
        };
        let is_committed = tokio::select! {
            reply = reply => reply?,
            never = ready => never,
        };
        anyhow::ensure!(is_committed, "the old process has cancelled the reload");
        sockets::close_unused();
        reload::set_phase(Phase::Serving);
        Ok(())
    }

    /// Lets `rialto reload` print why this process has failed.
    pub(crate) fn report(mut self, error: &anyhow::Error) {
        // After the commit, nobody reads it.
        let _ = write!(self.channel, "{error:#}");
    }
}

fn read_state(mut channel: &UnixStream) -> std::io::Result<Vec<u8>> {
    let (mut length, mut state) = ([0; 8], Vec::new());
    channel.read_exact(&mut length)?;
    channel.take(u64::from_be_bytes(length)).read_to_end(&mut state)?;
    Ok(state)
}
