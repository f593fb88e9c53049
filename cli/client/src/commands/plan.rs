//! `plan` and `rehearse`: predict what a change or an outage would do to the observed traffic.

use std::path::PathBuf;
use std::time::Duration;

use rialto_types::api::plan::{CaveatKind, Impact, PlanRequest, RehearsalRequest};
use rialto_types::duration;
use rialto_types::id::{ClusterName, Namespace};
use rialto_types::object::{Document, Key};

use super::apply::prune::{self, PruneOptions};
use super::documents::{self, DirectoryOptions, InputFiles};
use super::{ApiOptions, target};
use crate::failure::{CliError, Exit};

mod render;

/// Predict what a change would do to today's traffic, without making it
#[derive(Debug, clap::Args)]
#[command(
    after_help = "\
Examples:
  rialto plan -f reviews.yaml
  rialto plan --delete accesspolicy/books/reviews-callers
  rialto plan -f policies/ --over 5m --fail-on disruption",
    group = clap::ArgGroup::new("change").required(true).multiple(true)
)]
pub struct PlanArguments {
    /// Resources to apply: a YAML or JSON file, a directory, or `-` for stdin; may be repeated
    #[arg(short, long = "file", value_name = "FILE|DIR|-", group = "change")]
    files: Vec<PathBuf>,
    /// An object to delete; may be repeated
    #[arg(long, value_name = "KIND/[NAMESPACE/]NAME", group = "change")]
    delete: Vec<String>,
    /// Delete the objects in these files; may be repeated
    #[arg(long = "delete-file", value_name = "FILE|DIR|-", group = "change")]
    delete_files: Vec<PathBuf>,
    #[command(flatten)]
    directories: DirectoryOptions,
    /// The namespace of resources that do not set one; also limits `--prune` to it
    #[arg(short, long)]
    namespace: Option<Namespace>,
    #[command(flatten)]
    pruning: PruneOptions,
    #[command(flatten)]
    options: PredictionOptions,
    #[command(flatten)]
    api: ApiOptions,
}

/// Predict what the loss of clusters would do to today's traffic
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto rehearse --lose east
  rialto rehearse --lose east,west --over 5m --fail-on disruption")]
pub struct RehearseArguments {
    /// A cluster that fails with all its workloads; may be repeated
    #[arg(long, value_name = "CLUSTER", value_delimiter = ',', required = true)]
    lose: Vec<ClusterName>,
    #[command(flatten)]
    options: PredictionOptions,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Args)]
struct PredictionOptions {
    /// The window of observed traffic, 2s to 5m [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    over: Option<Duration>,
    /// Exit with code 8 if the prediction shows this
    #[arg(long, value_enum, value_name = "LEVEL")]
    fail_on: Option<FailOn>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum FailOn {
    /// Calls would be denied or fail, a capacity would be exceeded, a service would lose its last
    /// cluster, or the prediction is incomplete
    Disruption,
    /// Also a gain of access, a warning about an object, or missing traffic or health data
    Warning,
}

pub(super) async fn plan(arguments: PlanArguments) -> Result<Exit, CliError> {
    let namespace = arguments.namespace.as_ref();
    let find = |paths: &[PathBuf]| InputFiles::find(paths, arguments.directories);
    let (found, scope) = match &arguments.files[..] {
        [] if arguments.pruning.is_used() => {
            return Err(CliError::usage("`--prune` and `--selector` need `--file`"));
        }
        [] => (Vec::new(), None),
        paths => arguments.pruning.read(&find(paths)?, namespace)?,
    };
    let apply = found.iter().map(|found| found.document()).collect();
    let named = arguments.delete.iter().map(|text| parse_deletion(text, namespace));
    let mut delete = named.collect::<Result<Vec<Key>, CliError>>()?;
    // Dependents go before what they refer to, as in `delete`.
    if !arguments.delete_files.is_empty() {
        let found = documents::read(&find(&arguments.delete_files)?, namespace)?;
        delete.extend(found.iter().rev().map(|found| found.resource.key()));
    }
    let (client, printer) = arguments.api.client_and_printer()?;
    delete.extend(prune::find_leftovers(&client, scope).await?.iter().filter_map(Document::key));
    let plan = client.plan(&PlanRequest { apply, delete, over: arguments.options.over }).await?;
    let names = plan.objects.iter().map(|object| &object.key);
    printer.print_list(&plan, names, |style| render::plan(&plan, printer.format, style))?;
    let has_warnings = plan.objects.iter().any(|object| !object.warnings.is_empty());
    Ok(exit_code(arguments.options.fail_on, &plan.impact, has_warnings))
}

pub(super) async fn rehearse(arguments: RehearseArguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let request = RehearsalRequest { lose: arguments.lose, over: arguments.options.over };
    let rehearsal = client.rehearse(&request).await?;
    let names = rehearsal.impact.stranded.iter().map(|stranded| &stranded.service);
    let text = |style| render::rehearsal(&rehearsal, printer.format, style);
    printer.print_list(&rehearsal, names, text)?;
    Ok(exit_code(arguments.options.fail_on, &rehearsal.impact, false))
}

fn parse_deletion(text: &str, namespace: Option<&Namespace>) -> Result<Key, CliError> {
    let Some((kind, name)) = text.split_once('/') else {
        return Err(CliError::usage(format!("`--delete {text}` names no kind and object"))
            .with_hint("write it as accesspolicy/books/reviews-callers, or as cluster/east"));
    };
    let kind = target::parse_kind(kind)
        .map_err(|reason| CliError::usage(format!("`--delete {text}`: {reason}")))?;
    target::parse_key(kind, namespace.filter(|_| kind.is_namespaced() && !name.contains('/')), name)
}

fn exit_code(fail_on: Option<FailOn>, impact: &Impact, has_warnings: bool) -> Exit {
    let has = |kind: CaveatKind| impact.caveats.iter().any(|caveat| caveat.kind == kind);
    let may_disrupt = impact.disruptive || has(CaveatKind::Incomplete);
    let missing_data = [CaveatKind::NoTraffic, CaveatKind::ReportingGap, CaveatKind::UnknownHealth];
    let fails = match fail_on {
        None => false,
        Some(FailOn::Disruption) => may_disrupt,
        Some(FailOn::Warning) => {
            may_disrupt
                || has_warnings
                || !impact.gains.is_empty()
                || missing_data.into_iter().any(has)
        }
    };
    if fails { Exit::Warned } else { Exit::Done }
}

#[cfg(test)]
mod tests;
