//! Keeps a copy of the registry's nodes, and reads a directory again when a watch reports a change.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail};
use async_trait::async_trait;
use futures::StreamExt;
use tokio::time::{Instant, timeout_at};
use zookeeper_client::{AddWatchMode, Client, Error, EventType, PersistentWatcher};

use super::layout::{Directory, Layout, Node};
use super::listing::Nodes;
use super::session::{self, Ensemble, children, existing, failure, pipelined};
use crate::adapter::{Continuity, Listing, RegistryReader};
use crate::limits;

pub(super) struct ZookeeperReader {
    ensemble: Ensemble,
    layout: Layout,
    watch: Option<Watch>,
    /// Outlives sessions, so that a directory that becomes unreadable keeps its instances.
    nodes: BTreeMap<Directory, Vec<Node>>,
    /// Directories that an ACL hides.
    denied: BTreeSet<Directory>,
    /// Directories to read again. Definitions are large, and stay here until they are needed.
    stale: BTreeSet<Directory>,
}

struct Watch {
    client: Client,
    services: PersistentWatcher,
    dubbo: PersistentWatcher,
    /// When everything is read again. No watch reports a changed ACL.
    resync_at: Instant,
}

impl ZookeeperReader {
    pub(super) fn new(ensemble: Ensemble, layout: Layout) -> Self {
        let (nodes, denied, stale) = Default::default();
        Self { ensemble, layout, watch: None, nodes, denied, stale }
    }

    async fn open(&self) -> anyhow::Result<Watch> {
        let client = self.ensemble.connect().await?;
        let watch = async |path: &str| {
            let watcher = client.watch(path, AddWatchMode::PersistentRecursive).await;
            watcher.with_context(|| format!("cannot watch {path:?}, which needs ZooKeeper 3.6"))
        };
        let (services, dubbo) =
            (watch(&self.layout.services).await?, watch(&self.layout.dubbo).await?);
        Ok(Watch { client, services, dubbo, resync_at: Instant::now() })
    }

    /// Waits for changes, and collects those that follow closely. Returns `false` if the
    /// connection was lost, because the server does not repeat the events of that time.
    async fn wait(&mut self, watch: &mut Watch) -> bool {
        let mut deadline = watch.resync_at;
        while Instant::now() < deadline {
            let changed = async {
                tokio::select! {
                    event = watch.services.changed() => event,
                    event = watch.dubbo.changed() => event,
                }
            };
            let Ok(event) = timeout_at(deadline, changed).await else { break };
            if event.event_type == EventType::Session {
                return false;
            }
            if let Some(directory) = self.layout.directory_of(&event.path) {
                self.stale.insert(directory);
                deadline = deadline.min(Instant::now() + limits::ZOOKEEPER_CHANGE_DELAY);
            }
        }
        true
    }

    async fn read(&mut self, watch: &mut Watch) -> anyhow::Result<Listing> {
        let client = &watch.client;
        if Instant::now() >= watch.resync_at {
            self.stale = self.nodes.keys().chain(&self.denied).cloned().collect();
            self.stale.extend(session::directories(client, &self.layout).await?);
            // Without definitions, the applications that need them are reported.
            let path = self.layout.definitions();
            let interfaces = match children(client, &path).await {
                Err(Error::NoAuth) => Vec::new(),
                other => other.map_err(|error| failure("list", &path, error))?,
            };
            self.stale.extend(interfaces.into_iter().map(Directory::Definitions));
            watch.resync_at = Instant::now() + limits::ZOOKEEPER_RESYNC;
        }
        self.refresh(client, |it| !matches!(it, Directory::Definitions(_))).await?;
        if Nodes::new(self.nodes.values().flatten()).need_definitions() {
            self.refresh(client, |_| true).await?;
        }
        let denial = |it| failure("read", &self.layout.path_of(it), Error::NoAuth);
        if let Some(first) = self.denied.first()
            && self.nodes.keys().all(|directory| self.denied.contains(directory))
        {
            return Err(denial(first));
        }
        let mut listing = Nodes::new(self.nodes.values().flatten()).into_listing();
        listing.skipped.extend(self.denied.iter().map(|it| denial(it).to_string()));
        Ok(listing)
    }

