//! Writes persistent nodes, which outlive the agent as traffic does. A record's ID is its path.

use async_trait::async_trait;
use futures::StreamExt;
use serde_json::Value;
use tokio::sync::Mutex;
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Error, Permission, SessionState};

use super::layout::{Directory, Layout};
use super::session::{self, Ensemble, children, existing, failure, pipelined};
use crate::adapter::{PublishedService, Record, RegistryPublisher, RenderError};

pub(super) struct ZookeeperPublisher {
    ensemble: Ensemble,
    layout: Layout,
    owner: String,
    client: Mutex<Option<Client>>,
}

impl ZookeeperPublisher {
    pub(super) fn new(ensemble: Ensemble, layout: Layout, owner: &str) -> Self {
        Self { ensemble, layout, owner: owner.into(), client: Mutex::default() }
    }

    async fn client(&self) -> anyhow::Result<Client> {
        let mut current = self.client.lock().await;
        let client = match current.take() {
            Some(client) if client.state() == SessionState::SyncConnected => client,
            _ => self.ensemble.connect().await?,
        };
        Ok(current.insert(client).clone())
    }

    /// Ends the session after a failure, so that the next attempt has the current digest.
    async fn finish<T>(&self, result: anyhow::Result<T>) -> anyhow::Result<T> {
        if result.is_err() {
            *self.client.lock().await = None;
        }
        result
    }

    async fn list_all(&self, client: &Client) -> anyhow::Result<Vec<Record>> {
        let mut requests = Vec::new();
        for directory in session::directories(client, &self.layout).await? {
            requests.push(async move {
                let path = self.layout.path_of(&directory);
                match self.list_directory(client, &directory, &path).await {
                    // Another team's directory. If a record belongs there, `put` reports it.
                    Err(Error::NoAuth) => Ok(Vec::new()),
                    other => other.map_err(|error| failure("read", &path, error)),
                }
            });
        }
        let mut responses = pipelined(requests);
        let mut records = Vec::new();
        while let Some(response) = responses.next().await {
            records.extend(response?);
        }
        Ok(records)
    }

    async fn list_directory(
        &self,
        client: &Client,
        directory: &Directory,
        path: &str,
    ) -> Result<Vec<Record>, Error> {
        let mut records = Vec::new();
        for name in children(client, path).await? {
            if directory.owner_of(&name).as_ref() != Some(&self.owner) {
                continue;
            }
            let mut record = Record { id: format!("{path}/{name}"), content: Value::Null };
            if matches!(directory, Directory::Service(_)) {
                let Some((data, _)) = existing(client.get_data(&record.id).await)? else {
                    continue;
                };
                record.content = serde_json::from_slice(&data).unwrap_or_default();
            }
            records.push(record);
        }
        Ok(records)
    }
}

#[async_trait]
impl RegistryPublisher for ZookeeperPublisher {
    fn render(&self, service: &PublishedService) -> Result<Vec<Record>, RenderError> {
        self.layout.render(&self.owner, service)
    }

    fn normalize(&self, name: &str) -> String {
        name.into()
    }

    async fn list(&self) -> anyhow::Result<Vec<Record>> {
        let client = self.client().await?;
        self.finish(self.list_all(&client).await).await
    }

    async fn put(&self, record: &Record) -> anyhow::Result<()> {
        let data =
            if record.content.is_null() { String::new() } else { record.content.to_string() };
        let written = write(&self.client().await?, &record.id, data.as_bytes()).await;
        self.finish(written.map_err(|error| failure("write", &record.id, error))).await
    }

    /// Directories stay, because a Dubbo consumer loses its watch when its directory is deleted.
    async fn delete(&self, record: &Record) -> anyhow::Result<()> {
        let deleted = existing(self.client().await?.delete(&record.id, None).await).map(drop);
        self.finish(deleted.map_err(|error| failure("delete", &record.id, error))).await
    }
}

/// Replaces a node's data, or creates it and its missing ancestors with the ACL of the nearest one
/// that exists. The fleet's own instances can then register in a directory that the agent created.
async fn write(client: &Client, path: &str, data: &[u8]) -> Result<(), Error> {
    if existing(client.set_data(path, data, None).await)?.is_some() {
        return Ok(());
    }
    let mut missing = vec![(path, data)];
    let mut ancestor = path;
    let acls = loop {
        let parent = ancestor.rsplit_once('/').map(|(parent, _)| parent);
        ancestor = parent.filter(|parent| !parent.is_empty()).unwrap_or("/");
        match existing(client.get_acl(ancestor).await)? {
            Some((acls, _)) => break inheritable(acls),
            None if ancestor == "/" => return Err(Error::NoNode),
            None => missing.push((ancestor, &[])),
        }
    };
    let options = CreateMode::Persistent.with_acls(Acls::new(&acls));
    for (path, data) in missing.into_iter().rev() {
        match client.create(path, data, &options).await {
            Ok(_) | Err(Error::NodeExists) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The server hides digests from a user without the `admin` permission. Such entries cannot be
/// copied, so the agent's own user takes their place.
fn inheritable(mut acls: Vec<Acl>) -> Vec<Acl> {
    let count = acls.len();
    acls.retain(|acl| acl.scheme() != "digest" || !acl.id().ends_with(":x"));
    if acls.len() < count {
        acls.push(Acl::new(Permission::ALL, AuthId::authed()));
    }
    acls
}
