//! Gateways, routes and ReferenceGrants outside Kubernetes: a directory of YAML files, polled like
//! the registry file.
//!
//! A file that becomes invalid keeps its last valid objects. After a start, nothing is published
//! until every file is valid, so that running edges keep their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rialto_files::edge::{FileObject, FileObjects, to_inputs};
use rialto_routing::edge::{self, CaBundles, EdgeCompilation, EdgeInputs, PortsByService};
use rialto_types::edge::RouteKey;
use rialto_types::finding::{ABOUT_EDGE_OBJECTS, Finding, FindingLevel, FindingOwner};
use rialto_wire::identity;
use rialto_wire::ticks::tick;
use tokio::sync::watch;

use super::findings::{publish_findings, status_findings};
use super::{EdgeTables, certificate_files, publish_tables};
use crate::config::EdgeFilesConfig;
use crate::discovery::store::StateFile;
use crate::inventory::InventorySender;
use crate::limits;
use crate::provider::static_file::FileWatch;

mod ages;
pub(crate) mod backend_tls;

use ages::RouteAges;

#[derive(Debug)]
pub(crate) struct EdgeFiles {
    pub(crate) config: EdgeFilesConfig,
    pub(crate) services: watch::Receiver<Option<PortsByService>>,
    pub(crate) tables: watch::Sender<Option<EdgeTables>>,
    /// Files have no status, so problems go to `rialto check` and the log.
    pub(crate) findings: watch::Sender<Vec<Finding>>,
    pub(crate) inventory: InventorySender,
}

impl EdgeFiles {
    /// Runs until the sender of the services is dropped.
    pub(crate) async fn run(mut self, ages_file: StateFile) {
        self.inventory.expect_gateways();
        let mut saved: RouteAges = ages_file.load().unwrap_or_default();
        let mut directory = Directory { ages: saved.clone(), ..Directory::default() };
        loop {
            let is_changed = directory.refresh(self.config.objects.clone()).await;
            let Ok(has_new_services) = self.services.has_changed() else { return };
            if is_changed || has_new_services {
                self.publish(&mut directory);
                if directory.ages != saved && ages_file.save(directory.ages.clone()).await {
                    saved = directory.ages.clone();
                }
            }
            tick(limits::STATIC_FILE_POLL).await;
        }
    }

    fn publish(&mut self, directory: &mut Directory) {
        let mut findings: Vec<Finding> = directory.errors().map(file_finding).collect();
        let services = self.services.borrow_and_update().clone();
        let may_publish = findings.is_empty() || self.tables.borrow().is_some();
        if let Some(services) = services.filter(|_| may_publish) {
            let (mut inputs, skipped) = directory.inputs(services, &self.config.certificates);
            findings.extend(skipped.iter().map(file_finding));
            directory.ages.assign(&mut inputs, identity::now());
            inputs.served_settings = super::served_settings(&self.tables);
            let compilation = edge::compile(&inputs);
            findings.extend(status_findings(&compilation));
            findings.extend(unattached_objects(&inputs, &compilation));
            publish_tables(&compilation, &self.tables);
            self.inventory.set_gateways(&compilation);
        }
        publish_findings(findings, &self.findings);
    }
}

#[derive(Debug, Default)]
struct Directory {
    files: BTreeMap<PathBuf, ObjectFile>,
    ages: RouteAges,
    /// Why the directory cannot be listed; its files stay in use.
    error: Option<String>,
}

#[derive(Debug, Default)]
struct ObjectFile {
    watch: FileWatch,
    /// The last valid content.
    objects: FileObjects,
    error: Option<String>,
}

impl Directory {
    async fn refresh(&mut self, path: PathBuf) -> bool {
        let mut directory = std::mem::take(self);
        let polling = tokio::task::spawn_blocking(move || (directory.poll(&path), directory));
        let is_changed;
        (is_changed, *self) = polling.await.expect("reading files does not panic");
        is_changed
    }

    /// Reads what changed, and returns whether anything may have.
    fn poll(&mut self, path: &Path) -> bool {
        let paths = match list(path) {
            Ok(paths) => paths,
            Err(error) => {
                let error = format!("{}: the directory cannot be read: {error}", path.display());
                return self.error.replace(error.clone()) != Some(error);
            }
        };
        let mut is_changed = self.error.take().is_some() || !self.files.keys().eq(&paths);
        self.files.retain(|path, _| paths.contains(path));
        for path in paths {
            let file = self.files.entry(path.clone()).or_default();
            let Some(text) = file.watch.read_if_changed(&path) else { continue };
            let parsed = text.map_err(|error| error.to_string()).and_then(|text| {
                let objects = rialto_files::edge::parse(&text);
                let objects = objects.map_err(|errors| errors[0].in_file(path.display()))?;
                match broken_policy(&file.objects, &objects) {
                    Some(error) => Err(format!("{}: {error}", path.display())),
                    None => Ok(objects),
                }
            });
            is_changed |= parsed.is_ok() || parsed.as_ref().err() != file.error.as_ref();
            match parsed {
                Ok(objects) => (file.objects, file.error) = (objects, None),
                Err(error) => file.error = Some(error),
            }
        }
        is_changed
    }

