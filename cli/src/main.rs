//! The `rialto` binary: all servers and the client.

use std::process::ExitCode;

use clap::Parser;

mod client;
mod codes;
mod confirm;
mod demo;
mod failure;
mod generate;
mod limits;
mod machine;
mod print;
mod register;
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
    #[command(flatten)]
    Register(register::RegisterCommand),
    Demo(rialto_demo::Arguments),
    #[command(flatten)]
    Tool(generate::Tool),
}

/// Starts no runtime itself: the demo must leave the host's namespaces while it has one thread.
fn main() -> ExitCode {
    match Arguments::parse_from(client::reorder_common_options(std::env::args_os())).command {
        RootCommand::Client(command) => client::run(command),
        RootCommand::Serve(server) => print::finish(serve::run(&server)),
        RootCommand::Restore(command) => print::finish(restore::run(&command)),
        RootCommand::Register(command) => print::finish(register::run(command)),
        RootCommand::Demo(arguments) => demo::run(arguments),
        RootCommand::Tool(tool) => print::finish(generate::run(&tool)),
    }
}

#[cfg(test)]
mod tests;
