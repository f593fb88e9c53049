//! Benchmarks the cost of one change for a node and its subscribers, with few objects and with
//! thousands.
//!
//! `cargo bench -p rialto-bridge --bench control` prints a table of medians. Two modes run against
//! a live control plane instead (see `bench/control.sh`). `writes ADDRESS TOKEN OBJECTS
//! CLIENTS SECONDS` prints acknowledged writes per second. `watchers ADDRESS TOKEN COUNT` prints
//! the microseconds until the last watcher sees a change.

#![allow(clippy::print_stdout, reason = "its result")]

use std::time::{Duration, Instant};

use anyhow::Context as _;
use rialto_bridge::publish::{DeltaCursor, Publisher};
use rialto_bridge::raft::StateMachine as _;
use rialto_bridge::store::{Store, StoreWriter};
use rialto_core::state::command::{Action, Bootstrap, Command, Precondition, Put};
use rialto_core::state::trust::SealedCa;
use rialto_types::format::Format;
use rialto_types::id::Timestamp;
use rialto_types::object::{Document, Kind};
use rialto_types::report::ReportChange;
use rialto_wire::subscribe::Assembler;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

const CLUSTERS: usize = 4;
/// The maximum number of objects of one kind.
const OBJECTS: usize = 10_000;
const ROUNDS: usize = 21;
/// Commands applied between two reads of the state by a publisher.
const BATCH: usize = 16;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [mode, address, token, objects, clients, seconds] = &arguments[..]
        && mode == "writes"
    {
        let objects = objects.parse()?;
        let clients = clients.parse()?;
        let target = RestTarget { address, token };
        // Create every object before the measurement starts.
        target.write(0..objects, clients, Duration::MAX).await?;
        let duration = Duration::from_secs(seconds.parse()?);
        let written = target.write(objects..usize::MAX, clients, duration).await?;
        println!("{}", written as u64 / duration.as_secs());
        return Ok(());
    }
    if let [mode, address, token, count] = &arguments[..]
        && mode == "watchers"
    {
        println!(
            "{}",
            RestTarget { address, token }.fan_out_latency(count.parse()?).await?.as_micros()
        );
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
        let outcome = applied.expect("the bench's own command");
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
    /// Each client has one connection, and waits for the response before it writes again.
    async fn write(
        self,
        numbers: std::ops::Range<usize>,
        clients: usize,
        duration: Duration,
    ) -> anyhow::Result<usize> {
        let began = Instant::now();
        let numbers = std::sync::Mutex::new(numbers);
        let next = || numbers.lock().ok().and_then(|mut numbers| numbers.next());
        let client = async || {
            let mut stream = BufReader::new(TcpStream::connect(self.address).await?);
            let mut written = 0;
            while began.elapsed() < duration
                && let Some(number) = next()
            {
                self.put(&mut stream, number).await?;
                written += 1;
            }
            anyhow::Ok(written)
        };
        let written = futures::future::try_join_all((0..clients).map(|_| client())).await?;
        Ok(written.into_iter().sum())
    }

    /// Measures the time from the start of a write until the last watcher has received it.
    async fn fan_out_latency(self, watchers: usize) -> anyhow::Result<Duration> {
        let mut writer = BufReader::new(TcpStream::connect(self.address).await?);
        self.put(&mut writer, 0).await?;
        let mut streams = Vec::new();
        for _ in 0..watchers {
            let mut stream = BufReader::new(TcpStream::connect(self.address).await?);
            let request = format!(
                "GET /api/v1/workspaces?watch=true HTTP/1.1\r\nhost: {}\r\n\
                 authorization: Bearer {}\r\n\r\n",
                self.address, self.token
            );
            stream.write_all(request.as_bytes()).await?;
            read_until(&mut stream, "\"n0\"").await?;
            streams.push(stream);
        }
        let mut took = Vec::new();
        for round in 1..=ROUNDS {
            let began = Instant::now();
            let number = round * OBJECTS;
            self.put(&mut writer, number).await?;
            for stream in &mut streams {
                read_until(stream, &format!("\"n{number}\"")).await?;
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

async fn read_until(stream: &mut BufReader<TcpStream>, text: &str) -> anyhow::Result<()> {
    let mut line = String::new();
    while !line.contains(text) {
        line.clear();
        anyhow::ensure!(stream.read_line(&mut line).await? > 0, "a watch has ended");
    }
    Ok(())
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
