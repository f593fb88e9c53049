//! One reconciliation: lists all objects and writes those that differ. One failing object does not
//! block the others.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::limits;
use futures::StreamExt;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::id::ServiceName;
use rialto_types::ordered::CollectTree as _;
use rialto_wire::identity::now;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::super::owner::OwnerRef;
use super::desired::{self, CrdVersion, Desired};
use super::live::{LiveImport, LiveMetadata, LiveSlice};
use super::slice::{self, SLICE_MANAGED_BY};
use super::{Exports, MANAGER};
use crate::kubernetes::api::{BodyKind, Error, KubeClient, allow_missing, concurrently};
use crate::kubernetes::condition::{ConditionSpec, has_all, merge_conditions};
use crate::kubernetes::object::{Condition, ObjectList, event_manifest};

/// Both versions have the same schema.
const VERSIONS: [&str; 2] = ["multicluster.x-k8s.io/v1beta1", "multicluster.x-k8s.io/v1alpha1"];

/// We write slices for every import.
const SLICES_PRESENT: &str = "Present";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ReconcileOutcome {
    Written,
    /// Another controller creates ServiceImports, so nothing was written.
    Foreign(ForeignImport),
    /// The ServiceImport CRD is not installed.
    NoCrd,
}

/// A ServiceImport that another controller created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ForeignImport {
    pub(super) manager: String,
    pub(super) namespace: String,
    pub(super) name: String,
    version: &'static str,
    uid: String,
}

/// The newest ServiceImport schema that the cluster is known to accept.
#[derive(Debug, Default)]
pub(super) struct DetectedCrd(Mutex<CrdVersion>);

impl DetectedCrd {
    fn version(&self) -> CrdVersion {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, form: CrdVersion) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = form;
    }
}

pub(super) struct Reconciler<'a> {
    api: &'a KubeClient,
    owner: Option<&'a str>,
    desired: &'a Desired,
    exports: &'a Exports,
    crd: &'a DetectedCrd,
    /// The first object that could not be written.
    failed: Option<Error>,
}

impl<'a> Reconciler<'a> {
    pub(super) fn new(
        api: &'a KubeClient,
        owner: Option<&'a str>,
        desired: &'a Desired,
        exports: &'a Exports,
        crd: &'a DetectedCrd,
    ) -> Self {
        Self { api, owner, desired, exports, crd, failed: None }
    }

    pub(super) async fn run(mut self) -> Result<ReconcileOutcome, Error> {
        let Some((version, live)) = list_imports(self.api).await? else {
            return Ok(ReconcileOutcome::NoCrd);
        };
        if let Some(foreign) = live.iter().find(|import| !import.metadata.is_ours()) {
            let manager = foreign.metadata.manager();
            let LiveMetadata { namespace, name, uid, .. } = foreign.metadata.clone();
            let foreign = ForeignImport { manager, namespace, name, version, uid };
            return Ok(ReconcileOutcome::Foreign(foreign));
        }
        let owner = match self.owner {
            Some(name) => Some(OwnerRef::cluster_role(self.api, name).await?),
            None => None,
        };
        let written = self.sync_imports(version, live, owner.as_ref()).await?;
        self.sync_slices(version, &written).await?;
        self.sync_export_statuses(version).await?;
        self.failed.map_or(Ok(ReconcileOutcome::Written), Err)
    }

