//! One client's gRPC calls are balanced over the nearest endpoints, and none fails during a
//! rolling update.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::federation::demo::{ChildGuard, PROGRAM, demo, demo_output, register, wait_until};
use crate::support::running_demo::RunningDemo;

const URL: &str = "http://six.books.svc.clusterset.local:9080";
/// Workloads that speak gRPC, and their addresses.
const EAST: [(&str, &str); 3] = [
    ("east.details-1", "10.89.1.31"),
    ("east.reviews-v1-1", "10.89.1.41"),
    ("east.productpage-1", "10.89.1.21"),
];
const WEST: [(&str, &str); 3] = [
    ("west.details-1", "10.89.2.31"),
    ("west.details-2", "10.89.2.32"),
    ("west.reviews-v1-1", "10.89.2.41"),
];

#[test]
fn calls_are_balanced_over_the_nearest_endpoints_through_a_rolling_update() -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    let client = Client { dir: running.dir.clone() };

    // Register the remote endpoints first: they get the calls until the nearer ones are known.
    register(&client.dir, "east", vec![service(&EAST)])?;
    client.until_all_reach("east", 3)?;
    register(&client.dir, "west", vec![service(&WEST)])?;
    client.until_all_reach("west", 3)?;
    client.calls_are_even()?;

    let mut load = client.load(&["--rate", "50", "--for", "1m"]);
    let load = ChildGuard(load.stdout(Stdio::piped()).spawn()?);
    for (workload, _) in WEST {
        client.control_process("stop", workload)?;
        client.until_passed_over(workload)?;
        client.control_process("start", workload)?;
        client.until_all_reach("west", 3)?;
    }
    let report: Value = serde_json::from_str(&load.stop()?)?;
    ensure!(report["good"].as_u64() > Some(20) && report["failed"] == json!({}), "{report}");

    for (workload, _) in WEST {
        client.control_process("stop", workload)?;
    }
    client.until_all_reach("east", 3)?;
    client.calls_are_even()
}

fn service(endpoints: &[(&str, &str)]) -> Value {
    let endpoints = endpoints.iter().map(|(_, address)| json!({ "address": address }));
    json!({
        "namespace": "books",
        "name": "six",
        "export": true,
        "ports": [{ "name": "grpc", "port": 9080, "protocol": "grpc" }],
        "endpoints": endpoints.collect::<Vec<_>>(),
    })
}

/// The client runs in west.
struct Client {
    dir: PathBuf,
}

impl Client {
    fn load(&self, arguments: &[&str]) -> Command {
        let load = ["exec", "west", "--", PROGRAM, "demo", "load", "--grpc", URL];
        demo(&self.dir, &[&load[..], arguments].concat())
    }

    fn calls(&self, count: &str) -> anyhow::Result<Value> {
        let output = self.load(&["--count", count]).output()?;
        serde_json::from_slice(&output.stdout).with_context(|| format!("no report: {output:?}"))
    }

    fn until_all_reach(&self, cluster: &str, instances: usize) -> anyhow::Result<()> {
        let mut seen = Value::Null;
        let reached = wait_until(&format!("{instances} in {cluster} serve"), || {
            seen = self.calls("60")?;
            let serving = seen["instances"].as_object().map(serde_json::Map::len);
            Ok(serving == Some(instances) && seen["clusters"] == json!({ cluster: 60 }))
        });
        reached.with_context(|| seen.to_string())
    }

    /// With a third of its endpoints gone, west sends a few calls to east.
    fn until_passed_over(&self, stopped: &str) -> anyhow::Result<()> {
        let mut seen = Value::Null;
        let passed_over = wait_until(&format!("all in west but {stopped} serve"), || {
            seen = self.calls("60")?;
            let serves = |workload: &str| seen["instances"][workload].is_u64();
            Ok(WEST.iter().all(|(workload, _)| serves(workload) == (*workload != stopped)))
        });
        passed_over.with_context(|| seen.to_string())
    }

    /// Each of three endpoints gets its share, with a tolerance for randomness.
    fn calls_are_even(&self) -> anyhow::Result<()> {
        let mut report = Value::Null;
        // At the end of a failback so few calls are diverted that a small sample can miss them.
        let settled = wait_until("one cluster serves all calls", || {
            report = self.calls("300")?;
            let clusters = report["clusters"].as_object().map(serde_json::Map::len);
            Ok(clusters == Some(1) || report["failed"] != json!({}))
        });
        settled.with_context(|| report.to_string())?;
        let shares = report["instances"].as_object().context("endpoints")?.values();
        let shares: Vec<_> = shares.filter_map(Value::as_u64).collect();
        let even = shares.len() == 3 && shares.iter().all(|share| (60..=140).contains(share));
        ensure!(even && report["failed"] == json!({}), "{report}");
        Ok(())
    }

    fn control_process(&self, subcommand: &str, name: &str) -> anyhow::Result<()> {
        let output = demo_output(&self.dir, &[subcommand, name])?;
        ensure!(output.status.success(), "{subcommand} {name}: {output:?}");
        Ok(())
    }
}
