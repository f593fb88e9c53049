//! `revert`: restores an earlier desired state as a new revision, or undoes a single change.

use rialto_types::api::{HistoryEntry, RevertResult};
use rialto_types::id::Revision;

use super::ApiOptions;
use super::apply::{ChangeOptions, print_gains};
use super::{converge, history};
use crate::failure::{CliError, Exit};
use crate::print::OutputFormat;

/// Revert to an earlier revision, or undo a single change
///
/// All later changes to objects that you may read are undone, whoever made them; `--dry-run` shows
/// them. Clusters that were created or deleted since then are not affected. `--only` undoes one
/// revision and keeps the later ones.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto history
  rialto revert 1.35 --dry-run
  rialto revert 1.35 --wait")]
pub struct Arguments {
    /// The revision to revert to; `rialto history` lists them
    #[arg(required_unless_present = "only")]
    revision: Option<Revision>,
    /// Undo only this revision, if its objects have not changed since
    #[arg(long, value_name = "REVISION", conflicts_with = "revision")]
    only: Option<Revision>,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, Clone, Copy)]
enum RevertTarget {
    To(Revision),
    Only(Revision),
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let target = match (arguments.revision, arguments.only) {
        (_, Some(only)) => RevertTarget::Only(only),
        (Some(to), None) => RevertTarget::To(to),
        (None, None) => unreachable!("one of the two is required"),
    };
    let (client, printer) = arguments.api.client_and_printer()?;
    let change = &arguments.options;
    let options = change.write_options();
    let result = match target {
        RevertTarget::To(to) => client.revert(to, &options).await?,
        RevertTarget::Only(revision) => client.undo(revision, &options).await?,
    };
    let RevertResult { entry, gains, warnings, .. } = &result;
    crate::print::warnings(warnings.iter().take(crate::limits::WARNINGS_SHOWN_MAX));
    print_gains(gains);
    let text = if printer.format == OutputFormat::Name {
        format!("{}\n", entry.revision)
    } else {
        history::render_diffs(entry, printer.style)? + &summary(entry, target, change.dry_run)
    };
    let revision = (!change.dry_run).then_some(entry.revision);
    converge::finish_change(&client, &printer, &change.wait, (&result, revision), text).await
}

fn summary(entry: &HistoryEntry, target: RevertTarget, dry_run: bool) -> String {
    let objects = crate::print::pluralize(entry.changes.len(), "object", "objects");
    let at = entry.revision;
    let skipped = entry.summary.split_once("; ").map(|(_, skipped)| format!("{skipped}\n"));
    let outcome = match (target, entry.changes.is_empty(), dry_run) {
        (RevertTarget::To(_), true, _) if skipped.is_some() => "nothing was changed\n".to_owned(),
        (RevertTarget::To(to), true, _) => {
            format!("apart from clusters, everything is as it was at {to}; nothing was changed\n")
        }
        (RevertTarget::To(to), false, true) => {
            format!("{objects} would be reverted to {to}; nothing was changed\n")
        }
        (RevertTarget::To(to), false, false) => {
            format!("{objects} reverted to {to}, at revision {at}\n")
        }
        (RevertTarget::Only(only), _, true) => {
            format!("only {only} would be reverted; nothing was changed\n")
        }
        (RevertTarget::Only(only), _, false) => {
            format!("only {only} was reverted, at revision {at}\n")
        }
    };
    skipped.unwrap_or_default() + &outcome
}
