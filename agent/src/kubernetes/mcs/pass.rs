//! One pass over the cluster: everything is read, and what differs is written. An object that
//! cannot be written keeps no other from it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::limits;
use futures::StreamExt;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::id::ServiceName;
use rialto_wire::identity::now;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::super::owner::Owner;
use super::condition::{Claim, has_all, settle};
use super::desired::{self, Desired, Form};
use super::held::{HeldImport, HeldMetadata, HeldSlice};
use super::slice::{self, SLICE_MANAGED_BY};
use super::{Exports, MANAGER};
use crate::kubernetes::api::{Api, Body, Error, at_once};
use crate::kubernetes::object::{Condition, ListMetadata};

/// Both versions have one shape.
const VERSIONS: [&str; 2] = ["multicluster.x-k8s.io/v1beta1", "multicluster.x-k8s.io/v1alpha1"];

/// We write slices for every import.
const SLICES: &str = "Present";

/// How a pass ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Written,
    /// Somebody else makes ServiceImports: nothing was written.
    Foreign(Foreign),
    /// The cluster does not have the kind.
    NoKind,
}

/// A ServiceImport that is not ours, and who made it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Foreign {
    pub(super) manager: String,
    pub(super) namespace: String,
    pub(super) name: String,
    version: &'static str,
    uid: String,
}

/// The newest form of the kind ServiceImport that the cluster was seen to take.
#[derive(Debug, Default)]
pub(super) struct Kind(Mutex<Form>);

impl Kind {
    fn form(&self) -> Form {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, form: Form) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = form;
    }
}

pub(super) struct Pass<'a> {
    api: &'a Api,
    owner: Option<&'a str>,
    desired: &'a Desired,
    exports: &'a Exports,
    kind: &'a Kind,
    /// The first object that could not be written.
    failed: Option<Error>,
}

/// What is left to do about what was asked.
enum Progress<T> {
    Done(T),
    /// This object could not be written; others may be.
    Skipped,
}

impl<'a> Pass<'a> {
    pub(super) fn new(
        api: &'a Api,
        owner: Option<&'a str>,
        desired: &'a Desired,
        exports: &'a Exports,
        kind: &'a Kind,
    ) -> Self {
        Self { api, owner, desired, exports, kind, failed: None }
    }

    pub(super) async fn run(mut self) -> Result<Outcome, Error> {
        let Some((version, held)) = list_imports(self.api).await? else {
            return Ok(Outcome::NoKind);
        };
        if let Some(foreign) = held.iter().find(|import| !import.metadata.is_ours()) {
            let manager = foreign.metadata.manager();
            let HeldMetadata { namespace, name, uid, .. } = foreign.metadata.clone();
            return Ok(Outcome::Foreign(Foreign { manager, namespace, name, version, uid }));
        }
        let owner = self.owner().await?;
        let written = self.imports(version, held, owner.as_ref()).await?;
        self.slices(version, &written).await?;
        self.statuses_of_exports(version).await?;
        match self.failed {
            None => Ok(Outcome::Written),
            Some(error) => Err(error),
        }
    }

    /// A refusal is about one object; everything else ends the pass.
    fn progress<T>(&mut self, what: &str, done: Result<T, Error>) -> Result<Progress<T>, Error> {
        match done {
            Ok(done) => Ok(Progress::Done(done)),
            Err(error) if error.is_about_object() => {
                let text = Chain(&error).to_string();
                tracing::debug!(object = what, error = text, "an object was not written");
                self.failed.get_or_insert(error);
                Ok(Progress::Skipped)
            }
            Err(error) => Err(error),
        }
    }

    /// Gives the imports as they are now.
    async fn imports(
        &mut self,
        version: &str,
        held: Vec<HeldImport>,
        owner: Option<&Owner>,
    ) -> Result<BTreeMap<ServiceName, HeldImport>, Error> {
        let mut known: BTreeMap<(String, String), HeldImport> =
            held.into_iter().map(|import| (import.metadata.key(), import)).collect();
        let (api, desired) = (self.api, self.desired);
        let mut steps = Vec::new();
        for (name, import) in &desired.imports {
            let key = (name.namespace.to_string(), name.name.to_string());
            let manifest = desired::manifest(version, self.kind.form(), name, import, owner);
            let path = import_path(version, &key);
            let change = match known.remove(&key) {
                Some(held) if held.is_as(&manifest) => Change::None(held.into()),
                before => Change::Apply { manifest, is_ours: before.is_some() },
            };
            let (clusters, ready) = (import.clusters.clone(), import.ready.clone());
            let status = ImportStatus { clusters, ready };
            steps.push(ImportStep { path, name: name.clone(), change, status });
        }
        let kind = self.kind;
        let mut written = BTreeMap::new();
        let mut steps = at_once(steps.into_iter().map(|step| step.take(api, version, kind)));
        while let Some((name, path, done)) = steps.next().await {
            let Progress::Done((held, told)) = self.progress(&path, done)? else { continue };
            self.progress(&path, told)?;
            written.insert(name, held);
        }
        let steps = known.into_values().map(|import| {
            let path = import_path(version, &import.metadata.key());
            delete(api, path, import.metadata)
        });
        for path in self.deletions(steps).await? {
            tracing::info!(path, "ServiceImport removed");
        }
        Ok(written)
    }

