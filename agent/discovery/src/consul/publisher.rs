//! Registers entries with a Consul agent, whose TTL check fails when nobody renews it.
//!
//! An agent serves only its own datacenter. Entries for another one go into that one's catalog,
//! where nothing expires. Earlier releases wrote all entries there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use http::{HeaderValue, Method};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::catalog;
use super::client::ConsulClient;
use crate::adapter::{OWNER_KEY, PublishedService, Record, RegistryPublisher, RenderError};
use crate::http::{RegistryClient, escape};
use crate::limits;

/// Marks a listed record that is in the catalog, although it belongs at the Consul agent.
const MISPLACED_KEY: &str = "Misplaced";

pub(super) struct ConsulPublisher {
    client: ConsulClient,
    owner: String,
    /// The catalog's node for entries without a Consul agent.
    node: String,
    check_ttl: Duration,
    /// Whether the Consul agent is in another datacenter, as of the last `list`.
    is_remote: AtomicBool,
    /// The token that each entry was registered with. The Consul agent keeps using that one.
    tokens: Mutex<BTreeMap<String, Option<HeaderValue>>>,
    /// Each of `consul.urls`, and whether it has timed out since the last `list`.
    servers: Vec<(RegistryClient, AtomicBool)>,
}

impl ConsulPublisher {
    pub(super) fn new(client: ConsulClient, owner: &str, check_ttl: Duration) -> Self {
        let (is_remote, tokens) = Default::default();
        let servers = client.http.for_each_server().into_iter();
        Self {
            servers: servers.map(|it| (it, AtomicBool::new(false))).collect(),
            client,
            owner: owner.into(),
            node: format!("rialto-{owner}"),
            check_ttl,
            is_remote,
            tokens,
        }
    }

    fn is_remote(&self) -> bool {
        self.is_remote.load(Ordering::Relaxed)
    }

    async fn list_at_agent(&self) -> anyhow::Result<Vec<Record>> {
        Ok(catalog::parse_own(&self.client.get("agent/services").await?, &self.owner)?)
    }

    async fn write_catalog(&self, path: &str, mut body: Value) -> anyhow::Result<()> {
        body["Node"] = json!(self.node);
        body["Datacenter"] = json!(self.client.datacenter);
        self.client.put(path, Some(&body)).await
    }

    /// Another machine's agent may have been faster. Consul's status for that varies by release.
    async fn unless_gone(
        &self,
        record: &Record,
        deleted: anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match deleted {
            Err(error) if self.list().await?.contains(record) => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// A Consul agent that was in use earlier has its own copy. If this fails, the TTL ends it.
    async fn deregister_elsewhere(&self, path: &str) {
        let (target, preferred) = (self.client.target(path), self.client.http.preferred());
        let target = target.as_str();
        let mut requests = Vec::new();
        for (at, (server, is_silent)) in self.servers.iter().enumerate() {
            if at != preferred && !is_silent.load(Ordering::Relaxed) {
                requests.push(async move {
                    let sent = server.send(Method::PUT, target, None);
                    let sent = tokio::time::timeout(limits::CONSUL_CLEANUP_TIMEOUT, sent).await;
                    is_silent.fetch_or(sent.is_err(), Ordering::Relaxed);
                });
            }
        }
        join_all(requests).await;
    }

    async fn pass_check(&self, record: &Record) -> anyhow::Result<()> {
        self.client.put(&format!("agent/check/pass/service:{}", escape(&record.id)), None).await
    }
}

#[async_trait]
impl RegistryPublisher for ConsulPublisher {
    fn render(&self, service: &PublishedService) -> Result<Vec<Record>, RenderError> {
        catalog::render(service, &self.owner).map(|record| vec![record])
    }

    async fn list(&self) -> anyhow::Result<Vec<Record>> {
        for (_, is_silent) in &self.servers {
            is_silent.store(false, Ordering::Relaxed);
        }
        let node = self.client.get(&format!("catalog/node/{}", escape(&self.node))).await?;
        let mut records = catalog::parse_own(&node["Services"], &self.owner)?;
        if let Some(wanted) = self.client.datacenter.as_deref().filter(|it| !it.is_empty()) {
            // Sorted by distance. Unlike `agent/self`, this needs no further right.
            let datacenters = self.client.get("catalog/datacenters").await?;
            self.is_remote.store(datacenters[0] != wanted, Ordering::Relaxed);
        }
        if self.is_remote() {
            return Ok(records);
        }
        let registered = self.list_at_agent().await?;
        let ids: BTreeSet<&String> = registered.iter().map(|it| &it.id).collect();
        self.tokens.lock().await.retain(|id, _| ids.contains(id));
        // A misplaced record first counts as changed, and as unwanted only once it is replaced.
        for record in &mut records {
            record.content[MISPLACED_KEY] = json!(true);
            if ids.contains(&record.id) {
                record.id = format!("{}/{}", self.node, record.id);
            }
        }
        records.extend(registered);
        Ok(records)
    }

    async fn put(&self, record: &Record) -> anyhow::Result<()> {
        let service = &record.content;
        if self.is_remote() {
            // The node needs an address, which nobody dials because each service has its own.
            let body = json!({
                "Address": service["Address"],
                "NodeMeta": { "external-node": "true", OWNER_KEY: self.owner },
                "SkipNodeUpdate": true,
                "Service": service,
            });
            return self.write_catalog("catalog/register", body).await;
        }
        let [ttl, retention] = [self.check_ttl, limits::CONSUL_CRITICAL_RETENTION]
            .map(|it| format!("{}ms", it.as_millis()));
        let mut body = json!({
            "Name": service["Service"],
            "Check": {
                "Name": "Rialto gateway",
                "Notes": format!("Passes while a gateway of {} runs.", self.owner),
                "Status": "passing",
                "TTL": ttl,
                "DeregisterCriticalServiceAfter": retention,
            },
        });
        for key in ["ID", "Address", "Port", "Tags", "Meta"] {
            body[key] = service[key].clone();
        }
        let token = self.client.http.authorization().await?;
        self.client.put("agent/service/register", Some(&body)).await?;
        self.tokens.lock().await.insert(record.id.clone(), token);
        // A check that exists already keeps its status.
        self.pass_check(record).await
    }

    async fn delete(&self, record: &Record) -> anyhow::Result<()> {
        if self.is_remote() || record.content[MISPLACED_KEY] == true {
            let body = json!({ "ServiceID": record.content["ID"] });
            let deleted = self.write_catalog("catalog/deregister", body).await;
            return self.unless_gone(record, deleted).await;
        }
        let path = format!("agent/service/deregister/{}", escape(&record.id));
        let deleted = self.client.put(&path, None).await;
        self.deregister_elsewhere(&path).await;
        self.unless_gone(record, deleted).await
    }

    async fn renew(&self, record: &Record) -> anyhow::Result<()> {
        if self.is_remote() {
            return Ok(());
        }
        let token = self.client.http.authorization().await?;
        let has_token = self.tokens.lock().await.get(&record.id) == Some(&token);
        if has_token && self.pass_check(record).await.is_ok() {
            return Ok(());
        }
        self.put(record).await
    }

    fn warning(&self) -> Option<(&'static str, &'static str)> {
        self.is_remote().then_some((
            "entries in another datacenter stay healthy if all of the fleet's agents are lost",
            "list agents or servers of that datacenter in `consul.urls`",
        ))
    }

    fn sync_interval(&self) -> Duration {
        limits::PUBLISH_RESYNC.min(self.check_ttl / 3)
    }
}
