//! Follows Consul's lists by three blocking queries, and reads the services that have changed.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use futures::StreamExt;
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep_until};

use super::cache::{CatalogCache, CatalogList, SweepItem};
use super::catalog;
use super::client::ConsulClient;
use crate::adapter::{Continuity, Listing, RegistryReader};
use crate::http::{escape, expect_success};
use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ListKind {
    Names,
    Nodes,
    Checks,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ListVersion {
    index: u64,
    is_filtered: bool,
}

type ListResponse = (ListKind, ListVersion, CatalogList);

pub(super) struct ConsulReader {
    client: ConsulClient,
    cache: CatalogCache,
    versions: BTreeMap<ListKind, ListVersion>,
    /// They stay open between rounds, because a server keeps working on a cancelled one.
    queries: JoinSet<anyhow::Result<ListResponse>>,
    /// The server that holds the queries, and its leader when they began.
    server: usize,
    leader: Value,
    leader_check_at: Instant,
    round_at: Instant,
    continuity: Continuity,
}

#[async_trait]
impl RegistryReader for ConsulReader {
    async fn next(&mut self) -> anyhow::Result<Listing> {
        let result = self.next_listing().await;
        if result.is_err() {
            // A first read that failed halfway, as under a rate limit, keeps what it has.
            if self.continuity == Continuity::Unbroken {
                self.cache = CatalogCache::default();
            }
            (self.queries, self.versions) = Default::default();
            self.continuity = Continuity::Broken;
        }
        result
    }
}

impl ConsulReader {
    pub(super) fn new(client: ConsulClient) -> Self {
        let (cache, versions, queries, server, leader) = Default::default();
        let (leader_check_at, round_at) = (Instant::now(), Instant::now());
        let continuity = Continuity::Broken;
        Self {
            client,
            cache,
            versions,
            queries,
            server,
            leader,
            leader_check_at,
            round_at,
            continuity,
        }
    }

    async fn next_listing(&mut self) -> anyhow::Result<Listing> {
        loop {
            sleep_until(self.round_at).await;
            let lists = self.changed_lists().await?;
            self.round_at = Instant::now() + limits::CONSUL_QUERY_INTERVAL_MIN;
            let has_lists = !lists.is_empty();
            self.handle_lists(lists)?;
            if self.read_services().await? || has_lists {
                return Ok(Listing {
                    continuity: std::mem::replace(&mut self.continuity, Continuity::Unbroken),
                    is_filtered: self.versions.values().any(|it| it.is_filtered),
                    ..self.cache.listing()
                });
            }
        }
    }

    /// Waits for at least one, except during a sweep.
    async fn changed_lists(&mut self) -> anyhow::Result<Vec<ListResponse>> {
        let mut lists = Vec::new();
        loop {
            if self.queries.is_empty() || self.may_be_stuck().await {
                return self.read_lists().await;
            }
            if self.cache.is_sweeping() {
                break;
            }
            tokio::select! {
                Some(list) = self.queries.join_next() => {
                    lists.push(list?);
                    break;
                }
                () = sleep_until(self.leader_check_at) => {}
            }
        }
        while let Some(list) = self.queries.try_join_next() {
            lists.push(list?);
        }
        lists.into_iter().collect()
    }

    /// A server keeps holding a blocking query after it was cut off, or has lost its leader.
    async fn may_be_stuck(&mut self) -> bool {
        if self.leader_check_at <= Instant::now() && self.read_leader().await != self.leader {
            return true;
        }
        self.client.http.preferred() != self.server
    }

    async fn read_leader(&mut self) -> Value {
        let leader = self.client.get("status/leader").await.unwrap_or_default();
        self.leader_check_at = Instant::now() + limits::CONSUL_LEADER_INTERVAL;
        leader
    }

    async fn read_lists(&mut self) -> anyhow::Result<Vec<ListResponse>> {
        self.queries = JoinSet::new();
        let mut lists = Vec::new();
        for kind in [ListKind::Names, ListKind::Nodes, ListKind::Checks] {
            lists.push(read_list(self.client.clone(), kind, None).await?);
        }
        self.leader = self.read_leader().await;
        self.server = self.client.http.preferred();
        Ok(lists)
    }

    fn handle_lists(&mut self, lists: Vec<ListResponse>) -> anyhow::Result<()> {
        let (nodes_before, mut has_registrations) = (self.cache.node_count(), false);
        for (kind, version, list) in lists {
            let before = self.versions.insert(kind, version);
            // Consul was restored, or the token has lost a right: nothing was deregistered.
            if before.is_some_and(|it| {
                version.index < it.index || (version.is_filtered && !it.is_filtered)
            }) {
                self.continuity = Continuity::Broken;
            }
            has_registrations |= kind == ListKind::Names && before != Some(version);
            self.cache.handle_list(list);
            self.queries.spawn(read_list(self.client.clone(), kind, Some(version.index)));
        }
        let (nodes, names) = (self.cache.node_count(), self.cache.name_count());
        if has_registrations || nodes > nodes_before {
            self.cache.start_sweep();
        }
        // Consul filters by ACL instead of refusing. Its servers are in the default namespace.
        let may_be_empty = (self.client.namespace.is_some() || self.client.partition.is_some())
            && !self.versions.values().any(|it| it.is_filtered);
        ensure!(may_be_empty || nodes > 0, "it lists no node; the token needs `node:read`");
        ensure!(
            may_be_empty || names > 0,
            "it lists no service, not even `consul`; the token needs `service:read`"
        );
        let limit = limits::ENDPOINTS_PER_CLUSTER_MAX;
        ensure!(names <= limit, "it has {names} services, more than {limit}");
        Ok(())
    }

    /// Reads the outdated services and one batch of the sweep. Returns whether any has changed.
    async fn read_services(&mut self) -> anyhow::Result<bool> {
        let (mut names, mut nodes) = (self.cache.outdated(), Vec::new());
        for item in self.cache.next_sweep_batch() {
            match item {
                SweepItem::Node(node) => nodes.push(node),
                SweepItem::Service(name) => drop(names.insert(name)),
            }
        }
        let (client, concurrency) = (&self.client, limits::CONSUL_READS_CONCURRENT_MAX);
        let reads =
            futures::stream::iter(nodes).map(|it| read_one::<Value>(client, "catalog/node", it));
        let mut reads = reads.buffer_unordered(concurrency);
        while let Some((name, node)) = reads.next().await.transpose()? {
            let listed = catalog::parse_services(&node.unwrap_or_default()["Services"])?;
            names.extend(self.cache.outdated_on(&name, &listed));
        }
        let reads = futures::stream::iter(names).map(|it| read_one(client, "health/service", it));
        let (mut reads, mut has_changed) = (reads.buffer_unordered(concurrency), false);
        while let Some((name, entries)) = reads.next().await.transpose()? {
            has_changed |= self.cache.handle_service(name, entries);
        }
        Ok(has_changed)
    }
}

/// With `after`, the server waits until the list's index is higher.
async fn read_list(
    client: ConsulClient,
    kind: ListKind,
    after: Option<u64>,
) -> anyhow::Result<ListResponse> {
    let target = client.target(match kind {
        ListKind::Names => "catalog/services",
        ListKind::Nodes => "catalog/nodes",
        ListKind::Checks => "health/state/any",
    });
    let response = match after {
        Some(index) => {
            let target = format!("{target}&index={index}&wait={}s", limits::CONSUL_WAIT.as_secs());
            client.http.long_poll(&target, limits::CONSUL_WAIT).await?
        }
        None => client.http.send(Method::GET, &target, None).await?,
    };
    let response = expect_success(response)?;
    let parse = move || {
        let header = |name: &str| response.headers().get(name).and_then(|it| it.to_str().ok());
        let index: Option<u64> = header("x-consul-index").and_then(|text| text.parse().ok());
        // A query with the index 0 would not block.
        let index = index.context("the response has no `X-Consul-Index`; is it Consul?")?.max(1);
        let is_filtered = header("x-consul-results-filtered-by-acls") == Some("true");
        let list = match kind {
            ListKind::Names => serde_json::from_slice(response.body()).map(CatalogList::Names),
            ListKind::Nodes => serde_json::from_slice(response.body()).map(CatalogList::Nodes),
            ListKind::Checks => serde_json::from_slice(response.body()).map(CatalogList::Checks),
        };
        let list = list.with_context(|| format!("the response to `{target}` is invalid"))?;
        anyhow::Ok((kind, ListVersion { index, is_filtered }, list))
    };
    spawn_blocking(parse).await?.inspect_err(|_| client.http.prefer_next())
}

/// Reads one node or service. Consul registers names such as `a//b`, which no path leads to.
async fn read_one<T: DeserializeOwned + Send + 'static>(
    client: &ConsulClient,
    directory: &str,
    name: String,
) -> anyhow::Result<(String, Option<T>)> {
    let target = client.target(&format!("{directory}/{}", escape(&name)));
    let response = client.http.send(Method::GET, &target, None).await?;
    let is_rejected =
        response.status().is_redirection() || response.status() == StatusCode::BAD_REQUEST;
    if is_rejected && !crate::resolver::is_dns_name(&name) {
        return Ok((name, None));
    }
    let body = expect_success(response)?.into_body();
    let parsed = spawn_blocking(move || serde_json::from_slice(&body)).await?;
    Ok((name, Some(parsed.with_context(|| format!("the response to `{target}` is invalid"))?)))
}
