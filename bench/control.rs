//! Benchmarks the cost of one change for a node and its subscribers, with few objects and with
//! thousands.
//!
//! `cargo bench -p rialto-bridge --bench control` prints a table of medians. Some modes run against
//! a live control plane instead (see `bench/control.sh`). `watchers ADDRESS TOKEN COUNT` prints
//! the microseconds until the last watcher sees a change; `streams` does the same with ten watchers
//! on each HTTP/2 connection.

#![allow(clippy::print_stdout, reason = "its result")]

use std::time::{Duration, Instant};

use anyhow::Context as _;
use rialto_bridge::publish::{DeltaCursor, Publisher};
use rialto_bridge::raft::StateMachine as _;
use rialto_bridge::store::{Store, StoreWriter};
use rialto_control::state::command::{Action, Bootstrap, Command, Precondition, Put};
use rialto_control::state::trust::SealedCa;
use rialto_types::format::Format;
use rialto_types::id::Timestamp;
use rialto_types::object::{Document, Kind};
use rialto_types::report::ReportChange;
use rialto_wire::subscribe::Assembler;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

/// As in a control plane node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const CLUSTERS: usize = 4;
/// The maximum number of objects of one kind.
const OBJECTS: usize = 10_000;
const ROUNDS: usize = 21;
/// Commands applied between two reads of the state by a publisher.
const BATCH: usize = 16;
const STREAMS_PER_CONNECTION: usize = 10;
const WATCH_PATH: &str = "/api/v1/workspaces?watch=true";

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [mode, address, token, count] = &arguments[..]
        && (mode == "watchers" || mode == "streams")
    {
        let (target, count) = (RestTarget { address, token }, count.parse()?);
        let latency = match mode.as_str() {
            "watchers" => target.fan_out_latency(target.watch_by_http1(count).await?).await?,
            _ => target.fan_out_latency(target.watch_by_http2(count).await?).await?,
        };
        println!("{}", latency.as_micros());
        return Ok(());
    }
    println!("{:>9} {:>10} {:>12} {:>11}", "services", "command us", "live on 4 us", "memory MiB");
    for services in [10, 10_000] {
        let mut federation = BenchFederation::new(services)?;
        let command = federation.write_objects(services)?;
        let live = federation.change_policies().await?;
        let command = command.as_micros();
        let live = live.as_micros();
        println!("{services:>9} {command:>10} {live:>12} {:>11}", memory_mib()?);
    }
    Ok(())
}

struct BenchFederation {
    store: Store,
    machine: StoreWriter,
    index: u64,
}

impl BenchFederation {
    fn new(services: usize) -> anyhow::Result<Self> {
        let (store, machine) = Store::new();
        let mut federation = Self { store, machine, index: 0 };
        let issuer =
            SealedCa { sealed_key: "key".into(), certificate: "certificate".into(), seal: None };
        federation.apply(Action::Bootstrap(Bootstrap {
            epoch: 1,
            federation: "bench".into(),
            issuer,
            admin_token_hash: String::new(),
            format: Format::CURRENT,
        }));
        for cluster in 0..CLUSTERS {
            federation.put("Cluster", None, &format!("c{cluster}"), json!({}))?;
        }
        let port = json!([{ "name": "http", "port": 80, "appProtocol": "http" }]);
        let service = json!({ "ports": port, "exported": true });
        let named = (0..services).map(|number| (format!("shop/s{number}"), service.clone()));
        let services: serde_json::Map<String, Value> = named.collect();
        for cluster in 0..CLUSTERS {
            let report = json!({
                "cluster": format!("c{cluster}"), "epoch": 1, "revision": 1,
                "gateways": [], "services": services, "removed": [],
            });
            let report: ReportChange = serde_json::from_value(report)?;
            federation.apply(Action::ApplyReport(Box::new(report)));
        }
        Ok(federation)
    }

