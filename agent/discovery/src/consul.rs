//! Reads Consul's catalog by a blocking query, and publishes into it.
//!
//! One query returns all nodes with their services and checks (decision 0109).

use std::path::PathBuf;

use anyhow::Context;
use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, Response};
use rialto_wire::web::{BaseUrl, ConnectionConfig, Connector};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::adapter::{
    Adapter, Continuity, Listing, OWNER_KEY, PublishedService, Record, RegistryPublisher,
    RegistryReader, RenderError, SettingError,
};
use crate::http::{Credentials, RegistryClient, escape, expect_success};
use crate::limits;

mod catalog;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConsulConfig {
    /// Agents or servers of one datacenter, such as `http://127.0.0.1:8500`.
    pub urls: Vec<BaseUrl>,
    /// A file with an ACL token.
    pub token_file: Option<PathBuf>,
    /// CA certificates in PEM. Defaults to the system's.
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub connection: ConnectionConfig,
    /// Defaults to that of the agent that is asked.
    pub datacenter: Option<String>,
}

impl ConsulConfig {
    pub fn adapter(&self, owner: &str) -> Result<Adapter, SettingError> {
        if self.urls.is_empty() {
            let fix = "add one such as `http://127.0.0.1:8500`";
            return Err(SettingError::Empty { field: "consul.urls", fix });
        }
        let credentials = self.token_file.clone().map_or(Credentials::None, Credentials::Bearer);
        let connector = Connector::new(&self.ca_file, &self.connection);
        let client =
            RegistryClient::new(self.urls.clone(), connector, credentials).with_check(check_leader);
        let datacenter = self.datacenter.clone().unwrap_or_default();
        let reader =
            ConsulReader { client: client.clone(), datacenter: datacenter.clone(), last: None };
        // A real Consul agent would remove entries under its node name that it does not know.
        let node = format!("rialto-{owner}");
        let publisher = ConsulPublisher { client, datacenter, node, owner: owner.into() };
        Ok(Adapter { reader: Box::new(reader), publisher: Box::new(publisher) })
    }
}

struct ConsulReader {
    client: RegistryClient,
    /// Consul takes an empty one for its own.
    datacenter: String,
    /// The index of the last response and when its query began; `None` after an error.
    last: Option<(u64, Instant)>,
}

/// A server that is cut off from the others still responds with the catalog as it last saw it.
fn check_leader(response: &Response<Bytes>) -> anyhow::Result<()> {
    let header = response.headers().get("x-consul-knownleader");
    let is_stale = response.status().is_success() && header.is_some_and(|it| it == "false");
    anyhow::ensure!(!is_stale, "Consul has no leader, so its catalog may be outdated");
    Ok(())
}

impl ConsulReader {
    /// A server keeps holding a blocking query after it has lost its leader.
    async fn wait_for_leader_loss(&self) {
        let target = format!("/v1/status/leader?dc={}", escape(&self.datacenter));
        loop {
            tokio::time::sleep(limits::CONSUL_LEADER_INTERVAL).await;
            let response = self.client.send(Method::GET, &target, None).await;
            if response.is_ok_and(|it| it.body().trim_ascii() == b"\"\"") {
                return;
            }
        }
    }

    async fn wait_for_change(&self, target: &str, index: u64) -> anyhow::Result<Response<Bytes>> {
        let blocking = format!("{target}&index={index}&wait={}s", limits::CONSUL_WAIT.as_secs());
        tokio::select! {
            response = self.client.long_poll(&blocking, limits::CONSUL_WAIT) => response,
            () = self.wait_for_leader_loss() => self.client.send(Method::GET, target, None).await,
        }
    }
}

#[async_trait]
impl RegistryReader for ConsulReader {
    async fn next(&mut self) -> anyhow::Result<Listing> {
        let last = self.last.take();
        let target = format!("/v1/internal/ui/nodes?dc={}", escape(&self.datacenter));
        if let Some((_, began)) = last {
            tokio::time::sleep_until(began + limits::CONSUL_QUERY_INTERVAL_MIN).await;
        }
        let began = Instant::now();
        let response = match last {
            Some((index, _)) => self.wait_for_change(&target, index).await?,
            None => self.client.send(Method::GET, &target, None).await?,
        };
        let (headers, body) = expect_success(response)?.into_parts();
        let index = headers.headers.get("x-consul-index").and_then(|value| value.to_str().ok());
        let index: Option<u64> = index.and_then(|text| text.parse().ok());
        // A query with the index 0 would not block.
        let index = index.context("the response has no `X-Consul-Index`; is it Consul?")?.max(1);
        let mut listing =
            tokio::task::spawn_blocking(move || catalog::parse_nodes(&body)).await??;
        listing.continuity = match last {
            Some((before, _)) if before <= index => Continuity::Unbroken,
            Some(_) | None => Continuity::Broken,
        };
        self.last = Some((index, began));
        Ok(listing)
    }
}

struct ConsulPublisher {
    client: RegistryClient,
    datacenter: String,
    node: String,
    owner: String,
}

impl ConsulPublisher {
    async fn write(&self, path: &str, mut body: Value) -> anyhow::Result<()> {
        body["Node"] = json!(self.node);
        body["Datacenter"] = json!(self.datacenter);
        expect_success(self.client.send(Method::PUT, path, Some(&body)).await?).map(drop)
    }
}

#[async_trait]
impl RegistryPublisher for ConsulPublisher {
    fn render(&self, service: &PublishedService) -> Result<Vec<Record>, RenderError> {
        catalog::render(service, &self.owner).map(|record| vec![record])
    }

    async fn list(&self) -> anyhow::Result<Vec<Record>> {
        let (node, datacenter) = (escape(&self.node), escape(&self.datacenter));
        let target = format!("/v1/catalog/node/{node}?dc={datacenter}");
        let response = expect_success(self.client.send(Method::GET, &target, None).await?)?;
        catalog::parse_own(response.body(), &self.owner)
    }

    async fn put(&self, record: &Record) -> anyhow::Result<()> {
        // The node needs an address, which nobody dials because each service has its own.
        let body = json!({
            "Address": record.content["Address"],
            "NodeMeta": { "external-node": "true", OWNER_KEY: self.owner },
            "SkipNodeUpdate": true,
            "Service": record.content,
        });
        self.write("/v1/catalog/register", body).await
    }

    async fn delete(&self, record: &Record) -> anyhow::Result<()> {
        self.write("/v1/catalog/deregister", json!({ "ServiceID": record.id })).await
    }
}

#[cfg(test)]
mod tests;
