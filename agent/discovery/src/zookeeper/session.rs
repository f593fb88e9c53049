//! Opens ZooKeeper sessions, and reads nodes that may vanish at any time.
//!
//! The agent owns no ephemeral node, so a session holds nothing of value: after any loss of the
//! connection it opens a new one, and never has to tell whether the old one expired.

use std::path::PathBuf;

use anyhow::Context;
use futures::{Stream, StreamExt, stream};
use zookeeper_client::{Client, Error};

use super::layout::{Directory, Layout};
use crate::adapter::SettingError;
use crate::dubbo;
use crate::http::read_secret;
use crate::limits;

#[derive(Debug, Clone)]
pub(super) struct Ensemble {
    /// `HOST:PORT,HOST:PORT`
    servers: String,
    digest_file: Option<PathBuf>,
}

impl Ensemble {
    pub(super) fn new(
        servers: &[String],
        digest_file: Option<PathBuf>,
    ) -> Result<Self, SettingError> {
        if servers.is_empty() {
            let fix = "write `[HOST:2181]`";
            return Err(SettingError::Empty { field: "zookeeper.servers", fix });
        }
        let is_server = |text: &str| {
            let authority = text.parse::<http::uri::Authority>().ok();
            let is_complete = |it: http::uri::Authority| {
                !it.host().is_empty() && it.port_u16().is_some_and(|port| port > 0)
            };
            authority.is_some_and(is_complete) && !text.contains([',', '@'])
        };
        if let Some(index) = servers.iter().position(|server| !is_server(server)) {
            return Err(SettingError::ZookeeperServer(index));
        }
        Ok(Self { servers: servers.join(","), digest_file })
    }

    /// Tries each server once. The digest is read for each session.
    pub(super) async fn connect(&self) -> anyhow::Result<Client> {
        let mut connector = Client::connector()
            .with_session_timeout(limits::ZOOKEEPER_SESSION_TIMEOUT)
            .with_connection_timeout(limits::ZOOKEEPER_CONNECTION_TIMEOUT)
            .with_fail_eagerly();
        if let Some(path) = &self.digest_file {
            connector = connector.with_auth("digest", read_secret(path).await?.as_bytes());
        }
        let client = connector.connect(&self.servers).await;
        let client = client.with_context(|| format!("no session with {}", self.servers))?;
        // A follower that lags would list less than the previous session saw.
        client.sync("/").await.context("the server cannot reach the ensemble's leader")?;
        Ok(client)
    }
}

/// `None` if the node does not exist.
pub(super) fn existing<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NoNode) => Ok(None),
        other => other.map(Some),
    }
}

/// The sorted names of a node's children; none if it does not exist.
pub(super) async fn children(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    let mut names = existing(client.list_children(path).await)?.unwrap_or_default();
    names.sort();
    Ok(names)
}

/// Like [`children`], for a node without which nothing can be read.
pub(super) async fn root_children(client: &Client, path: &str) -> anyhow::Result<Vec<String>> {
    children(client, path).await.map_err(|error| failure("list", path, error))
}

/// The directories of all services and interfaces.
pub(super) async fn directories(
    client: &Client,
    layout: &Layout,
) -> anyhow::Result<Vec<Directory>> {
    let services = root_children(client, &layout.services).await?.into_iter();
    let interfaces = root_children(client, &layout.dubbo).await?.into_iter();
    let interfaces = interfaces.filter(|name| dubbo::is_interface_name(name));
    Ok(services.map(Directory::Service).chain(interfaces.map(Directory::Providers)).collect())
}

pub(super) fn failure(action: &str, path: &str, error: Error) -> anyhow::Error {
    let hint = if error == Error::NoAuth { "; check `digestFile` and the node's ACL" } else { "" };
    anyhow::anyhow!("cannot {action} {path:?}: {error}{hint}")
}

/// Runs a few requests at a time, so that a large registry does not cost a round trip per node.
pub(super) fn pipelined<F: Future>(requests: Vec<F>) -> impl Stream<Item = F::Output> {
    stream::iter(requests).buffered(limits::ZOOKEEPER_REQUESTS_CONCURRENT_MAX)
}
