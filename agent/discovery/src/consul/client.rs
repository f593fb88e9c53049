//! Requests to one datacenter, namespace and partition of Consul.

use anyhow::Context;
use bytes::Bytes;
use http::{Method, Response};
use serde_json::Value;

use crate::http::{RegistryClient, escape, expect_success};

#[derive(Debug, Clone)]
pub(super) struct ConsulClient {
    pub(super) http: RegistryClient,
    pub(super) datacenter: Option<String>,
    pub(super) namespace: Option<String>,
    pub(super) partition: Option<String>,
}

impl ConsulClient {
    /// The path under `/v1/` with a query, to which `&KEY=VALUE` can be appended.
    pub(super) fn target(&self, path: &str) -> String {
        // Consul takes an empty datacenter for its own.
        let mut target =
            format!("/v1/{path}?dc={}", escape(self.datacenter.as_deref().unwrap_or_default()));
        for (key, value) in [("ns", &self.namespace), ("partition", &self.partition)] {
            target.extend(value.as_ref().map(|value| format!("&{key}={}", escape(value))));
        }
        target
    }

    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let response =
            expect_success(self.http.send(Method::GET, &self.target(path), None).await?)?;
        serde_json::from_slice(response.body()).with_context(|| format!("`/v1/{path}` is not JSON"))
    }

    pub(super) async fn put(&self, path: &str, body: Option<&Value>) -> anyhow::Result<()> {
        expect_success(self.http.send(Method::PUT, &self.target(path), body).await?).map(drop)
    }
}

/// With `discovery_max_stale`, a server that is cut off responds with the catalog as it last saw
/// it. The empty string is what `/v1/status/leader` then returns.
pub(super) fn check_leader(response: &Response<Bytes>) -> anyhow::Result<()> {
    let header = response.headers().get("x-consul-knownleader");
    let has_none =
        header.is_some_and(|it| it == "false") || response.body().trim_ascii() == b"\"\"";
    let is_stale = response.status().is_success() && has_none;
    anyhow::ensure!(!is_stale, "Consul has no leader, so its catalog may be outdated");
    Ok(())
}
