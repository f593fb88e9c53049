//! `apply`: creates or updates resources from files.

use rialto_rest::client::{Error, RestClient, WriteOptions};
use rialto_types::api::access_review::AccessGain;
use rialto_types::api::{Precondition, WriteOutcome, WriteResponse};
use rialto_types::error::Code;
use rialto_types::id::Namespace;
use rialto_types::object::{Document, Key};
use rialto_types::resource::statement::{Handover, STATED_KINDS};

use super::ApiOptions;
use super::converge::WaitOptions;
use super::documents::{self, FileArguments, LoadedResource};
use crate::commands::diff;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, OutputFormat, Printer, Style};

mod preview;
pub(super) mod prune;
mod staged;
mod stale;

pub(crate) use preview::Preview;

/// Create or update resources from files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto apply -f reviews.yaml --dry-run
  rialto apply -f reviews.yaml --wait --reason 'a tenth tries v3'
  rialto apply -f reviews.yaml --stages east,rest --guard 'errors<1%' --wait
  rialto apply -f policies/ -f routes/
  rialto apply -R -f books/ --prune -l team=books --diff")]
pub struct Arguments {
    #[command(flatten)]
    input: FileArguments,
    /// The namespace of resources that do not set one; also limits `--prune` to it
    #[arg(short, long)]
    namespace: Option<Namespace>,
    #[command(flatten)]
    pruning: prune::PruneOptions,
    /// Refuse an object that changed after the `resourceVersion` in its file, instead of warning
    #[arg(long)]
    fail_on_stale: bool,
    /// Like `--dry-run`, but show only the differences, and exit with code 8 if there are any
    #[arg(long)]
    diff: bool,
    /// Also replace routes and policies that clusters have in Kubernetes; `delete --release` hands
    /// them back
    #[arg(long)]
    take_over: bool,
    #[command(flatten)]
    staged: staged::StagedOptions,
    #[command(flatten)]
    pub options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

/// The options of commands that write.
#[derive(Debug, Clone, clap::Args)]
pub struct ChangeOptions {
    /// Show what would change, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub(crate) wait: WaitOptions,
}

impl ChangeOptions {
    pub(crate) fn write_options(&self) -> WriteOptions {
        let reason = self.reason.clone();
        WriteOptions { dry_run: self.dry_run, reason, ..WriteOptions::default() }
    }
}

pub(super) async fn run(mut arguments: Arguments) -> Result<Exit, CliError> {
    arguments.options.dry_run |= arguments.diff;
    let files = arguments.input.find()?;
    let (found, scope) = arguments.pruning.read(&files, arguments.namespace.as_ref())?;
    let (client, printer) = arguments.api.client_and_printer()?;
    if arguments.staged.is_requested() {
        return staged::run((&client, &printer), &found, &arguments.staged, &arguments.options)
            .await;
    }
    staged::warn_about_annotations(&found);
    let leftovers = prune::find_leftovers(&client, scope).await?;
    let targets: Vec<Deletion> = leftovers.into_iter().filter_map(Deletion::of_listed).collect();
    let mut results = WriteBatch { is_diff: arguments.diff, ..WriteBatch::default() };
    if arguments.options.dry_run {
        results.preview = Preview::fetch(&client, &found, &targets).await;
    }
    put_all(&client, &found, &arguments, &printer, &mut results).await?;
    if results.failed.is_empty() {
        results.delete_all(&client, targets, &arguments.options.write_options(), &printer).await?;
    } else if !targets.is_empty() {
        print::warnings(["nothing is pruned, because an object was not applied"]);
    }
    results.finish(&client, &arguments.options, &printer).await
}

async fn put_all(
    client: &RestClient,
    found: &[LoadedResource],
    arguments: &Arguments,
    printer: &Printer,
    results: &mut WriteBatch,
) -> Result<(), CliError> {
    let dry_run = arguments.options.dry_run;
    let mut failed_protection = None;
    for found in found {
        let key = found.resource.key();
        let origin = &found.origin;
        if let Some((exit, failed)) =
            failed_protection.as_ref().filter(|_| documents::exposes(key.kind))
        {
            let text = format!("{origin}: {key} is not applied; correct {failed} first");
            results.record_failure(*exit, &text);
            continue;
        }
        let takes_over = arguments.take_over && STATED_KINDS.contains(&key.kind);
        let handover = takes_over.then_some(Handover::TakeOver);
        let options = WriteOptions { handover, ..arguments.options.write_options() };
        let written = match arguments.fail_on_stale {
            true => stale::put_unless_stale(client, found, options).await,
            false => {
                client.put_document(&key, &found.document(), &options).await.map_err(Into::into)
            }
        };
        match written {
            Ok(written) => {
                print::warnings(stale::warning(found, &written, dry_run));
                results.record(printer, key, written, dry_run)?;
            }
            Err(failure) => {
                // Every other object would fail the same way, so report it once.
                if matches!(failure.exit, Exit::Unreachable | Exit::Usage)
                    || is_unauthenticated(&failure)
                {
                    return Err(failure);
                }
                let text = format!("{origin}: {key}: {}", failure.render());
                results.record_failure(failure.exit, &text);
                if documents::protects(key.kind) {
                    failed_protection = Some((failure.exit, key));
                }
            }
        }
    }
    Ok(())
}

fn is_unauthenticated(failure: &CliError) -> bool {
    failure.text.starts_with(&Code::Unauthenticated.to_string())
}

pub(crate) fn describe_gain(AccessGain { service, callers, requests, .. }: &AccessGain) -> String {
    print::one_line(&format!("{service} opens to {callers}: {requests}")).to_string()
}

pub(crate) fn print_gains(gains: &[AccessGain]) {
    let (shown, rest) = gains.split_at(gains.len().min(limits::WARNINGS_SHOWN_MAX));
    print::warnings(shown.iter().map(describe_gain));
    print::warnings((!rest.is_empty()).then(|| format!("{} more gains of access", rest.len())));
}

/// An object to delete.
#[derive(Debug)]
pub(crate) struct Deletion {
    pub(crate) key: Key,
    /// The object as it was selected. If it has changed since, it is kept.
    pub(crate) listed: Option<Document>,
}

impl Deletion {
    pub(crate) fn of_listed(object: Document) -> Option<Self> {
        Some(Self { key: object.key()?, listed: Some(object) })
    }
}

/// Collects and prints the results of a command that writes several objects.
#[derive(Debug, Default)]
pub(crate) struct WriteBatch {
    written: Vec<WriteResponse>,
    failed: Vec<Exit>,
    warning_count: usize,
    /// Hides unchanged objects, and makes any other an exit code.
    is_diff: bool,
    pub(crate) preview: Preview,
}

impl WriteBatch {
    pub(crate) fn record(
        &mut self,
        printer: &Printer,
        key: Key,
        mut written: WriteResponse,
        dry_run: bool,
    ) -> Result<(), CliError> {
        self.preview.correct(&key, &mut written);
        let subject = format!("{key} ");
        let describe = |warning: &String| match warning.starts_with(&subject) {
            true => warning.clone(),
            false => format!("{key}: {warning}"),
        };
        print::warnings(self.warnings_to_show(&written.warnings).iter().map(describe));
        print_gains(&written.gains);
        match printer.format {
            _ if self.is_diff && written.outcome == WriteOutcome::Unchanged => {}
            OutputFormat::Table | OutputFormat::Wide => {
                printer.write(&render_outcome(&key, &written, dry_run, printer.style)?)?;
                let verb = if dry_run { "would be" } else { "is" };
                for other in &written.other_routes {
                    printer.write(&format!("{other} {verb} written with it\n"))?;
                }
            }
            OutputFormat::Name => printer.write(&format!("{key}\n"))?,
            OutputFormat::Json | OutputFormat::Yaml => {}
        }
        self.written.push(written);
        Ok(())
    }

