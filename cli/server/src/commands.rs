//! The commands that run servers, or work on the files and sockets of those on this machine.

use std::process::ExitCode;

use rialto_client::commands::block_on;
use rialto_client::print;

use crate::{demo, probe, register, replay, restore, serve};

#[derive(Debug, clap::Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub enum MachineCommand {
    #[command(flatten)]
    Serve(serve::ServerCommand),
    #[command(flatten)]
    Restore(restore::RestoreCommand),
    #[command(flatten)]
    Register(register::RegisterCommand),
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
            Self::Demo(arguments) => demo::run(arguments),
            Self::ProbeNames => print::finish(block_on(probe::run())),
            Self::Replay(arguments) => print::finish(replay::run(&arguments)),
        }
    }
}