    fn objects(&self) -> impl DoubleEndedIterator<Item = &FileObject> {
        self.files.values().flat_map(|file| file.objects.values())
    }

    fn bundles(&self) -> CaBundles {
        // The earliest file wins.
        Arc::new(self.objects().rev().filter_map(FileObject::bundle).collect())
    }

    fn errors(&self) -> impl Iterator<Item = &String> {
        self.error.iter().chain(self.files.values().filter_map(|file| file.error.as_ref()))
    }

    /// The inputs of compilation, and the objects that are left out.
    fn inputs(&self, services: PortsByService, certificates: &Path) -> (EdgeInputs, Vec<String>) {
        let mut seen = BTreeSet::new();
        let (mut used, mut skipped) = (Vec::new(), Vec::new());
        for (path, file) in &self.files {
            for (title, object) in &file.objects {
                if !seen.insert(title) {
                    skipped.push(format!("{}: {title} is in an earlier file", path.display()));
                } else if matches!(object, FileObject::TlsPolicy(_)) {
                    let place = "belongs in the agent's `backendTls.objects`";
                    skipped.push(format!("{}: {title} {place}", path.display()));
                } else {
                    used.push(object);
                }
            }
        }
        // The files may be on another machine, so only the edge checks them.
        let inputs = to_inputs(used, |secret| certificate_files(certificates, secret));
        (EdgeInputs { services, ..inputs }, skipped)
    }
}

/// Why an agent that starts now would not use the directory, for `--check`.
pub fn directory_errors(path: &Path) -> Vec<String> {
    let mut directory = Directory::default();
    directory.poll(path);
    directory.errors().cloned().collect()
}

/// An invalid policy does not replace a valid one. A new one fails its targets' calls.
fn broken_policy(before: &FileObjects, after: &FileObjects) -> Option<String> {
    after.iter().find_map(|(title, object)| {
        let (FileObject::TlsPolicy(old), FileObject::TlsPolicy(new)) = (before.get(title)?, object)
        else {
            return None;
        };
        let error = new.validation.as_ref().err().filter(|_| old.validation.is_ok())?;
        Some(format!("{title}: {error}"))
    })
}

/// The directory's `*.yaml` and `*.yml` files, without hidden ones, which editors leave behind.
fn list(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut paths = BTreeSet::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        let is_yaml = path.extension().is_some_and(|it| it == "yaml" || it == "yml");
        if is_yaml && !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.insert(path);
        }
        let max = limits::EDGE_FILES_MAX;
        if paths.len() > max {
            return Err(io::Error::other(format!("it has more than {max} YAML files")));
        }
    }
    Ok(paths)
}

fn file_finding(error: impl Into<String>) -> Finding {
    Finding::new(ABOUT_EDGE_OBJECTS, FindingLevel::Failed, error)
        .with_fix("correct the file; edges keep their last valid configuration until then")
}

/// In Kubernetes, such an object is another controller's.
fn unattached_objects(inputs: &EdgeInputs, compilation: &EdgeCompilation) -> Vec<Finding> {
    let finding = |key: RouteKey| {
        let text = "none of its parents is a Gateway here";
        Finding::new(&key.to_string(), FindingLevel::Warning, text)
            .with_owner(FindingOwner::Namespace(key.name.namespace))
            .with_fix("correct `spec.parentRefs`; a ServiceImport's route needs `rialto apply`")
    };
    let keys = inputs.routes.iter().map(|route| route.key());
    let unattached = keys.filter(|key| !compilation.routes.contains_key(key));
    let sets = inputs.listener_sets.iter();
    let sets = sets.filter(|it| !compilation.gateways.contains_key(&it.gateway)).map(|it| {
        let text = format!("there is no Gateway {} here; correct `spec.parentRef`", it.gateway);
        Finding::new(&format!("ListenerSet {}", it.meta.name), FindingLevel::Warning, text)
            .with_owner(FindingOwner::Namespace(it.meta.name.namespace.clone()))
    });
    unattached.map(finding).chain(sets).collect()
}

#[cfg(test)]
mod tests;
