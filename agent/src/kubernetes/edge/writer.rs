//! Carries out the edge controller's plan.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::id::GatewayName;
use rialto_wire::subscribe::Backoff;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::cache::EdgeObject;
use super::plan::{Failures, Plan};
use crate::events::send_if_changed;
use crate::kubernetes::api::{BodyKind, Error, KubeClient, allow_missing, concurrently};
use crate::kubernetes::mcs::MANAGER;
use crate::limits;

pub(super) struct EdgeWriter {
    api: KubeClient,
    plans: watch::Receiver<Arc<Plan>>,
    failures: watch::Sender<Failures>,
    /// The objects that were written since the last resync.
    applied: BTreeMap<GatewayName, Vec<(String, Value)>>,
}

#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error("{0} exists and does not belong to this Gateway; delete it, or rename the Gateway")]
    Foreign(String),
    #[error(transparent)]
    Api(#[from] Error),
}

impl EdgeWriter {
    pub(super) fn new(
        api: KubeClient,
        plans: watch::Receiver<Arc<Plan>>,
        failures: watch::Sender<Failures>,
    ) -> Self {
        Self { api, plans, failures, applied: BTreeMap::new() }
    }

    /// Runs until the sender of the plans is dropped.
    pub(super) async fn run(mut self) {
        let mut backoff = Backoff::default();
        let mut resync_at = Instant::now() + limits::KUBERNETES_RESYNC;
        loop {
            let plan = self.plans.borrow_and_update().clone();
            let has_applied = self.apply_all(&plan).await;
            let retry = retry_delay(self.delete_obsolete(&plan).await && has_applied, &mut backoff);
            tokio::select! {
                changed = self.plans.changed() => if changed.is_err() { return },
                () = sleep(retry.unwrap_or_default()), if retry.is_some() => {}
                // Reverts edits, and replaces deleted objects.
                () = sleep_until(resync_at) => {
                    self.applied.clear();
                    resync_at = Instant::now() + limits::KUBERNETES_RESYNC;
                }
            }
        }
    }

    /// Applies the objects that changed, and returns whether all were written.
    async fn apply_all(&mut self, plan: &Plan) -> bool {
        self.applied.retain(|name, objects| plan.objects.get(name) == Some(&*objects));
        let mut writes = Vec::new();
        for (name, objects) in &plan.objects {
            if !self.applied.contains_key(name) {
                writes.push(apply_gateway(self.api.clone(), name.clone(), objects.clone()));
            }
        }
        let mut failures = self.failures.borrow().clone();
        failures.retain(|name, _| plan.objects.contains_key(name));
        let mut results = concurrently(writes);
        while let Some((name, result)) = results.next().await {
            match result {
                Ok(objects) => {
                    failures.remove(&name);
                    self.applied.insert(name, objects);
                }
                Err(error) => {
                    let text = Chain(&error).to_string();
                    tracing::warn!(gateway = %name, error = text, "cannot write its objects");
                    // An unreachable API server says nothing about a Gateway that is running.
                    if !matches!(&error, ApplyError::Api(error) if !error.is_permanent()) {
                        failures.insert(name, text);
                    }
                }
            }
        }
        send_if_changed(&self.failures, failures);
        self.applied.len() == plan.objects.len()
    }

    async fn delete_obsolete(&self, plan: &Plan) -> bool {
        let mut writes = Vec::new();
        for (path, uid) in &plan.obsolete {
            let options = json!({"preconditions": {"uid": uid}});
            writes.push(send(self.api.clone(), Method::DELETE, path.clone(), options));
        }
        write_all(writes).await
    }
}

/// Runs until the sender of the plans is dropped. It is separate from [`EdgeWriter`], so that a
/// status does not wait until other Gateways' objects are written.
pub(super) async fn write_statuses(api: KubeClient, mut plans: watch::Receiver<Arc<Plan>>) {
    let mut backoff = Backoff::default();
    loop {
        let plan = plans.borrow_and_update().clone();
        let mut writes = Vec::new();
        for (path, patch) in &plan.statuses {
            let path = format!("{path}/status?fieldManager={MANAGER}");
            writes.push(send(api.clone(), Method::PATCH, path, patch.clone()));
        }
        let retry = retry_delay(write_all(writes).await, &mut backoff);
        tokio::select! {
            changed = plans.changed() => if changed.is_err() { return },
            () = sleep(retry.unwrap_or_default()), if retry.is_some() => {}
        }
    }
}

fn retry_delay(is_written: bool, backoff: &mut Backoff) -> Option<Duration> {
    if is_written {
        backoff.reset();
    }
    (!is_written).then(|| backoff.next(rand::random()))
}

/// Returns whether nothing needs a retry.
async fn write_all(writes: Vec<impl Future<Output = Result<(), Error>>>) -> bool {
    let mut is_written = true;
    let mut results = concurrently(writes);
    while let Some(result) = results.next().await {
        // After a conflict, the watch delivers the newer object and with it a new plan.
        if let Some(error) = result.err().filter(|error| !error.is_conflict()) {
            tracing::warn!(error = %Chain(&error), "cannot update an edge gateway");
            is_written = false;
        }
    }
    is_written
}

async fn send(api: KubeClient, method: Method, path: String, body: Value) -> Result<(), Error> {
    let kind = if method == Method::PATCH { BodyKind::MergePatch } else { BodyKind::Object };
    allow_missing(api.send::<IgnoredAny>(method, &path, kind, &body).await)
}

/// Stops at the first error, so that no pod runs as a ServiceAccount of somebody else.
async fn apply_gateway(
    api: KubeClient,
    name: GatewayName,
    objects: Vec<(String, Value)>,
) -> (GatewayName, Result<Vec<(String, Value)>, ApplyError>) {
    for (path, object) in &objects {
        if let Err(error) = apply(&api, &name, path, object).await {
            return (name, Err(error));
        }
    }
    (name, Ok(objects))
}

async fn apply(
    api: &KubeClient,
    gateway: &GatewayName,
    path: &str,
    object: &Value,
) -> Result<(), ApplyError> {
    // Whoever may create a Gateway must not thereby overwrite another workload.
    match api.get::<EdgeObject>(path).await {
        Ok(existing) if existing.owner() != Some(gateway.name.as_str()) => {
            let kind = object["kind"].as_str().unwrap_or_default();
            return Err(ApplyError::Foreign(format!("{kind} `{}`", existing.metadata.name)));
        }
        result => allow_missing(result)?,
    }
    let path = format!("{path}?fieldManager={MANAGER}&force=true");
    api.send::<IgnoredAny>(Method::PATCH, &path, BodyKind::Apply, object).await?;
    Ok(())
}
