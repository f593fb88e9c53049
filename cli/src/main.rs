//! The `rialto` binary: the client commands and, on Linux, all servers.

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser};
use rialto_client::binary::Binary;
use rialto_client::{commands, generate, print};

#[cfg(target_os = "linux")]
mod allocator;
mod help;
#[cfg(target_os = "linux")]
mod limits;

/// Multi-cluster service federation: call any service in any cluster by its name.
#[derive(Debug, Parser)]
#[command(
    name = "rialto",
    version = env!("RIALTO_RELEASE"),
    max_term_width = 100,
    after_help = "`rialto COMMAND --help` has examples. Connection options may also come before \
         the command:\n  rialto --server https://10.0.0.1:7601 --ca-file anchors.pem status"
)]
struct Arguments {
    #[command(subcommand)]
    command: RootCommand,
}

#[derive(Debug, clap::Subcommand)]
enum RootCommand {
    #[command(flatten)]
    Client(commands::ClientCommand),
    #[cfg(target_os = "linux")]
    #[command(flatten)]
    Machine(rialto_server::commands::MachineCommand),
    #[command(flatten)]
    Tool(generate::Tool),
}

/// Starts no runtime itself: the demo must leave the host's namespaces while it has one thread.
fn main() -> ExitCode {
    let binary = Binary {
        release: env!("RIALTO_RELEASE"),
        commit: env!("RIALTO_COMMIT"),
        commands: Arguments::command,
    };
    let words = commands::reorder_common_options(std::env::args_os());
    match help::parse::<Arguments>(words).command {
        RootCommand::Client(command) => commands::run(command, &binary),
        #[cfg(target_os = "linux")]
        RootCommand::Machine(command) => match allocator::release_periodically() {
            Ok(()) => command.run(),
            Err(error) => print::finish(Err(error.into())),
        },
        RootCommand::Tool(tool) => print::finish(generate::run(&tool, &binary)),
    }
}

#[cfg(test)]
mod tests;
