//! `upgrade`: shows whether a downgrade is still possible, and finishes an upgrade.

use rialto_insight::check::text::{UPGRADE_NEXT, UPGRADE_UNFINISHED};
use rialto_rest::client::WriteOptions;
use rialto_types::api::upgrade::Upgrade;
use rialto_types::format::Format;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, TextTable};

/// Show the status of a control plane upgrade, or finish it
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Arguments {
    #[command(subcommand)]
    change: Option<UpgradeCommand>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Subcommand)]
enum UpgradeCommand {
    Finish(Finish),
}

/// Enable all features of this release; a downgrade is then impossible
///
/// Until then, control plane nodes store only what the previous release can read, so that it can
/// still start on their data directories. Every node must run this release and be reachable.
#[derive(Debug, clap::Args)]
struct Finish {
    /// Check whether the upgrade can be finished, without finishing it
    #[arg(long)]
    dry_run: bool,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    api: ApiOptions,
}

/// The message for a finished upgrade. A node reports on its own release, which may be older than
/// this command's.
fn finished_message(upgrade: &Upgrade) -> &'static str {
    match upgrade.newest < Format::CURRENT {
        true => {
            "the node that answers runs an earlier release than this command; upgrade every node, \
             then run `rialto upgrade finish`"
        }
        false => "the upgrade is finished: nodes of earlier releases can no longer start",
    }
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    match arguments.change {
        Some(UpgradeCommand::Finish(arguments)) => finish(arguments).await,
        None => show(&arguments.api).await,
    }
}

async fn show(api: &ApiOptions) -> Result<Exit, CliError> {
    let (client, printer) = api.client_and_printer()?;
    let upgrade = client.upgrade_status().await?;
    printer.print(&upgrade, |_| render(&upgrade))?;
    print::warnings(&upgrade.warnings);
    Ok(Exit::Done)
}

fn render(upgrade: &Upgrade) -> String {
    let mut table = TextTable::new(&["MEMBER", "READS"]);
    for member in &upgrade.members {
        let reads = member.reads.map(|format| format!("format {}", format.number()));
        table.add_row(vec![member.id.to_string(), reads.unwrap_or_else(|| "unknown".into())]);
    }
    let stored = upgrade.stored.number();
    let newest = upgrade.newest.number();
    let facts = format!("stored: format {stored} of {newest}\n\n{}", table.render());
    match upgrade.finished {
        true => format!("{}\n{facts}", finished_message(upgrade)),
        false => format!("{UPGRADE_UNFINISHED}\n{facts}\nnext: {UPGRADE_NEXT}\n"),
    }
}

async fn finish(Finish { dry_run, reason, api }: Finish) -> Result<Exit, CliError> {
    let (client, printer) = api.client_and_printer()?;
    let options = WriteOptions { dry_run, reason, ..WriteOptions::default() };
    let upgrade = client.finish_upgrade(&options).await?;
    printer.print(&upgrade, |_| match upgrade.finished {
        true => format!("{}\n", finished_message(&upgrade)),
        false => "the upgrade can be finished; nothing was changed\n".into(),
    })?;
    print::warnings(&upgrade.warnings);
    Ok(Exit::Done)
}
