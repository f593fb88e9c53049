//! `apply`: creates or updates resources from files.

use std::path::PathBuf;

use rialto_rest::client::{RestClient, WriteOptions};
use rialto_types::api::access_review::AccessGain;
use rialto_types::api::{WriteOutcome, WriteResponse};
use rialto_types::id::Namespace;
use rialto_types::object::Key;
use rialto_types::resource::statement::{Handover, STATED_KINDS};

use super::converge::WaitOptions;
use super::{ApiOptions, documents};
use crate::commands::diff;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, OutputFormat, Printer, Style};

mod staged;

/// Create or update resources from files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto apply -f reviews.yaml --dry-run
  rialto apply -f reviews.yaml --wait --reason 'a tenth tries v3'
  rialto apply -f reviews.yaml --stages east,rest --guard 'errors<1%' --wait
  rialto apply -f policies/ -f routes/")]
pub struct Arguments {
    /// The same as `--file`
    #[arg(value_name = "FILE|DIR|-", required_unless_present = "files")]
    named: Vec<PathBuf>,
    /// A YAML or JSON file, a directory of them, or `-` for stdin; may be repeated
    #[arg(short, long = "file", value_name = "FILE|DIR|-")]
    files: Vec<PathBuf>,
    /// The namespace of resources that do not set one
    #[arg(short, long)]
    namespace: Option<Namespace>,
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

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let paths = [arguments.files, arguments.named].concat();
    let found = documents::read(&paths, arguments.namespace.as_ref())?;
    let (client, printer) = arguments.api.client_and_printer()?;
    if arguments.staged.is_requested() {
        return staged::run((&client, &printer), &found, &arguments.staged, &arguments.options)
            .await;
    }
    staged::warn_about_annotations(&found);
    let mut results = WriteBatch::default();
    let mut failed_protection = None;
    for found in &found {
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
        match client.put_document(&key, &found.document(), &options).await {
            Ok(written) => results.record(&printer, key, written, arguments.options.dry_run)?,
            Err(error) => {
                let failure = CliError::from(error);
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
    results.finish(&client, &arguments.options, &printer).await
}

fn is_unauthenticated(failure: &CliError) -> bool {
    failure.text.starts_with(&rialto_types::error::Code::Unauthenticated.to_string())
}

pub(crate) fn describe_gain(AccessGain { service, callers, requests, .. }: &AccessGain) -> String {
    print::one_line(&format!("{service} opens to {callers}: {requests}")).to_string()
}

pub(crate) fn print_gains(gains: &[AccessGain]) {
    let (shown, rest) = gains.split_at(gains.len().min(limits::WARNINGS_SHOWN_MAX));
    print::warnings(shown.iter().map(describe_gain));
    print::warnings((!rest.is_empty()).then(|| format!("{} more gains of access", rest.len())));
}

/// Collects and prints the results of a command that writes several objects.
#[derive(Debug, Default)]
pub(crate) struct WriteBatch {
    written: Vec<WriteResponse>,
    failed: Vec<Exit>,
    warning_count: usize,
}

impl WriteBatch {
    pub(crate) fn record(
        &mut self,
        printer: &Printer,
        key: Key,
        written: WriteResponse,
        dry_run: bool,
    ) -> Result<(), CliError> {
        let warnings = self.warnings_to_show(&written.warnings);
        print::warnings(warnings.iter().map(|warning| format!("{key}: {warning}")));
        print_gains(&written.gains);
        match printer.format {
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
        Ok(match (self.failed.first(), self.written.is_empty()) {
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
