//! `install`: what makes a cluster use the federation and is no part of the chart.

use crate::failure::{CliError, Exit};

pub(super) mod cluster;
pub(super) mod corefile;
pub(super) mod dns;
mod platform;

/// Make a cluster use the federation's names
#[derive(Debug, clap::Subcommand)]
pub(crate) enum InstallCommand {
    /// Let a Kubernetes cluster's DNS forward `clusterset.local` to Rialto
    Dns(dns::Arguments),
}

pub(super) async fn run(command: InstallCommand) -> Result<Exit, CliError> {
    match command {
        InstallCommand::Dns(arguments) => dns::install(&arguments).await,
    }
}
