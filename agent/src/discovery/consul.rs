//! Reads Consul's catalog by a blocking query, and publishes into it.
//!
//! One query returns all nodes with their services and checks (decision 0109).

use std::path::PathBuf;

use anyhow::Context;
use async_trait::async_trait;
use http::Method;
use rialto_wire::web::BaseUrl;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::discovery::adapter::{
    Adapter, Continuity, Listing, OWNER_KEY, PublishedService, Record, RegistryPublisher,
    RegistryReader, RenderError, SettingError,
};
use crate::discovery::http::{Credentials, RegistryClient, escape, expect_success};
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
        let client = RegistryClient::new(self.urls.clone(), self.ca_file.clone(), credentials);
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

#[async_trait]
impl RegistryReader for ConsulReader {
    async fn next(&mut self) -> anyhow::Result<Listing> {
        let last = self.last.take();
        let mut target = format!("/v1/internal/ui/nodes?dc={}", escape(&self.datacenter));
        if let Some((index, began)) = last {
            tokio::time::sleep_until(began + limits::CONSUL_QUERY_INTERVAL_MIN).await;
            target += &format!("&index={index}&wait={}s", limits::CONSUL_WAIT.as_secs());
        }
        let began = Instant::now();
        let response = match last {
            Some(_) => self.client.long_poll(&target, limits::CONSUL_WAIT).await?,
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