    /// Measures one command with `count` Workspaces stored and a concurrent reader of the state.
    fn write_objects(&mut self, count: usize) -> anyhow::Result<Duration> {
        for number in 0..count {
            self.put("Workspace", None, &format!("w{number}"), json!({ "namespaces": [] }))?;
        }
        let mut took = Vec::new();
        for round in 0..ROUNDS {
            let _read_by_others = self.store.copy();
            let began = Instant::now();
            for at in 0..BATCH {
                let namespaces = json!([format!("n{round}-{at}")]);
                let spec = json!({ "namespaces": namespaces });
                self.put("Workspace", None, &format!("w{}", at % count), spec)?;
            }
            took.push(began.elapsed() / BATCH as u32);
        }
        Ok(median(took))
    }

    /// Measures the time from a policy write until a subscriber in each cluster has the new
    /// snapshot.
    async fn change_policies(&mut self) -> anyhow::Result<Duration> {
        let publisher = Publisher::new(self.store.clone());
        let mut subscribers = Vec::new();
        for cluster in 0..CLUSTERS {
            let published = publisher.subscribe(&format!("c{cluster}").parse()?);
            subscribers.push((published, DeltaCursor::default(), Assembler::default()));
        }
        let mut took = Vec::new();
        let changes = async {
            for round in 0..=ROUNDS {
                let began = Instant::now();
                let target = json!({
                    "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "s1",
                });
                let from = json!([{ "clusters": [format!("c{}", round % CLUSTERS)] }]);
                let rules = json!([{ "from": from }]);
                let spec = json!({ "targetRefs": [target], "action": "ALLOW", "rules": rules });
                self.put("AccessPolicy", Some("shop"), "p", spec)?;
                self.machine.batch_applied(self.index);
                let revision = self.store.read().revision();
                for (published, cursor, assembly) in &mut subscribers {
                    while assembly.revision() < revision {
                        published.changed().await?;
                        let current = published.borrow_and_update().clone();
                        for delta in current.iter().flat_map(|current| cursor.advance(current)) {
                            assembly.receive(delta)?;
                        }
                    }
                }
                took.push(began.elapsed());
            }
            anyhow::Ok(())
        };
        tokio::select! {
            ended = changes => ended?,
            () = publisher.run() => anyhow::bail!("the publisher ended"),
        }
        // The first round sends everything.
        Ok(median(took.split_off(1)))
    }

    fn put(
        &mut self,
        kind: &str,
        namespace: Option<&str>,
        name: &str,
        spec: Value,
    ) -> anyhow::Result<()> {
        let kind: Kind = kind.parse()?;
        let metadata = json!({ "name": name, "namespace": namespace });
        let document = json!({
            "apiVersion": kind.api_version(), "kind": kind, "metadata": metadata, "spec": spec,
        });
        let document: Document = serde_json::from_value(document)?;
        let resource = document.into_resource()?;
        let fresh_issuer =
            Some(SealedCa { sealed_key: name.into(), certificate: name.into(), seal: None });
        let put = Put { resource, precondition: Precondition::None, fresh_issuer };
        self.apply(Action::Put(Box::new(put)));
        Ok(())
    }

    fn apply(&mut self, action: Action) {
        self.index += 1;
        let now = Timestamp { unix_ms: 1_000 + self.index };
        let command = Command { now, actor: "bench".into(), reason: None, action };
        let applied = self.machine.apply(self.index, &command.encode());
        let outcome = applied.expect("the bench's own command").encode();
        assert!(!outcome.starts_with(b"{\"refused"), "{}", String::from_utf8_lossy(&outcome));
    }
}

/// A running control plane's REST API.
#[derive(Clone, Copy)]
struct RestTarget<'a> {
    address: &'a str,
    token: &'a str,
}

