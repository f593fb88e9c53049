//! The `rialto` binary: all servers and the client.

use std::process::ExitCode;

use clap::Parser;

mod allocator;
mod client;
mod codes;
mod command;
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
    command: command::RootCommand,
}

/// Starts no runtime itself: the demo must leave the host's namespaces while it has one thread.
fn main() -> ExitCode {
    Arguments::parse_from(client::reorder_common_options(std::env::args_os())).command.run()
}

#[cfg(test)]
mod tests;
