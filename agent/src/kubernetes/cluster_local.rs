//! Leads a service's `cluster.local` name to the gateways while no local pod is ready.
//!
//! ```text
//! snapshot ── names ──▶ provider's cache ── Services, slices ──▶ plan ──▶ writes
//! ```
//!
//! kube-proxy merges all EndpointSlices of a Service, so one more slice is enough, and the Service
//! itself is never changed. Where there is no Service, the agent creates a placeholder without a
//! selector.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::ServiceName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::snapshot::{ServiceEntry, Snapshot};
use rialto_wire::subscribe::Backoff;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::api::{BodyKind, Error, KubeClient, allow_missing, concurrently};
use super::mcs::MANAGER;
use super::owner::OwnerRef;
use crate::events::send_if_changed;
use crate::limits;

mod observe;
mod plan;

pub use observe::{AliasedNames, AliasedServices, is_placeholder};
use plan::{Plan, Write};

const ABOUT: &str = "cluster.local names";

#[derive(Debug)]
pub struct ClusterLocalController {
    pub api: KubeClient,
    /// The ClusterRole that owns the objects, so that they are deleted with the release.
    pub owner: Option<String>,
    pub snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub aliased: AliasedServices,
    pub findings: watch::Sender<Vec<Finding>>,
}

impl ClusterLocalController {
    /// Reconciles until dropped. Without a snapshot it changes nothing.
    pub async fn run(mut self) {
        let mut backoff = Backoff::default();
        let mut observed = self.aliased.objects();
        loop {
            let snapshot = self.snapshot.wait_for(Option::is_some).await.map(|it| it.clone());
            let Ok(Some(snapshot)) = snapshot else { return };
            let wanted = wanted_services(&snapshot);
            self.aliased.set_names(wanted.keys().cloned().collect());
            let objects = observed.borrow_and_update().clone();
            let Plan { writes, problems } = plan::plan(&wanted, &objects);
            let problems = problems.into_iter().take(limits::FAILING_SERVICES_SHOWN_MAX);
            let mut findings: Vec<Finding> = problems
                .map(|(text, fix, name)| failure(text, fix).with_owner(FindingOwner::Service(name)))
                .collect();
            let wait = match self.write_all(writes).await {
                Ok(()) => {
                    backoff.reset();
                    limits::KUBERNETES_RESYNC
                }
                Err(error) => {
                    tracing::warn!(error = %Chain(&error), "cannot write for a cluster.local name");
                    findings.extend(write_problem(&error));
                    error.retry_delay(&mut backoff)
                }
            };
            send_if_changed(&self.findings, findings);
            let differs = |new: &Option<Arc<Snapshot>>| {
                new.as_deref().is_some_and(|new| wanted_services(new) != wanted)
            };
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                changed = self.snapshot.wait_for(differs) => if changed.is_err() { return },
                changed = observed.changed() => if changed.is_err() { return },
            }
        }
    }

    /// One failing object does not block the others.
    async fn write_all(&self, writes: Vec<Write>) -> Result<(), Error> {
        if writes.is_empty() {
            return Ok(());
        }
        let owners = match &self.owner {
            Some(name) => OwnerRef::cluster_role(&self.api, name).await?.references(),
            None => json!([]),
        };
        let writes = concurrently(writes.into_iter().map(|write| self.write(write, &owners)));
        writes.collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn write(&self, write: Write, owners: &Value) -> Result<(), Error> {
        let (method, path, kind, mut body) = match write {
            Write::Create { path, object } => (Method::POST, path, BodyKind::Object, object),
            Write::Apply { path, object } => {
                let path = format!("{path}?fieldManager={MANAGER}&force=true");
                (Method::PATCH, path, BodyKind::Apply, object)
            }
            Write::Patch { path, patch } => (Method::PATCH, path, BodyKind::MergePatch, patch),
            Write::Delete { path, version } => {
                let options = json!({"preconditions": {"resourceVersion": version}});
                (Method::DELETE, path, BodyKind::Object, options)
            }
        };
        if body.get("kind").is_some() {
            body["metadata"]["ownerReferences"] = owners.clone();
        }
        tracing::info!(%method, path, "writing for a cluster.local name");
        match self.api.send::<Value>(method, &path, kind, &body).await {
            // The cache is behind, and its next update brings another plan.
            Err(error) if error.is_conflict() => Ok(()),
            result => allow_missing(result),
        }
    }
}

fn wanted_services(snapshot: &Snapshot) -> BTreeMap<ServiceName, &ServiceEntry> {
    let hosts = snapshot.local_hosts().filter(|(host, _)| host.is_cluster_local());
    hosts.map(|(host, service)| (host.service.clone(), service)).collect_tree()
}

fn failure(text: String, fix: &str) -> Finding {
    Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(fix)
}

fn write_problem(error: &Error) -> Option<Finding> {
    let fix = match error.is_not_permitted() {
        true => {
            "let the agent create Services: set the chart's value `rbac.createServices` to true"
        }
        false => "correct what the API server names",
    };
    error.is_permanent().then(|| failure(format!("a name does not work: {error}"), fix))
}
