//! `members`: lists and removes control plane nodes.

use rialto_rest::client::WriteOptions;
use rialto_types::id::InstanceId;

use super::{ApiOptions, status};
use crate::confirm::ConfirmOptions;
use crate::failure::{CliError, Exit};
use crate::print;

/// List the control plane nodes, or remove one
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Arguments {
    #[command(subcommand)]
    change: Option<MembersCommand>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Subcommand)]
enum MembersCommand {
    Remove(Remove),
}

/// Permanently remove a lost or unwanted control plane node
///
/// Its name can then be reused. To replace it, start a node with an empty data directory and a
/// token from `rialto join token --member`.
#[derive(Debug, clap::Args)]
struct Remove {
    /// The node's name
    name: InstanceId,
    /// Check whether it can be removed, without removing it
    #[arg(long)]
    dry_run: bool,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    consent: ConfirmOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    match arguments.change {
        Some(MembersCommand::Remove(removal)) => remove(removal).await,
        None => list(&arguments.api).await,
    }
}

async fn list(api: &ApiOptions) -> Result<Exit, CliError> {
    let (client, printer) = api.client_and_printer()?;
    let status = client.status().await?;
    let names = status.members.iter().map(|member| &member.id);
    printer.print_list(&status.members, names, |_| status::render_members(&status.members))?;
    Ok(Exit::Done)
}

async fn remove(removal: Remove) -> Result<Exit, CliError> {
    let (client, printer) = removal.api.client_and_printer()?;
    let Remove { name, dry_run, reason, consent, .. } = removal;
    if !dry_run {
        let trial = WriteOptions { dry_run: true, ..WriteOptions::default() };
        client.remove_member(&name, &trial).await?;
        consent.ask(&format!("{name} leaves the control plane; its data cannot be used again."))?;
    }
    let options = WriteOptions { dry_run, reason, ..WriteOptions::default() };
    let removed = client.remove_member(&name, &options).await?;
    let done = if dry_run { "can be removed" } else { "was removed" };
    printer.print(&removed, |_| format!("{name} {done}\n"))?;
    print::warnings(&removed.warnings);
    if !dry_run {
        print::note("To replace it, issue a token with `rialto join token --member`.");
    }
    Ok(Exit::Done)
}
