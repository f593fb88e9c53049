//! `rialto replay`: prints a control plane node's Raft log, for maintainers.

use std::path::PathBuf;

use rialto_bridge::replay::{LogReplay, ReplayStep};
use rialto_client::failure::CliError;
use rialto_client::print;
use rialto_control::state::codec;
use rialto_wire::digest;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The node's `data` directory; the node may be running
    folder: PathBuf,
}

/// Ends with a digest of the state, which is equal on all nodes at the same index.
pub(crate) fn run(arguments: &Arguments) -> Result<(), CliError> {
    let mut replay = LogReplay::open(&arguments.folder).map_err(CliError::caused_by)?;
    print::text(&format!("the log continues revision {}\n", replay.state().revision()))?;
    while let Some(step) = replay.next().transpose().map_err(CliError::caused_by)? {
        print::text(&render_step(&step))?;
    }
    let state = replay.state();
    let digest = digest::hex(&digest::sha256(&codec::encode(state)));
    print::text(&format!("state at {}: SHA-256 {digest}\n", state.applied_index()))
}

fn render_step(step: &ReplayStep) -> String {
    let ReplayStep { index, command, applied } = step;
    let reason = command.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
    let what = command.action.summary();
    let mut text = format!("{index} {} {}: {what}{reason}\n", command.now, command.actor);
    applied.to_string().lines().for_each(|line| text += &format!("  {line}\n"));
    text
}