    async fn slices(
        &mut self,
        version: &str,
        imports: &BTreeMap<ServiceName, HeldImport>,
    ) -> Result<(), Error> {
        let api = self.api;
        let path = format!(
            "/apis/discovery.k8s.io/v1/endpointslices?labelSelector={SLICE_MANAGED_BY}%3D{MANAGER}"
        );
        let held: Vec<HeldSlice> = list(api, &path).await?;
        let mut known: BTreeMap<(String, String), HeldSlice> =
            held.into_iter().map(|slice| (slice.metadata.key(), slice)).collect();
        let path = |(namespace, name): &(String, String)| {
            format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices/{name}")
        };
        let mut differing = Vec::new();
        for (key, slice) in &self.desired.slices {
            let held = known.remove(key);
            let Some(import) = imports.get(&slice.service) else { continue };
            let owner = Owner {
                api_version: version.into(),
                kind: "ServiceImport",
                name: import.metadata.name.clone(),
                uid: import.metadata.uid.clone(),
            };
            let manifest = slice::manifest(&key.1, slice, &owner);
            if !held.as_ref().is_some_and(|held| held.is_as(&manifest)) {
                differing.push((path(key), held.is_some(), manifest));
            }
        }
        let steps = differing.into_iter();
        let mut steps =
            at_once(steps.map(|(path, is_ours, manifest)| put_slice(api, path, is_ours, manifest)));
        while let Some((path, done)) = steps.next().await {
            self.progress(&path, done)?;
        }
        let steps = known.into_iter().map(|(key, slice)| delete(api, path(&key), slice.metadata));
        self.deletions(steps).await?;
        Ok(())
    }

    /// Gives the paths of what is gone.
    async fn deletions<F>(
        &mut self,
        steps: impl IntoIterator<Item = F>,
    ) -> Result<Vec<String>, Error>
    where
        F: Future<Output = (String, Result<(), Error>)>,
    {
        let mut gone = Vec::new();
        let mut steps = at_once(steps);
        while let Some((path, done)) = steps.next().await {
            if let Progress::Done(()) = self.progress(&path, done)? {
                gone.push(path);
            }
        }
        Ok(gone)
    }

    async fn statuses_of_exports(&mut self, version: &str) -> Result<(), Error> {
        let (api, desired, exports) = (self.api, self.desired, self.exports);
        let mut untold = Vec::new();
        for (service, claims) in &desired.exports {
            let Some(state) = exports.get(service) else { continue };
            let wanted = settle(claims, &state.conditions, state.generation, now());
            if !has_all(&state.conditions, &wanted) {
                untold.push((service.clone(), wanted));
            }
        }
        let steps = untold.into_iter();
        let mut steps =
            at_once(steps.map(|(service, wanted)| status_of_export(api, version, service, wanted)));
        while let Some((path, told)) = steps.next().await {
            self.progress(&path, told)?;
        }
        Ok(())
    }

