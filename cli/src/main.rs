//! The `rialto` binary: all servers and the client.

use std::process::ExitCode;

use anyhow::Context as _;
use clap::Parser;

use crate::failure::{CliError, Exit};

mod client;
mod codes;
mod confirm;
mod failure;
mod generate;
mod limits;
mod machine;
mod print;
mod replay;
mod restore;
mod serve;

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
    Client(client::ClientCommand),
    #[command(flatten)]
    Serve(serve::ServerCommand),
    #[command(flatten)]
    Restore(restore::RestoreCommand),
    Demo(rialto_demo::Arguments),
    #[command(flatten)]
    Tool(generate::Tool),
}

/// Starts a runtime only where needed: the demo must leave the host's namespaces while it has one
/// thread.
fn main() -> ExitCode {
    let arguments = Arguments::parse_from(client::reorder_common_options(std::env::args_os()));
    let outcome = match arguments.command {
        RootCommand::Client(command) => block_on(client::run(command)),
        RootCommand::Serve(server) => serve::run(&server).map(|()| Exit::Done),
        RootCommand::Restore(command) => restore::run(&command).map(|()| Exit::Done),
        RootCommand::Tool(tool) => generate::run(&tool).map(|()| Exit::Done),
        RootCommand::Demo(arguments) => return demo(arguments),
    };
    outcome.unwrap_or_else(|failure| print::failure(&failure)).into()
}

fn block_on<T>(command: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start the runtime")?.block_on(command)
}

fn demo(arguments: rialto_demo::Arguments) -> ExitCode {
    // The demo's applications and load generator hold many sockets.
    serve::open_files::raise_limit();
    rialto_demo::run(arguments).unwrap_or_else(|error| {
        print::note(&format!("rialto demo: {error:#}"));
        ExitCode::FAILURE
    })
}

#[cfg(test)]
mod tests;
