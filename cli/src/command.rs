//! The groups of commands, and the code that runs each.

use std::process::ExitCode;

use crate::{client, demo, generate, print, register, restore, serve};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RootCommand {
    #[command(flatten)]
    Client(client::ClientCommand),
    #[command(flatten)]
    Serve(serve::ServerCommand),
    #[command(flatten)]
    Restore(restore::RestoreCommand),
    #[command(flatten)]
    Register(register::RegisterCommand),
    Demo(rialto_demo::Arguments),
    #[command(flatten)]
    Tool(generate::Tool),
}

impl RootCommand {
    pub(crate) fn run(self) -> ExitCode {
        match self {
            Self::Client(command) => client::run(command),
            Self::Serve(server) => print::finish(serve::run(&server)),
            Self::Restore(command) => print::finish(restore::run(&command)),
            Self::Register(command) => print::finish(register::run(command)),
            Self::Demo(arguments) => demo::run(arguments),
            Self::Tool(tool) => print::finish(generate::run(&tool)),
        }
    }
}
