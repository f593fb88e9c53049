//! Writes the status of routes and policies when it changes.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use http::Method;
use rialto_types::error::Chain;
use rialto_types::map::Map;
use rialto_types::object::Key;
use rialto_types::resource::statement::StatementStatus;
use rialto_wire::identity;
use rialto_wire::subscribe::Backoff;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;

use super::cache::{ObjectId, ObservedObjects};
use super::convert::Observed;
use super::gateway_routes::{GatewayRouteStatus, GatewayRouteStatuses, with_gateway_parents};
use super::status::{StatusChange, status_change};
use crate::kubernetes::api::{BodyKind, Error, KubeClient, concurrently};
use crate::kubernetes::mcs::MANAGER;
use crate::kubernetes::object::{PartialObject, event_manifest};
use crate::limits;

#[derive(Debug)]
pub(crate) struct StatusWriter {
    pub(crate) api: KubeClient,
    pub(crate) objects: watch::Receiver<ObservedObjects>,
    pub(crate) statuses: watch::Receiver<Map<Key, StatementStatus>>,
    /// `None` leaves the entries of Gateway parents as they are.
    pub(crate) gateway_statuses: watch::Receiver<Option<GatewayRouteStatuses>>,
}

/// The cached resource versions that the API server has replaced. Another write has to wait for the
/// watch to deliver the new version.
type Outdated = BTreeMap<ObjectId, String>;

/// What the statuses are computed from.
#[derive(Debug, Clone, Default)]
pub(super) struct StatusInputs {
    pub(super) objects: ObservedObjects,
    pub(super) statuses: Map<Key, StatementStatus>,
    pub(super) gateway_statuses: Option<GatewayRouteStatuses>,
}

impl StatusInputs {
    /// The objects whose status may differ from the one computed from `before`.
    pub(super) fn changed_since(&self, before: &Self) -> Vec<(&ObjectId, &Observed)> {
        let objects = self.objects.diff_since(&before.objects);
        let edited: BTreeSet<&ObjectId> = objects.iter().map(|it| it.key).collect();
        let statuses = self.statuses.diff_since(&before.statuses);
        let answered: BTreeSet<&Key> = statuses.iter().map(|it| it.key).collect();
        let is_recompiled = self.gateway_statuses != before.gateway_statuses;
        let mut changed = Vec::new();
        for (id, object) in &self.objects {
            if edited.contains(id)
                || object.key.as_ref().is_ok_and(|key| answered.contains(key))
                || (is_recompiled && self.compiled(id) != before.compiled(id))
            {
                changed.push((id, object));
            }
        }
        changed
    }

    /// `None` before the first compilation, and `Some(None)` for a route without a Gateway parent.
    fn compiled(&self, id: &ObjectId) -> Option<Option<&GatewayRouteStatus>> {
        self.gateway_statuses.as_ref().map(|all| all.get(id))
    }
}

impl StatusWriter {
    /// Runs until dropped.
    pub(crate) async fn run(mut self) {
        let mut outdated = Outdated::new();
        let mut written = StatusInputs::default();
        let mut backoff = Backoff::default();
        loop {
            sleep(limits::STATUS_DEBOUNCE).await;
            let inputs = StatusInputs {
                objects: self.objects.borrow_and_update().clone(),
                statuses: self.statuses.borrow_and_update().clone(),
                gateway_statuses: self.gateway_statuses.borrow_and_update().clone(),
            };
            let retry = match self.write_changed(&inputs, &written, &mut outdated).await {
                Ok(()) => {
                    written = inputs;
                    backoff.reset();
                    None
                }
                Err(error) => {
                    let wait = error.retry_delay(&mut backoff);
                    tracing::warn!(error = %Chain(&error), ?wait, "cannot write a status");
                    Some(wait)
                }
            };
            tokio::select! {
                () = sleep(retry.unwrap_or_default()), if retry.is_some() => {}
                Ok(()) = self.objects.changed() => {}
                Ok(()) = self.statuses.changed() => {}
                Ok(()) = self.gateway_statuses.changed() => {}
                else => return,
            }
        }
    }

    /// An error about one object does not hold up the others.
    async fn write_changed(
        &self,
        inputs: &StatusInputs,
        written: &StatusInputs,
        outdated: &mut Outdated,
    ) -> Result<(), Error> {
        let StatusInputs { objects, statuses, .. } = inputs;
        outdated.retain(|id, version| {
            objects.get(id).is_some_and(|it| it.resource_version == *version)
        });
        let now = identity::now();
        let mut writes = Vec::new();
        for (id, object) in inputs.changed_since(written) {
            if outdated.contains_key(id) {
                continue;
            }
            let answer = object.key.as_ref().ok().and_then(|key| statuses.get(key));
            let mut change = status_change(id.0, object, answer, now);
            if let Some(compiled) = inputs.compiled(id) {
                change = with_gateway_parents(change, object, compiled, now);
            }
            if let Some(change) = change {
                writes.push(write(self.api.clone(), id.clone(), object.clone(), change));
            }
        }
        let mut results = concurrently(writes);
        let mut outcome = Ok(());
        while let Some(result) = results.next().await {
            match result {
                Ok(replaced) => outdated.extend(replaced),
                Err(error) if error.is_object_error() => outcome = Err(error),
                Err(error) => return Err(error),
            }
        }
        outcome
    }
}

/// Patches the status on condition that the object is unchanged. Returns the entry for [`Outdated`]
/// if the cached version is gone.
async fn write(
    api: KubeClient,
    id: ObjectId,
    object: Observed,
    change: StatusChange,
) -> Result<Option<(ObjectId, String)>, Error> {
    let (kind, (namespace, name)) = id.clone();
    let Observed { api_version, uid, resource_version, .. } = object;
    let scope =
        if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
    let plural = kind.plural();
    let path = format!("/apis/{api_version}{scope}/{plural}/{name}/status?fieldManager={MANAGER}");
    let patch = json!({"metadata": {"resourceVersion": resource_version}, "status": change.status});
    match api.send::<PartialObject>(Method::PATCH, &path, BodyKind::MergePatch, &patch).await {
        // The installed CRD dropped what differs, so nothing was written.
        Ok(written) if *written.metadata.resource_version == *resource_version => return Ok(None),
        Ok(_) => {}
        Err(error) if error.is_conflict() || error.is_not_found() => {
            return Ok(Some((id, resource_version)));
        }
        Err(error) => return Err(error),
    }
    let subject = json!({
        "apiVersion": api_version,
        "kind": kind.as_str(),
        "namespace": namespace,
        "name": name,
        "uid": uid,
    });
    // Kubernetes keeps the Events of cluster-scoped objects in `default`.
    let namespace = if namespace.is_empty() { "default" } else { &namespace };
    let path = format!("/api/v1/namespaces/{namespace}/events");
    for event in change.events {
        let now = identity::now();
        let event = event_manifest(&subject, event.is_warning, &event.reason, &event.message, now);
        let sent = api.send::<IgnoredAny>(Method::POST, &path, BodyKind::Object, &event).await;
        // The condition holds the same facts, so a lost Event is not retried.
        if let Err(error) = sent {
            tracing::debug!(error = %Chain(&error), "cannot write an Event");
        }
    }
    Ok(Some((id, resource_version)))
}