    /// Deletes the objects in order. A policy is kept if an export could not be deleted.
    pub(crate) async fn delete_all(
        &mut self,
        client: &RestClient,
        targets: Vec<Deletion>,
        options: &WriteOptions,
        printer: &Printer,
    ) -> Result<(), CliError> {
        let mut still_exposed = None;
        for Deletion { key, listed } in targets {
            if let Some((exit, export)) =
                still_exposed.as_ref().filter(|_| documents::protects(key.kind))
            {
                self.record_failure(*exit, &format!("{key} is kept; delete {export} first"));
                continue;
            }
            let version = listed.as_ref().and_then(|it| it.metadata.resource_version);
            let precondition = version.map_or(Precondition::None, Precondition::IfMatch);
            let deleted =
                client.delete(&key, &WriteOptions { precondition, ..options.clone() }).await;
            let deleted = match (deleted, version) {
                // A dry run has not made the earlier changes, which may free the object.
                (Err(Error::Refused(problem)), Some(revision))
                    if options.dry_run
                        && problem.code == Code::InUse
                        && !self.written.is_empty()
                        && !self.preview.is_refused(&problem) =>
                {
                    Ok(WriteResponse {
                        outcome: WriteOutcome::Deleted,
                        revision,
                        before: listed.map(Into::into),
                        after: None,
                        other_routes: Vec::new(),
                        gains: Vec::new(),
                        warnings: vec![format!(
                            "the other changes must free it: {}",
                            problem.detail
                        )],
                    })
                }
                (deleted, _) => deleted.map_err(CliError::from),
            };
            match deleted {
                Ok(written) => self.record(printer, key, written, options.dry_run)?,
                Err(failure) if matches!(failure.exit, Exit::Unreachable | Exit::Usage) => {
                    return Err(failure);
                }
                Err(failure) => {
                    let text = match failure.render() {
                        text if text.contains(&key.to_string()) => text,
                        text => format!("{key}: {text}"),
                    };
                    self.record_failure(failure.exit, &text);
                    if documents::exposes(key.kind) && failure.exit != Exit::NotFound {
                        still_exposed = Some((failure.exit, key));
                    }
                }
            }
        }
        Ok(())
    }