impl RestTarget<'_> {
    async fn watch_by_http1(self, watchers: usize) -> anyhow::Result<Vec<impl Watch>> {
        let Self { address, token } = self;
        let request = format!(
            "GET {WATCH_PATH} HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\r\n"
        );
        let mut streams = Vec::new();
        for _ in 0..watchers {
            let mut stream = BufReader::new(TcpStream::connect(address).await?);
            stream.write_all(request.as_bytes()).await?;
            stream.wait_for("bookmark").await?;
            streams.push(stream);
        }
        Ok(streams)
    }

    async fn watch_by_http2(self, watchers: usize) -> anyhow::Result<Vec<impl Watch>> {
        let Self { address, token } = self;
        let request = axum::http::Request::get(format!("http://{address}{WATCH_PATH}"));
        let request = request.header("authorization", format!("Bearer {token}")).body(())?;
        let mut streams = Vec::new();
        for _ in 0..watchers / STREAMS_PER_CONNECTION {
            let socket = TcpStream::connect(address).await?;
            socket.set_nodelay(true)?;
            let (mut client, connection) = h2::client::handshake(socket).await?;
            tokio::spawn(connection);
            for _ in 0..STREAMS_PER_CONNECTION {
                client = client.ready().await?;
                let mut stream = client.send_request(request.clone(), true)?.0.await?.into_body();
                stream.wait_for("bookmark").await?;
                streams.push(stream);
            }
        }
        Ok(streams)
    }

    /// Measures the time from the start of a write until the last watcher has received it.
    async fn fan_out_latency(self, mut streams: Vec<impl Watch>) -> anyhow::Result<Duration> {
        let mut writer = BufReader::new(TcpStream::connect(self.address).await?);
        let mut took = Vec::new();
        for round in 1..=ROUNDS {
            let began = Instant::now();
            let number = round * OBJECTS;
            self.put(&mut writer, number).await?;
            let namespace = format!("\"n{number}\"");
            for stream in &mut streams {
                stream.wait_for(&namespace).await?;
            }
            took.push(began.elapsed());
        }
        Ok(median(took))
    }

    /// Gives one of 10,000 Workspaces a new namespace.
    async fn put(self, stream: &mut BufReader<TcpStream>, number: usize) -> anyhow::Result<()> {
        let name = format!("w{}", number % OBJECTS);
        let body = json!({
            "apiVersion": Kind::Workspace.api_version(), "kind": "Workspace",
            "metadata": { "name": name }, "spec": { "namespaces": [format!("n{number}")] },
        });
        let body = body.to_string();
        let Self { address, token } = self;
        let request = format!(
            "PUT /api/v1/workspaces/{name} HTTP/1.1\r\nhost: {address}\r\n\
             authorization: Bearer {token}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).await?;
        let mut line = String::new();
        let mut length = 0;
        stream.read_line(&mut line).await?;
        anyhow::ensure!(line.contains(" 200 ") || line.contains(" 201 "), "{line}");
        while line.trim() != "" {
            line.clear();
            stream.read_line(&mut line).await?;
            if let Some(stated) = line.to_lowercase().strip_prefix("content-length:") {
                length = stated.trim().parse()?;
            }
        }
        let mut response = vec![0; length];
        stream.read_exact(&mut response).await?;
        Ok(())
    }
}

trait Watch {
    /// Reads events until one contains `text`.
    async fn wait_for(&mut self, text: &str) -> anyhow::Result<()>;
}

impl Watch for BufReader<TcpStream> {
    async fn wait_for(&mut self, text: &str) -> anyhow::Result<()> {
        let mut line = String::new();
        while !line.contains(text) {
            line.clear();
            anyhow::ensure!(self.read_line(&mut line).await? > 0, "a watch has ended");
        }
        Ok(())
    }
}

impl Watch for h2::RecvStream {
    async fn wait_for(&mut self, text: &str) -> anyhow::Result<()> {
        let mut events = String::new();
        while !events.contains(text) {
            let data = self.data().await.context("a watch has ended")??;
            self.flow_control().release_capacity(data.len())?;
            events.push_str(str::from_utf8(&data)?);
        }
        Ok(())
    }
}

fn median(mut took: Vec<Duration>) -> Duration {
    took.sort();
    took[took.len() / 2]
}

fn memory_mib() -> anyhow::Result<usize> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib: usize =
        line.and_then(|line| line.split_whitespace().next()).context("VmRSS")?.parse()?;
    Ok(kib / 1024)
}
