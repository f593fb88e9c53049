//! `--prune`: finds the objects that the files no longer have.

use std::collections::BTreeSet;

use rialto_rest::client::RestClient;
use rialto_types::id::Namespace;
use rialto_types::object::{Document, Key, Kind};

use crate::commands::documents::{self, InputFiles, LoadedResource};
use crate::commands::selector::{Selection, Selector, selects};
use crate::failure::CliError;
use crate::print;

/// Which objects of the files a command applies, and which others it deletes.
#[derive(Debug, clap::Args)]
pub(crate) struct PruneOptions {
    /// Only objects with these labels, such as `team=books` or `tier in (web,api)`
    #[arg(short = 'l', long)]
    selector: Option<Selector>,
    /// Also delete the objects that the files lack, if they match `--selector` and `--namespace`;
    /// never Clusters, or what clusters have in Kubernetes
    #[arg(long)]
    prune: bool,
    /// Let `--prune` delete objects whatever their labels
    #[arg(long, requires = "prune")]
    all: bool,
}

/// What a run may delete: the selection, without the objects of the files.
#[derive(Debug)]
pub(crate) struct PruneScope<'a> {
    selection: Selection<'a>,
    kept: BTreeSet<Key>,
}

impl PruneOptions {
    pub(crate) fn is_used(&self) -> bool {
        self.prune || self.selector.is_some()
    }

    /// Reads the selected resources. With `--prune`, also returns its scope.
    pub(crate) fn read<'a>(
        &'a self,
        files: &InputFiles,
        namespace: Option<&'a Namespace>,
    ) -> Result<(Vec<LoadedResource>, Option<PruneScope<'a>>), CliError> {
        let selection = Selection { namespace, selector: self.selector.as_ref() };
        if self.prune && !self.all && selection.includes_unlabelled() {
            let hint = "select by a label, as in `-l team=books`, or add `--all` if the files have \
                        every object";
            return Err(
                CliError::usage("`--prune` would delete objects without labels").with_hint(hint)
            );
        }
        let mut found = documents::read(files, namespace)?;
        if self.prune {
            check_complete(files, &found)?;
        }
        let kept: BTreeSet<Key> = found.iter().map(|it| it.resource.key()).collect();
        if let Some(selector) = &self.selector {
            found.retain(|it| selects(Some(selector), &it.resource.metadata));
            if found.is_empty() {
                let text = format!("no resource in {} matches `{selector}`", files.given);
                return Err(CliError::usage(text).with_hint("add the label to `metadata.labels`"));
            }
            if found.len() < kept.len() {
                let count = print::pluralize(kept.len() - found.len(), "resource", "resources");
                print::note(&format!("`{selector}` leaves out {count} of the files"));
            }
        }
        Ok((found, self.prune.then_some(PruneScope { selection, kept })))
    }
}

/// What the command did not read would look like objects that were removed.
fn check_complete(files: &InputFiles, found: &[LoadedResource]) -> Result<(), CliError> {
    if let Some(directory) = files.skipped.first() {
        let text = format!("`--prune` would delete the objects in `{}`", directory.display());
        return Err(CliError::usage(text).with_hint("add `-R`, or name the files"));
    }
    let used: BTreeSet<&str> = found.iter().map(|it| it.origin.file.as_str()).collect();
    let mut names = files.empty.iter().chain(&files.files).map(|file| file.display().to_string());
    let Some(empty) = names.find(|name| !used.contains(name.as_str())) else { return Ok(()) };
    let hint = "did the command that wrote it fail? Leave it out to prune its objects";
    Err(CliError::usage(format!("`--prune` stops at `{empty}`, which is empty")).with_hint(hint))
}

/// The objects to delete, in the order of deletion.
pub(crate) async fn find_leftovers(
    client: &RestClient,
    scope: Option<PruneScope<'_>>,
) -> Result<Vec<Document>, CliError> {
    let Some(PruneScope { selection, kept }) = scope else { return Ok(Vec::new()) };
    let mut objects = selection.list_all(client, None).await?;
    objects.retain(|object| object.key().is_some_and(|key| !kept.contains(&key)));
    Ok(deletable(objects))
}

/// Those of many selected objects that may be deleted without being named, dependents first. A
/// cluster would lose its CA, which no revert brings back.
pub(crate) fn deletable(mut objects: Vec<Document>) -> Vec<Document> {
    objects.retain(|object| {
        let is_cluster = object.kind == Kind::Cluster.as_str();
        if is_cluster {
            let name = &object.metadata.name;
            let text = format!("Cluster {name} is kept; `rialto delete cluster {name}` deletes it");
            print::warnings([text]);
        }
        !is_cluster && !object.metadata.is_stated()
    });
    documents::sort_for_apply(&mut objects, |object| object.kind.parse().unwrap_or(Kind::Service));
    objects.reverse();
    objects
}
