//! `install`: cluster setup that the Helm chart cannot do.

use crate::failure::{CliError, Exit};

pub(super) mod cluster;
pub(super) mod corefile;
pub(super) mod dns;
mod platform;

/// Configure a cluster to resolve the federation's names
#[derive(Debug, clap::Subcommand)]
pub enum InstallCommand {
    /// Make a Kubernetes cluster's DNS forward `clusterset.local` to Rialto
    Dns(dns::Arguments),
}

pub(super) async fn run(command: InstallCommand) -> Result<Exit, CliError> {
    match command {
        InstallCommand::Dns(arguments) => dns::install(&arguments).await,
    }
}
