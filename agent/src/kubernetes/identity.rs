//! The agent's identity, kept in one Secret, so that a pod that is scheduled anew needs no token.
//!
//! The folder stays the working copy: what a restart of the container finds is there, and every
//! renewal goes to the Secret as well. The chart makes the Secret; we may read and change this one
//! alone.

use std::collections::BTreeMap;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use rialto_wire::enroll::IdentityDir;
use rialto_wire::identity::Identity;
use serde::Deserialize;
use serde_json::json;

use super::api::{BodyKind, Error, KubeClient};
use crate::limits;

/// Where the identity is kept.
#[derive(Debug, Clone)]
pub struct IdentitySecret {
    api: KubeClient,
    path: String,
}

#[derive(Deserialize)]
struct Secret {
    #[serde(default)]
    data: Option<BTreeMap<String, String>>,
}

impl IdentitySecret {
    pub fn new(api: KubeClient, namespace: &str, name: &str) -> Self {
        Self { api, path: format!("/api/v1/namespaces/{namespace}/secrets/{name}") }
    }

    /// Puts the kept identity into `folder`, if there is one. A Secret that we may not read is an
    /// error: the token would be used up and its fruit lost.
    pub async fn restore(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        let unusable = || format!("the Secret for the identity, {}, cannot be used", self.path);
        let stored = self.load().await.with_context(unusable)?;
        if dir.restore(&stored).context("the kept identity cannot be put into the folder")? {
            tracing::info!("the identity was restored from its Secret");
        }
        Ok(())
    }

    async fn load(&self) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let secret: Secret = self.api.get(&self.path).await?;
        let decode = |(name, text): (String, String)| Some((name, STANDARD.decode(text).ok()?));
        Ok(secret.data.unwrap_or_default().into_iter().filter_map(decode).collect())
    }

    /// Keeps what is in `folder`.
    pub async fn store(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        let contents = dir.contents().context("the identity cannot be read")?;
        let Some(contents) = contents else { return Ok(()) };
        let encode = |(name, bytes): (String, Vec<u8>)| (name, STANDARD.encode(bytes));
        let data: BTreeMap<String, String> = contents.into_iter().map(encode).collect();
        let patch = json!({"data": data});
        let _: Secret =
            self.api.send(Method::PATCH, &self.path, BodyKind::MergePatch, &patch).await?;
        Ok(())
    }

    /// Keeps what is in `folder` unless the Secret holds an identity, which may be a successor's.
    pub async fn store_if_missing(&self, dir: &IdentityDir) -> anyhow::Result<()> {
        if self.load().await?.is_empty() { self.store(dir).await } else { Ok(()) }
    }

    /// Until dropped, writes the Secret whenever it differs from the folder: after a renewal, and
    /// after somebody replaced it, as `helm upgrade --force` does.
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
        let (stored, own) = (self.load().await?, dir.contents()?.unwrap_or_default());
        if own.iter().all(|(name, bytes)| stored.get(name) == Some(bytes)) {
            return Ok(());
        }
        self.store(dir).await
    }
}