    async fn owner(&self) -> Result<Option<Owner>, Error> {
        match self.owner {
            Some(name) => Owner::cluster_role(self.api, name).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Tells the people of the cluster on the object itself.
pub(super) async fn tell(api: &Api, foreign: &Foreign, message: &str) -> Result<(), Error> {
    let Foreign { namespace, name, version, uid, .. } = foreign;
    let time = super::condition::seconds(now());
    let event = json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": "rialto-", "namespace": namespace},
        "involvedObject": {
            "apiVersion": version,
            "kind": "ServiceImport",
            "namespace": namespace,
            "name": name,
            "uid": uid,
        },
        "type": "Warning",
        "reason": "AnotherController",
        "message": message,
        "source": {"component": MANAGER},
        "firstTimestamp": time,
        "lastTimestamp": time,
        "count": 1,
    });
    let path = format!("/api/v1/namespaces/{namespace}/events");
    api.send::<Value>(Method::POST, &path, Body::Object, &event).await.map(drop)
}

/// Of the version that the cluster has; `None` if it has neither.
async fn list_imports(api: &Api) -> Result<Option<(&'static str, Vec<HeldImport>)>, Error> {
    for version in VERSIONS {
        match list(api, &format!("/apis/{version}/serviceimports")).await {
            Ok(held) => return Ok(Some((version, held))),
            Err(error) if error.is_absent() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Everything, in pages.
async fn list<T: DeserializeOwned>(api: &Api, path: &str) -> Result<Vec<T>, Error> {
    #[derive(Deserialize)]
    struct Page<T> {
        metadata: ListMetadata,
        items: Vec<T>,
    }
    let mut items = Vec::new();
    let mut next = String::new();
    let separator = if path.contains('?') { '&' } else { '?' };
    let mut limit = limits::KUBERNETES_PAGE_OBJECTS;
    loop {
        let page: Page<T> = api.page(&format!("{path}{separator}"), &mut limit, &next).await?;
        items.extend(page.items);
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

/// What was not there is not forced: somebody else may have made it just now.
async fn apply<T: DeserializeOwned>(
    api: &Api,
    path: &str,
    is_ours: bool,
    manifest: &Value,
) -> Result<T, Error> {
    let path = format!("{path}?fieldManager={MANAGER}&force={is_ours}");
    api.send(Method::PATCH, &path, Body::Apply, manifest).await
}

/// That very object, not another one of its name.
async fn delete(api: &Api, path: String, held: HeldMetadata) -> (String, Result<(), Error>) {
    let options = json!({"preconditions": {"uid": held.uid}});
    let done = match api.send::<Value>(Method::DELETE, &path, Body::Object, &options).await {
        Err(error) if !error.is_absent() => Err(error),
        Ok(_) | Err(_) => Ok(()),
    };
    (path, done)
}

/// An import that is to be as desired, its status too.
struct ImportStep {
    path: String,
    name: ServiceName,
    change: Change,
    status: ImportStatus,
}

struct ImportStatus {
    clusters: Vec<String>,
    ready: Claim,
}

enum Change {
    None(Box<HeldImport>),
    Apply { manifest: Value, is_ours: bool },
}

/// The object as it is now, and what became of its status.
type Written = (HeldImport, Result<(), Error>);

impl ImportStep {
    async fn take(
        self,
        api: &Api,
        version: &str,
        kind: &Kind,
    ) -> (ServiceName, String, Result<Written, Error>) {
        let Self { path, name, change, status } = self;
        let held = match change {
            Change::None(held) => Ok(*held),
            Change::Apply { mut manifest, is_ours } => {
                let mut applied = apply(api, &path, is_ours, &manifest).await;
                if applied.as_ref().is_err_and(Error::is_undeclared) {
                    kind.set(Form::Before0_4_0);
                    desired::fit(&mut manifest, Form::Before0_4_0);
                    applied = apply(api, &path, is_ours, &manifest).await;
                }
                applied.inspect(|_| tracing::info!(service = %name, "ServiceImport written"))
            }
        };
        let done = match held {
            Ok(held) => {
                let told = status.tell(api, version, kind, &path, &held).await;
                Ok((held, told))
            }
            Err(error) => Err(error),
        };
        (name, path, done)
    }
}

impl ImportStatus {
    async fn tell(
        &self,
        api: &Api,
        version: &str,
        kind: &Kind,
        path: &str,
        held: &HeldImport,
    ) -> Result<(), Error> {
        let path = format!("{path}/status?fieldManager={MANAGER}&force=true");
        loop {
            let form = kind.form();
            let Some(status) = self.due(version, form, held) else { return Ok(()) };
            let told = api.send::<Value>(Method::PATCH, &path, Body::Apply, &status).await;
            match (told, form) {
                (Err(error), Form::Current) if error.is_undeclared() => kind.set(Form::Before0_5_2),
                (Err(error), Form::Before0_5_2) if error.is_undeclared() => {
                    kind.set(Form::Before0_4_0);
                }
                (told, _) => return told.map(drop),
            }
        }
    }

    /// `None` if it stands there.
    fn due(&self, version: &str, form: Form, held: &HeldImport) -> Option<Value> {
        let HeldImport { metadata, status: told, .. } = held;
        let claims = std::slice::from_ref(&self.ready);
        let conditions = settle(claims, &told.conditions, metadata.generation, now());
        let clusters: Vec<Value> = self.clusters.iter().map(|it| json!({"cluster": it})).collect();
        let mut status = json!({"clusters": clusters});
        let mut is_same = told.clusters.iter().map(|it| &it.cluster).eq(&self.clusters);
        if form < Form::Before0_4_0 {
            is_same &= has_all(&told.conditions, &conditions);
            status["conditions"] = json!(conditions);
        }
        if form < Form::Before0_5_2 {
            is_same &= told.endpoint_slice_objects == SLICES;
            status["endpointSliceObjects"] = json!(SLICES);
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
    api: &Api,
    path: String,
    is_ours: bool,
    manifest: Value,
) -> (String, Result<(), Error>) {
    let applied = apply::<Value>(api, &path, is_ours, &manifest).await;
    (path, applied.map(drop))
}

async fn status_of_export(
    api: &Api,
    version: &str,
    service: ServiceName,
    conditions: Vec<Condition>,
) -> (String, Result<(), Error>) {
    let (namespace, name) = (&service.namespace, &service.name);
    let status = json!({
        "apiVersion": version,
        "kind": "ServiceExport",
        "metadata": {"name": name, "namespace": namespace},
        "status": {"conditions": conditions},
    });
    // Without force: a condition that another controller keeps is its own.
    let path = format!(
        "/apis/{version}/namespaces/{namespace}/serviceexports/{name}/status?fieldManager={MANAGER}"
    );
    let told = match api.send::<Value>(Method::PATCH, &path, Body::Apply, &status).await {
        Err(error) if !error.is_absent() => Err(error),
        // It may have been deleted meanwhile.
        Ok(_) | Err(_) => Ok(()),
    };
    (path, told)
}
