//! The commands that run servers, or work on the files and sockets of those on this machine.

use std::process::ExitCode;

use rialto_client::commands::block_on;
use rialto_client::print;

use crate::{demo, probe, register, reload, replay, restore, serve};

#[derive(Debug, clap::Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub enum MachineCommand {
    #[command(flatten)]
    Serve(serve::ServerCommand),
    #[command(flatten)]
    Restore(restore::RestoreCommand),
    #[command(flatten)]
    Register(register::RegisterCommand),
    /// Replace a running gateway, edge, node or DNS proxy without closing its connections
    #[command(after_help = "Examples:\n  rialto reload 4321")]
    Reload(reload::Arguments),
    Demo(rialto_demo::Arguments),
    /// Check that this machine resolves federated names; `install dns` runs this in a pod
    #[command(hide = true)]
    ProbeNames,
    /// Print a control plane node's Raft log, with the effect of each command
    #[command(hide = true)]
    Replay(replay::Arguments),
}

impl MachineCommand {
    pub fn run(self) -> ExitCode {
        match self {
            Self::Serve(server) => print::finish(serve::run(&server)),
            Self::Restore(command) => print::finish(restore::run(&command)),
            Self::Register(command) => print::finish(register::run(command)),
            Self::Reload(arguments) => print::finish(block_on(reload::run(arguments))),
            Self::Demo(arguments) => demo::run(arguments),
            Self::ProbeNames => print::finish(block_on(probe::run())),
            Self::Replay(arguments) => print::finish(replay::run(&arguments)),
        }
    }
}