    async fn refresh(
        &mut self,
        client: &Client,
        is_wanted: fn(&Directory) -> bool,
    ) -> anyhow::Result<()> {
        let mut requests = Vec::new();
        for directory in self.stale.extract_if(.., is_wanted) {
            let path = self.layout.path_of(&directory);
            requests.push(async move {
                let nodes = read_directory(client, &directory, &path).await;
                (directory, path, nodes)
            });
        }
        let mut count: usize = self.nodes.values().map(Vec::len).sum();
        let mut responses = pipelined(requests);
        while let Some((directory, path, nodes)) = responses.next().await {
            if matches!(nodes, Err(Error::NoAuth)) {
                self.denied.insert(directory);
                continue;
            }
            let nodes = nodes.map_err(|error| failure("read", &path, error))?;
            self.denied.remove(&directory);
            count = count + nodes.len() - self.nodes.remove(&directory).map_or(0, |it| it.len());
            if count > limits::ZOOKEEPER_NODES_MAX {
                bail!("it has more than {} instances and providers", limits::ZOOKEEPER_NODES_MAX);
            }
            if !nodes.is_empty() {
                self.nodes.insert(directory, nodes);
            }
        }
        Ok(())
    }
}

#[async_trait]
impl RegistryReader for ZookeeperReader {
    async fn next(&mut self) -> anyhow::Result<Listing> {
        let mut unbroken = self.watch.take();
        if let Some(watch) = &mut unbroken
            && !self.wait(watch).await
        {
            unbroken = None;
        }
        let (mut watch, continuity) = match unbroken {
            Some(watch) => (watch, Continuity::Unbroken),
            None => (self.open().await?, Continuity::Broken),
        };
        let listing = self.read(&mut watch).await?;
        self.watch = Some(watch);
        Ok(Listing { continuity, ..listing })
    }
}

async fn read_directory(
    client: &Client,
    directory: &Directory,
    path: &str,
) -> Result<Vec<Node>, Error> {
    let paths = match directory {
        Directory::Service(_) => child_paths(client, path).await?,
        Directory::Definitions(_) => definition_paths(client, path).await?,
        Directory::Providers(_) => {
            let paths = child_paths(client, path).await?;
            return Ok(paths.iter().map(|path| directory.read(path, &[])).collect());
        }
    };
    let mut requests = Vec::new();
    for path in &paths {
        requests.push(async move { (path, existing(client.get_data(path).await)) });
    }
    let mut responses = pipelined(requests);
    let (mut nodes, mut denied) = (Vec::new(), 0);
    while let Some((path, response)) = responses.next().await {
        if matches!(response, Err(Error::NoAuth)) {
            nodes.push(Node::Invalid(failure("read", path, Error::NoAuth).to_string()));
            denied += 1;
        } else if let Some((data, _)) = response? {
            nodes.push(directory.read(path, &data));
        }
    }
    if denied > 0 && denied == nodes.len() { Err(Error::NoAuth) } else { Ok(nodes) }
}

async fn child_paths(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    Ok(children(client, path).await?.iter().map(|name| format!("{path}/{name}")).collect())
}

/// The nodes `PATH[/VERSION][/GROUP]/provider/APPLICATION`.
async fn definition_paths(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    let mut found = Vec::new();
    let mut level = vec![path.to_owned()];
    for _ in ["interface", "version", "group"] {
        for parent in std::mem::take(&mut level) {
            for child in child_paths(client, &parent).await? {
                if child.ends_with("/provider") {
                    found.extend(child_paths(client, &child).await?);
                } else if !child.ends_with("/consumer") {
                    level.push(child);
                }
            }
        }
    }
    Ok(found)
}
