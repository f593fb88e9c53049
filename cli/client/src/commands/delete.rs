//! `delete`: deletes objects by name, by label or from files.

use std::path::PathBuf;

use rialto_rest::client::WriteOptions;
use rialto_types::id::Namespace;
use rialto_types::object::Key;
use rialto_types::resource::statement::Handover;

use super::ApiOptions;
use super::apply::{ChangeOptions, Deletion, Preview, WriteBatch, prune};
use super::documents::{self, DirectoryOptions, InputFiles};
use super::selector::{Selection, Selector, selects};
use super::target::{self, KindOrWord, KindOrWordParser};
use crate::failure::{CliError, Exit};
use crate::print;

/// Delete objects by kind and name, by label, or from files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto delete accesspolicy books/reviews-callers --dry-run
  rialto delete -f reviews.yaml
  rialto delete all -l team=books --dry-run")]
pub struct Arguments {
    /// The kind, such as `httproutes` or `HTTPRoute`; `all` with `--selector`
    #[arg(value_parser = KindOrWordParser(&["all"]), required_unless_present = "files")]
    kind: Option<KindOrWord>,
    /// Names, or NAMESPACE/NAME
    #[arg(value_name = "NAME", required_unless_present_any = ["files", "selector"])]
    names: Vec<String>,
    /// The namespace of the names, instead of NAMESPACE/
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Delete the objects in these files; may be repeated
    #[arg(short, long = "file", value_name = "FILE|DIR|-", conflicts_with = "kind")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    directories: DirectoryOptions,
    /// Only objects with these labels; with a kind, never Clusters or what clusters have in
    /// Kubernetes
    #[arg(short = 'l', long, conflicts_with = "names")]
    selector: Option<Selector>,
    /// Replace a route or policy by the version that clusters have in Kubernetes, without a gap
    #[arg(long)]
    release: bool,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let targets = find_targets(&arguments).await?;
    let handover = arguments.release.then_some(Handover::Release);
    delete(targets, handover, &arguments.options, &arguments.api).await
}

pub(super) async fn delete_all(
    keys: Vec<Key>,
    handover: Option<Handover>,
    options: &ChangeOptions,
    api: &ApiOptions,
) -> Result<Exit, CliError> {
    delete(keys.into_iter().map(by_name).collect(), handover, options, api).await
}

async fn delete(
    targets: Vec<Deletion>,
    handover: Option<Handover>,
    options: &ChangeOptions,
    api: &ApiOptions,
) -> Result<Exit, CliError> {
    let (client, printer) = api.client_and_printer()?;
    let mut results = WriteBatch::default();
    if options.dry_run && handover.is_none() {
        results.preview = Preview::fetch(&client, &[], &targets).await;
    }
    let write = WriteOptions { handover, ..options.write_options() };
    results.delete_all(&client, targets, &write, &printer).await?;
    results.finish(&client, options, &printer).await
}

fn by_name(key: Key) -> Deletion {
    Deletion { key, listed: None }
}

/// Unless the objects are named, dependents come before what they refer to.
async fn find_targets(arguments: &Arguments) -> Result<Vec<Deletion>, CliError> {
    let (namespace, selector) = (arguments.namespace.as_ref(), arguments.selector.as_ref());
    let selection = Selection { namespace, selector };
    let targets: Vec<Deletion> = match arguments.kind {
        None => {
            let files = InputFiles::find(&arguments.files, arguments.directories)?;
            let found = documents::read(&files, namespace)?;
            let found = found.iter().rev().filter(|it| selects(selector, &it.resource.metadata));
            found.map(|it| by_name(it.resource.key())).collect()
        }
        Some(KindOrWord::Kind(kind)) if selector.is_none() => {
            let keys = arguments.names.iter().map(|name| target::parse_key(kind, namespace, name));
            keys.map(|key| key.map(by_name)).collect::<Result<_, _>>()?
        }
        Some(KindOrWord::Word(_)) if selection.includes_unlabelled() => {
            let hint = "select by a label, as in `-l team=books`";
            return Err(
                CliError::usage("`delete all` would delete objects without labels").with_hint(hint)
            );
        }
        Some(kind) => {
            let client = arguments.api.connection.client()?;
            let mut objects = match kind {
                KindOrWord::Kind(kind) => {
                    target::check_namespace(kind, namespace)?;
                    client.list(kind, namespace).await?.items
                }
                KindOrWord::Word(_) => selection.list_all(&client, None).await?,
            };
            objects.retain(|object| selects(selector, &object.metadata));
            prune::deletable(objects).into_iter().filter_map(Deletion::of_listed).collect()
        }
    };
    if let Some(selector) = selector.filter(|_| targets.is_empty()) {
        print::note(&format!("nothing to delete matches `{selector}`"));
    }
    Ok(targets)
}