    /// The warnings that still fit the display limit. Many objects tend to repeat the same ones.
    fn warnings_to_show<'a>(&mut self, warnings: &'a [String]) -> &'a [String] {
        let room = limits::WARNINGS_SHOWN_MAX.saturating_sub(self.warning_count);
        self.warning_count += warnings.len();
        &warnings[..warnings.len().min(room)]
    }

    /// How many warnings were not shown.
    fn hidden_warning_count(&self) -> usize {
        self.warning_count.saturating_sub(limits::WARNINGS_SHOWN_MAX)
    }

    pub(crate) fn record_failure(&mut self, exit: Exit, text: &str) {
        print::note(&format!("{} {text}", print::label("error")));
        self.failed.push(exit);
    }

    /// Waits for convergence if requested, prints the summary, and returns the exit code.
    pub(crate) async fn finish(
        self,
        client: &RestClient,
        change: &ChangeOptions,
        printer: &Printer,
    ) -> Result<Exit, CliError> {
        let more = self.hidden_warning_count();
        if more > 0 {
            print::warnings([format!("{more} more like these; `--output json` has them all")]);
        }
        if change.dry_run && printer.is_table() {
            printer.write(&self.summary())?;
        }
        let newest = self.written.iter().map(|written| written.revision).max();
        let newest = newest.filter(|_| !change.dry_run);
        let waited = change.wait.wait_if_requested(client, newest, printer).await?;
        if printer.is_structured() {
            let convergence = waited.as_ref().map(|waited| &waited.convergence);
            let value = serde_json::json!({ "written": self.written, "convergence": convergence });
            printer.print(&value, |_| String::new())?;
        }
        let waited = waited.map_or(Ok(Exit::Done), |waited| waited.report(printer))?;
        let differs = self.written.iter().any(|it| it.outcome != WriteOutcome::Unchanged);
        Ok(match (self.failed.first(), self.written.is_empty()) {
            (None, _) if self.is_diff && differs => Exit::Warned,
            (None, _) => waited,
            (Some(exit), true) => *exit,
            (Some(_), false) => Exit::Partial,
        })
    }

    fn summary(&self) -> String {
        dry_run_summary(&self.written.iter().map(|written| written.outcome).collect::<Vec<_>>())
    }
}

/// The last line of a dry run or a plan.
pub(super) fn dry_run_summary(outcomes: &[WriteOutcome]) -> String {
    let count = |wanted: WriteOutcome| outcomes.iter().filter(|it| **it == wanted).count();
    format!(
        "{} to create, {} to change, {} to delete, {} unchanged; nothing was changed\n",
        count(WriteOutcome::Created),
        count(WriteOutcome::Changed),
        count(WriteOutcome::Deleted),
        count(WriteOutcome::Unchanged)
    )
}

/// Renders one object's outcome, or its diff in a dry run.
fn render_outcome(
    key: &Key,
    written: &WriteResponse,
    dry_run: bool,
    style: Style,
) -> Result<String, CliError> {
    if dry_run {
        let before = written.before.as_deref();
        let after = written.after.as_deref();
        let diff = diff::unified(&key.to_string(), before, after, style)?;
        return Ok(if diff.is_empty() { format!("{key} would not change\n") } else { diff });
    }
    let word = match written.outcome {
        WriteOutcome::Created => "created",
        WriteOutcome::Changed => "changed",
        WriteOutcome::Deleted => "deleted",
        WriteOutcome::Unchanged => return Ok(format!("{key} unchanged\n")),
    };
    Ok(format!("{key} {} at revision {}\n", style.good(word), written.revision))
}

#[cfg(test)]
mod tests;
