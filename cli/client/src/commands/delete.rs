//! `delete`: deletes objects by name or from files.

use std::path::PathBuf;

use rialto_rest::client::WriteOptions;
use rialto_types::id::Namespace;
use rialto_types::object::{Key, Kind};
use rialto_types::resource::statement::Handover;

use super::ApiOptions;
use super::apply::{ChangeOptions, WriteBatch};
use super::{documents, target};
use crate::failure::{CliError, Exit};

/// Delete objects by kind and name, or from files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto delete accesspolicy books/reviews-callers --dry-run
  rialto delete -f reviews.yaml")]
pub struct Arguments {
    /// The kind, such as `httproutes` or `HTTPRoute`
    #[arg(value_parser = target::KindParser, required_unless_present = "files")]
    kind: Option<Kind>,
    /// Names, or NAMESPACE/NAME
    #[arg(value_name = "NAME", required_unless_present = "files")]
    names: Vec<String>,
    /// The namespace of the names, instead of NAMESPACE/
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Delete the objects in these files; may be repeated
    #[arg(short, long = "file", value_name = "FILE|DIR|-", conflicts_with = "kind")]
    files: Vec<PathBuf>,
    /// Replace a route or policy by the version that clusters have in Kubernetes, without a gap
    #[arg(long)]
    release: bool,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let handover = arguments.release.then_some(Handover::Release);
    delete_all(keys_to_delete(&arguments)?, handover, &arguments.options, &arguments.api).await
}

pub(super) async fn delete_all(
    keys: Vec<Key>,
    handover: Option<Handover>,
    options: &ChangeOptions,
    api: &ApiOptions,
) -> Result<Exit, CliError> {
    let (client, printer) = api.client_and_printer()?;
    let mut results = WriteBatch::default();
    let write = WriteOptions { handover, ..options.write_options() };
    let mut still_exposed = None;
    for key in keys {
        if let Some((exit, export)) =
            still_exposed.as_ref().filter(|_| documents::protects(key.kind))
        {
            results.record_failure(*exit, &format!("{key} is kept; delete {export} first"));
            continue;
        }
        match client.delete(&key, &write).await {
            Ok(written) => results.record(&printer, key, written, options.dry_run)?,
            Err(error) => {
                let failure = CliError::from(error);
                if matches!(failure.exit, Exit::Unreachable | Exit::Usage) {
                    return Err(failure);
                }
                let text = match failure.render() {
                    text if text.contains(&key.to_string()) => text,
                    text => format!("{key}: {text}"),
                };
                results.record_failure(failure.exit, &text);
                if documents::exposes(key.kind) && failure.exit != Exit::NotFound {
                    still_exposed = Some((failure.exit, key));
                }
            }
        }
    }
    results.finish(&client, options, &printer).await
}

/// The keys to delete. For files, dependents come before what they refer to.
fn keys_to_delete(arguments: &Arguments) -> Result<Vec<Key>, CliError> {
    let Some(kind) = arguments.kind else {
        let found = documents::read(&arguments.files, arguments.namespace.as_ref())?;
        return Ok(found.iter().rev().map(|found| found.resource.key()).collect());
    };
    let namespace = arguments.namespace.as_ref();
    arguments.names.iter().map(|name| target::parse_key(kind, namespace, name)).collect()
}
