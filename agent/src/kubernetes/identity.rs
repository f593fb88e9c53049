//! Stores the agent's identity in a Secret, so that a rescheduled pod needs no join token.
//!
//! The directory remains the working copy and survives container restarts. Every renewal is also
//! written to the Secret. The chart creates the Secret, and the agent may read and change only this
//! one.

use std::collections::BTreeMap;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use rialto_types::ordered::CollectTree as _;
use rialto_wire::enroll::IdentityDir;
use rialto_wire::identity::Identity;
use serde::Deserialize;
use serde_json::json;

use super::api::{BodyKind, Error, KubeClient};
use crate::limits;

#[derive(Debug, Clone)]
pub struct IdentitySecret {
    api: KubeClient,
    path: String,
}

#[derive(Deserialize)]
struct Secret {
    data: Option<BTreeMap<String, String>>,
}

impl IdentitySecret {
    pub fn new(api: KubeClient, namespace: &str, name: &str) -> Self {
        Self { api, path: format!("/api/v1/namespaces/{namespace}/secrets/{name}") }
    }

    /// Copies the stored identity, if any, into `dir`. An unreadable Secret is an error: otherwise
    /// the join token would be used up and the new identity lost.
    pub async fn restore(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        let unusable = || format!("the Secret for the identity, {}, cannot be used", self.path);
        let stored = self.load().await.with_context(unusable)?;
        if dir.restore(&stored).context("cannot write the stored identity to the directory")? {
            tracing::info!("the identity was restored from its Secret");
        }
        Ok(())
    }

    async fn load(&self) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let secret: Secret = self.api.get(&self.path).await?;
        let decode = |(name, text): (String, String)| Some((name, STANDARD.decode(text).ok()?));
        Ok(secret.data.unwrap_or_default().into_iter().filter_map(decode).collect())
    }

    /// Writes the contents of `dir` to the Secret.
    pub async fn store(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        let contents = dir.contents().context("the identity cannot be read")?;
        let Some(contents) = contents else { return Ok(()) };
        let encode = |(name, bytes): (String, Vec<u8>)| (name, STANDARD.encode(bytes));
        let data: BTreeMap<String, String> = contents.into_iter().map(encode).collect_tree();
        let patch = json!({"data": data});
        let _: Secret =
            self.api.send(Method::PATCH, &self.path, BodyKind::MergePatch, &patch).await?;
        Ok(())
    }

    /// Like `store`, unless the Secret already holds an identity, which may be a successor's.
    pub async fn store_if_missing(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        let stored = self.load().await?;
        let own = dir.contents()?.unwrap_or_default();
        if own.keys().any(|name| stored.contains_key(name)) {
            Ok(())
        } else {
            self.store(dir).await
        }
    }

    /// Reads other data that must outlive the pod.
    pub(crate) async fn load_item(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.load().await?.remove(name))
    }

    pub(crate) async fn store_item(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let patch = json!({"data": {name: STANDARD.encode(bytes)}});
        self.api.send::<Secret>(Method::PATCH, &self.path, BodyKind::MergePatch, &patch).await?;
        Ok(())
    }

    /// Rewrites the Secret whenever it differs from the directory: after a renewal, or after
    /// something like `helm upgrade --force` replaced it. Runs until dropped.
    pub async fn sync(self, dir: IdentityDir, identity: Identity) {
        let mut changes = identity.watch();
        loop {
            let _ = tokio::time::timeout(limits::KUBERNETES_SECRET_POLL, changes.changed()).await;
            if let Err(error) = self.store_if_different(&dir).await {
                let error = format!("{error:#}");
                tracing::warn!(error, "the identity may not be in its Secret; trying again");
            }
        }
    }

    async fn store_if_different(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        let stored = self.load().await?;
        let own = dir.contents()?.unwrap_or_default();
        if own.iter().all(|(name, bytes)| stored.get(name) == Some(bytes)) {
            return Ok(());
        }
        self.store(dir).await
    }
}
