//! Three real control plane nodes, which can be killed and started again.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use rialto_rest::client::{RestClient, RestEndpoint, WriteOptions};
use rialto_types::api::MemberRole;
use rialto_types::object::Document;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::plan;
use super::process::{Launcher, Process, wait_for};

pub(crate) const NODES: usize = 3;

pub(crate) struct ControlPlane {
    launcher: Launcher,
    pub(crate) nodes: [Option<Process>; NODES],
    token: String,
}

fn address(node: usize, port: u16) -> String {
    format!("127.0.1.{}:{port}", node + 1)
}

pub(crate) fn grpc_addresses() -> Vec<String> {
    (0..NODES).map(|node| address(node, 7600)).collect()
}

impl ControlPlane {
    pub(crate) async fn start(launcher: Launcher) -> anyhow::Result<Self> {
        let token_file = launcher.directory.join("admin.token");
        let mut this = Self { launcher, nodes: Default::default(), token: String::new() };
        this.start_node(0)?;
        let read = async || std::fs::read_to_string(&token_file).ok().filter(|it| !it.is_empty());
        this.token = wait_for("the first node", read).await?.trim().into();
        for node in 1..NODES {
            let issue = async || this.join_token(json!({ "role": "member" })).await.ok();
            let token = wait_for("a join token", issue).await?;
            std::fs::write(this.launcher.directory.join(format!("node-{node}.token")), token)?;
            this.start_node(node)?;
            let is_voter =
                async || (this.role_of(node).await? == MemberRole::Follower).then_some(());
            wait_for("a node to join", is_voter).await?;
        }
        Ok(this)
    }

    pub(crate) fn start_node(&mut self, node: usize) -> anyhow::Result<()> {
        let (directory, name) = (&self.launcher.directory, format!("node-{node}"));
        let mut config = json!({
            "id": name,
            "listen": address(node, 7600),
            "rest": address(node, 7601),
            "admin": address(node, 7602),
            "data": directory.join(&name),
        });
        match node {
            0 => config["adminTokenFile"] = json!(directory.join("admin.token")),
            _ => config["joinTokenFile"] = json!(directory.join(format!("{name}.token"))),
        }
        self.nodes[node] = Some(self.launcher.start("bridge", &name, &config)?);
        Ok(())
    }

    fn running_node(&self) -> usize {
        self.nodes.iter().position(Option::is_some).unwrap_or_default()
    }

    pub(crate) fn client(&self) -> anyhow::Result<RestClient> {
        let url = format!("http://{}", address(self.running_node(), 7601));
        let server = RestEndpoint::parse(&url, None)?;
        Ok(RestClient::new(server, self.token.clone(), Duration::from_secs(60)))
    }

    async fn role_of(&self, node: usize) -> Option<MemberRole> {
        let members = self.client().ok()?.status().await.ok()?.members;
        Some(members.iter().find(|it| it.id.as_str() == format!("node-{node}"))?.role)
    }

    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        let find = async || {
            for node in 0..NODES {
                if self.role_of(node).await? == MemberRole::Leader {
                    return Some(node);
                }
            }
            None
        };
        wait_for("a leader", find).await
    }

    pub(crate) async fn put(&self, document: Value) -> anyhow::Result<()> {
        let resource = serde_json::from_value::<Document>(document)?.into_resource()?;
        self.client()?.put(&resource, &WriteOptions::default()).await?;
        Ok(())
    }

    /// Creates the cluster, and returns a join token for its agent.
    pub(crate) async fn add_cluster(&self, number: usize) -> anyhow::Result<String> {
        let name = plan::cluster_name(number);
        let cluster = json!({
            "apiVersion": "rialto.dev/v1alpha1",
            "kind": "Cluster",
            "metadata": { "name": name },
            "spec": plan::cluster_spec(number),
        });
        self.put(cluster).await?;
        self.join_token(json!({ "role": "agent", "cluster": name })).await
    }

    async fn join_token(&self, request: Value) -> anyhow::Result<String> {
        Ok(self.client()?.create_token(&serde_json::from_value(request)?, None).await?.token)
    }

    /// Requests a view on a new connection, like the web UI's first request.
    pub(crate) async fn get_view(&self, view: &str) -> anyhow::Result<()> {
        let (host, token) = (address(self.running_node(), 7601), &self.token);
        let mut stream = TcpStream::connect(&host).await?;
        let request = format!(
            "GET /api/v1/views/{view} HTTP/1.1\r\nHost: {host}\r\n\
             Authorization: Bearer {token}\r\nConnection: close\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.with_context(|| view.to_owned())?;
        let is_ok = response.starts_with(b"HTTP/1.1 200");
        ensure!(is_ok, "{view}: {}", String::from_utf8_lossy(&response));
        Ok(())
    }
}