    /// Records and skips an error about one object. Any other error ends the reconciliation.
    fn skip_object_error<T>(
        &mut self,
        what: &str,
        done: Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        match done {
            Ok(done) => Ok(Some(done)),
            Err(error) if error.is_object_error() => {
                let text = Chain(&error).to_string();
                tracing::debug!(object = what, error = text, "an object was not written");
                self.failed.get_or_insert(error);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Reconciles the imports and returns their current state.
    async fn sync_imports(
        &mut self,
        version: &str,
        live: Vec<LiveImport>,
        owner: Option<&OwnerRef>,
    ) -> Result<BTreeMap<ServiceName, LiveImport>, Error> {
        let mut known: BTreeMap<(String, String), LiveImport> =
            live.into_iter().map(|import| (import.metadata.key(), import)).collect_tree();
        let api = self.api;
        let desired = self.desired;
        let mut steps = Vec::new();
        for (name, import) in &desired.imports {
            let key = (name.namespace.to_string(), name.name.to_string());
            let manifest = desired::manifest(version, self.crd.version(), name, import, owner);
            let path = import_path(version, &key);
            let change = match known.remove(&key) {
                Some(live) if live.matches(&manifest) => ImportChange::None(live.into()),
                before => ImportChange::Apply { manifest, is_ours: before.is_some() },
            };
            let clusters = import.clusters.clone();
            let ready = import.ready.clone();
            let status = ImportStatus { clusters, ready };
            steps.push(ImportStep { path, name: name.clone(), change, status });
        }
        let crd = self.crd;
        let mut written = BTreeMap::new();
        let mut steps = concurrently(steps.into_iter().map(|step| step.execute(api, version, crd)));
        while let Some((name, path, done)) = steps.next().await {
            let Some((live, result)) = self.skip_object_error(&path, done)? else { continue };
            self.skip_object_error(&path, result)?;
            written.insert(name, live);
        }
        let steps = known.into_values().map(|import| {
            let path = import_path(version, &import.metadata.key());
            delete(api, path, import.metadata)
        });
        for path in self.write_all(steps).await? {
            tracing::info!(path, "ServiceImport removed");
        }
        Ok(written)
    }

    async fn sync_slices(
        &mut self,
        version: &str,
        imports: &BTreeMap<ServiceName, LiveImport>,
    ) -> Result<(), Error> {
        let api = self.api;
        let path = format!(
            "/apis/discovery.k8s.io/v1/endpointslices?labelSelector={SLICE_MANAGED_BY}%3D{MANAGER}"
        );
        let live: Vec<LiveSlice> = list(api, &path).await?;
        let mut known: BTreeMap<(String, String), LiveSlice> =
            live.into_iter().map(|slice| (slice.metadata.key(), slice)).collect_tree();
        let path = |(namespace, name): &(String, String)| {
            format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices/{name}")
        };
        let mut puts = Vec::new();
        for (key, slice) in &self.desired.slices {
            let live = known.remove(key);
            let Some(import) = imports.get(&slice.service) else { continue };
            let owner = OwnerRef {
                api_version: version.into(),
                kind: "ServiceImport",
                name: import.metadata.name.clone(),
                uid: import.metadata.uid.clone(),
            };
            let manifest = slice::manifest(&key.1, slice, &owner);
            if !live.as_ref().is_some_and(|live| live.matches(&manifest)) {
                puts.push(put_slice(api, path(key), live.is_some(), manifest));
            }
        }
        self.write_all(puts).await?;
        let steps = known.into_iter().map(|(key, slice)| delete(api, path(&key), slice.metadata));
        self.write_all(steps).await?;
        Ok(())
    }

    /// Runs writes concurrently, and returns the paths of those that succeeded.
    async fn write_all<F>(
        &mut self,
        steps: impl IntoIterator<Item = F>,
    ) -> Result<Vec<String>, Error>
    where
        F: Future<Output = (String, Result<(), Error>)>,
    {
        let mut written = Vec::new();
        let mut steps = concurrently(steps);
        while let Some((path, done)) = steps.next().await {
            if self.skip_object_error(&path, done)?.is_some() {
                written.push(path);
            }
        }
        Ok(written)
    }

    async fn sync_export_statuses(&mut self, version: &str) -> Result<(), Error> {
        let mut updates = Vec::new();
        for (service, claims) in &self.desired.exports {
            let Some(state) = self.exports.get(service) else { continue };
            let wanted = merge_conditions(claims, &state.conditions, state.generation, now());
            if !has_all(&state.conditions, &wanted) {
                updates.push(update_export_status(self.api, version, service.clone(), wanted));
            }
        }
        self.write_all(updates).await.map(drop)
    }
}

/// Emits a warning Event on the foreign ServiceImport.
pub(super) async fn emit_event(
    api: &KubeClient,
    foreign: &ForeignImport,
    message: &str,
) -> Result<(), Error> {
    let ForeignImport { namespace, name, version, uid, .. } = foreign;
    let subject = json!({
        "apiVersion": version,
        "kind": "ServiceImport",
        "namespace": namespace,
        "name": name,
        "uid": uid,
    });
    let event = event_manifest(&subject, true, "AnotherController", message, now());
    let path = format!("/api/v1/namespaces/{namespace}/events");
    api.send::<Value>(Method::POST, &path, BodyKind::Object, &event).await.map(drop)
}

/// Lists the imports in the version that the cluster serves; `None` if it serves neither.
async fn list_imports(api: &KubeClient) -> Result<Option<(&'static str, Vec<LiveImport>)>, Error> {
    for version in VERSIONS {
        match list(api, &format!("/apis/{version}/serviceimports")).await {
            Ok(live) => return Ok(Some((version, live))),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Lists all objects, page by page.
async fn list<T: DeserializeOwned>(api: &KubeClient, path: &str) -> Result<Vec<T>, Error> {
    let mut items = Vec::new();
    let mut next = String::new();
    let separator = if path.contains('?') { '&' } else { '?' };
    let mut limit = limits::KUBERNETES_PAGE_OBJECTS;
    loop {
        let page: ObjectList<T> =
            api.list_page(&format!("{path}{separator}"), &mut limit, &next).await?;
        items.extend(page.items.unwrap_or_default());
        let max = limits::KUBERNETES_OBJECTS_MAX;
        if items.len() > max {
            return Err(Error::TooMany { path: path.into(), max });
        }
        next = page.metadata.continue_token;
        if next.is_empty() {
            return Ok(items);
        }
    }
}

fn import_path(version: &str, (namespace, name): &(String, String)) -> String {
    format!("/apis/{version}/namespaces/{namespace}/serviceimports/{name}")
}

/// Forces the apply only for an existing object: another controller may just have created a new
/// one.
async fn apply<T: DeserializeOwned>(
    api: &KubeClient,
    path: &str,
    is_ours: bool,
    manifest: &Value,
) -> Result<T, Error> {
    let path = format!("{path}?fieldManager={MANAGER}&force={is_ours}");
    api.send(Method::PATCH, &path, BodyKind::Apply, manifest).await
}

/// Deletes the object by uid, so that a replacement with the same name survives.
async fn delete(api: &KubeClient, path: String, live: LiveMetadata) -> (String, Result<(), Error>) {
    let options = json!({"preconditions": {"uid": live.uid}});
    let deleted = api.send::<Value>(Method::DELETE, &path, BodyKind::Object, &options).await;
    (path, allow_missing(deleted))
}

/// The writes that bring one import and its status up to date.
struct ImportStep {
    path: String,
    name: ServiceName,
    change: ImportChange,
    status: ImportStatus,
}

struct ImportStatus {
    clusters: Vec<String>,
    ready: ConditionSpec,
}

enum ImportChange {
    None(Box<LiveImport>),
    Apply { manifest: Value, is_ours: bool },
}

/// The live object, and the result of its status update.
type AppliedImport = (LiveImport, Result<(), Error>);

impl ImportStep {
    async fn execute(
        self,
        api: &KubeClient,
        version: &str,
        crd: &DetectedCrd,
    ) -> (ServiceName, String, Result<AppliedImport, Error>) {
        let Self { path, name, change, status } = self;
        let live = match change {
            ImportChange::None(live) => Ok(*live),
            ImportChange::Apply { mut manifest, is_ours } => {
                let mut applied = apply(api, &path, is_ours, &manifest).await;
                if applied.as_ref().is_err_and(Error::is_unknown_field) {
                    crd.set(CrdVersion::Before0_4_0);
                    desired::downgrade(&mut manifest, CrdVersion::Before0_4_0);
                    applied = apply(api, &path, is_ours, &manifest).await;
                }
                applied.inspect(|_| tracing::info!(service = %name, "ServiceImport written"))
            }
        };
        let done = match live {
            Ok(live) => {
                let result = status.update(api, version, crd, &path, &live).await;
                Ok((live, result))
            }
            Err(error) => Err(error),
        };
        (name, path, done)
    }
}

impl ImportStatus {
    async fn update(
        &self,
        api: &KubeClient,
        version: &str,
        crd: &DetectedCrd,
        path: &str,
        live: &LiveImport,
    ) -> Result<(), Error> {
        let path = format!("{path}/status?fieldManager={MANAGER}&force=true");
        loop {
            let form = crd.version();
            let Some(status) = self.build_patch(version, form, live) else { return Ok(()) };
            let result = api.send::<Value>(Method::PATCH, &path, BodyKind::Apply, &status).await;
            match (result, form) {
                (Err(error), CrdVersion::Current) if error.is_unknown_field() => {
                    crd.set(CrdVersion::Before0_5_2)
                }
                (Err(error), CrdVersion::Before0_5_2) if error.is_unknown_field() => {
                    crd.set(CrdVersion::Before0_4_0);
                }
                (result, _) => return result.map(drop),
            }
        }
    }

    /// Returns `None` if the status is up to date.
    fn build_patch(&self, version: &str, form: CrdVersion, live: &LiveImport) -> Option<Value> {
        let LiveImport { metadata, status: current, .. } = live;
        let claims = std::slice::from_ref(&self.ready);
        let conditions = merge_conditions(claims, &current.conditions, metadata.generation, now());
        let clusters: Vec<Value> = self.clusters.iter().map(|it| json!({"cluster": it})).collect();
        let mut status = json!({"clusters": clusters});
        let mut is_same = current.clusters.iter().map(|it| &it.cluster).eq(&self.clusters);
        if form < CrdVersion::Before0_4_0 {
            is_same &= has_all(&current.conditions, &conditions);
            status["conditions"] = json!(conditions);
        }
        if form < CrdVersion::Before0_5_2 {
            is_same &= current.endpoint_slice_objects == SLICES_PRESENT;
            status["endpointSliceObjects"] = json!(SLICES_PRESENT);
        }
        (!is_same).then(|| {
            json!({
                "apiVersion": version,
                "kind": "ServiceImport",
                "metadata": {"name": metadata.name, "namespace": metadata.namespace},
                "status": status,
            })
        })
    }
}

async fn put_slice(
    api: &KubeClient,
    path: String,
    is_ours: bool,
    manifest: Value,
) -> (String, Result<(), Error>) {
    let applied = apply::<Value>(api, &path, is_ours, &manifest).await;
    (path, applied.map(drop))
}

async fn update_export_status(
    api: &KubeClient,
    version: &str,
    service: ServiceName,
    conditions: Vec<Condition>,
) -> (String, Result<(), Error>) {
    let ServiceName { namespace, name } = &service;
    let status = json!({
        "apiVersion": version,
        "kind": "ServiceExport",
        "metadata": {"name": name, "namespace": namespace},
        "status": {"conditions": conditions},
    });
    // Do not force: conditions that another controller manages stay its own.
    let path = format!(
        "/apis/{version}/namespaces/{namespace}/serviceexports/{name}/status?fieldManager={MANAGER}"
    );
    let patched = api.send::<Value>(Method::PATCH, &path, BodyKind::Apply, &status).await;
    // It may have been deleted meanwhile.
    (path, allow_missing(patched))
}
