//! Leader election among agents: the Lease holder reads, reports and writes, and the others wait.
//!
//! Only the local clock counts. A Lease that was not seen to change for its whole duration is free,
//! whatever its timestamps say.

use std::time::{Duration, Instant};

use crate::limits;
use anyhow::Context;
use http::Method;
use rialto_types::id::Timestamp;
use rialto_wire::identity::now;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;

use super::api::{BodyKind, Error, KubeClient};

/// The fields of a `coordination.k8s.io/v1` Lease that the election uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Lease {
    metadata: LeaseMetadata,
    #[serde(default)]
    spec: LeaseSpec,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LeaseMetadata {
    /// The API server rejects a write based on another version.
    resource_version: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LeaseSpec {
    #[serde(skip_serializing_if = "Option::is_none")]
    holder_identity: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease_duration_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    renew_time: Option<String>,
}

/// What to do about a Lease as it was just read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaseAction {
    Take,
    Wait,
}

/// Tracks when a Lease last changed. Pure.
#[derive(Debug)]
struct LeaseObserver {
    holder: String,
    /// The version seen last, and since when.
    seen: Option<(String, Instant)>,
    last_read: Option<Instant>,
}

impl LeaseObserver {
    fn handle_read(&mut self, lease: &Lease, now: Instant) -> LeaseAction {
        // While the API server was away, the holder could not renew. It gets its time again.
        if self.last_read.replace(now).is_some_and(|at| now - at > limits::KUBERNETES_LEASE_RENEW) {
            self.seen = None;
        }
        let version = &lease.metadata.resource_version;
        let since = match &self.seen {
            Some((seen, since)) if seen == version => *since,
            Some(_) | None => now,
        };
        self.seen = Some((version.clone(), since));
        match &lease.spec.holder_identity {
            None => LeaseAction::Take,
            Some(holder) if holder.is_empty() || *holder == self.holder => LeaseAction::Take,
            Some(_) => {
                let stated = lease.spec.lease_duration_seconds.map(Duration::from_secs);
                let duration = stated.unwrap_or(limits::KUBERNETES_LEASE);
                let has_expired = now.duration_since(since) > duration;
                if has_expired { LeaseAction::Take } else { LeaseAction::Wait }
            }
        }
    }
}

#[derive(Debug)]
pub struct Election {
    api: KubeClient,
    /// The path of the namespace's Leases; `path` is that of the agent's.
    list_path: String,
    path: String,
    name: String,
    observer: LeaseObserver,
}

impl Election {
    /// `holder` must be unique to the process, such as the pod's name.
    pub fn new(api: KubeClient, namespace: &str, name: &str, holder: String) -> Self {
        let all = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
        let path = format!("{all}/{name}");
        let name = name.to_owned();
        Self {
            api,
            list_path: all,
            path,
            name,
            observer: LeaseObserver { holder, seen: None, last_read: None },
        }
    }

    /// Waits until the Lease is ours. Calls `standby` if another agent holds it.
    pub async fn acquire(&mut self, standby: impl Fn()) -> anyhow::Result<()> {
        let mut is_logged = false;
        loop {
            let mut pause = limits::KUBERNETES_LEASE_POLL;
            match self.acquire_or_renew().await {
                Ok(true) => return Ok(()),
                Ok(false) => {
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::info!(lease = self.path, "another agent holds the Lease; waiting");
                        standby();
                    }
                }
                Err(error) if error.is_forbidden() || error.is_not_found() => {
                    return Err(error).context("the Lease of the agent cannot be used");
                }
                Err(error) if error.is_conflict() => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot acquire the Lease yet");
                    pause = limits::KUBERNETES_LEASE_RENEW;
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Releases the Lease if this agent holds it, so that the next agent need not wait for it to
    /// expire.
    pub async fn release(&self) -> Result<(), Error> {
        let mut lease: Lease = self.api.get(&self.path).await?;
        if lease.spec.holder_identity.as_ref() != Some(&self.observer.holder) {
            return Ok(());
        }
        lease.spec.holder_identity = Some(String::new());
        self.patch(&lease).await
    }

    /// Renews the Lease until it is lost, then returns the reason. The caller must stop acting as
    /// the holder.
    pub async fn keep_renewed(mut self, renewed: watch::Sender<Instant>) -> String {
        renewed.send_replace(Instant::now());
        loop {
            tokio::time::sleep(limits::KUBERNETES_LEASE_RENEW).await;
            match self.acquire_or_renew().await {
                Ok(true) => renewed.send_modify(|at| *at = Instant::now()),
                Ok(false) => return "another agent took the Lease".into(),
                // While the API server is down, no other agent can take the Lease, and the state in
                // memory stays valid. Stop only on seeing another holder.
                Err(error) => tracing::warn!(%error, "the Lease was not renewed; trying again"),
            }
        }
    }

    async fn acquire_or_renew(&mut self) -> Result<bool, Error> {
        let lease: Lease = match self.api.get(&self.path).await {
            // Operators delete a Lease to force a new election.
            Err(error) if error.is_not_found() => self.create().await?,
            lease => lease?,
        };
        match self.observer.handle_read(&lease, Instant::now()) {
            LeaseAction::Wait => Ok(false),
            LeaseAction::Take => self.take(lease).await,
        }
    }

    async fn create(&self) -> Result<Lease, Error> {
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": self.name},
        });
        tracing::info!(lease = self.path, "the Lease is gone; recreating it");
        self.api.send(Method::POST, &self.list_path, BodyKind::Object, &lease).await
    }

    async fn take(&self, mut lease: Lease) -> Result<bool, Error> {
        lease.spec.holder_identity = Some(self.observer.holder.clone());
        lease.spec.lease_duration_seconds = Some(limits::KUBERNETES_LEASE.as_secs());
        lease.spec.renew_time = Some(micro_time(now()));
        // A conflict does not imply another holder: a label may have changed.
        self.patch(&lease).await.map(|()| true)
    }

    async fn patch(&self, lease: &Lease) -> Result<(), Error> {
        self.api.send::<Lease>(Method::PATCH, &self.path, BodyKind::MergePatch, lease).await?;
        Ok(())
    }
}

/// Kubernetes' MicroTime has exactly six digits.
fn micro_time(time: Timestamp) -> String {
    format!("{}000Z", time.to_string().trim_end_matches('Z'))
}

#[cfg(test)]
mod tests;
