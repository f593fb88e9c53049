//! The traffic statistics of a real federation, as `rialto top` shows them.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::federation::demo::{PROGRAM, demo_output, wait_until};
use crate::support::running_demo::RunningDemo;

/// Runs in west only.
const REVIEWS: &str = "http://reviews-v2.books.svc.clusterset.local:9080";

#[test]
fn requests_errors_and_missing_data_are_reported_accurately() -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    let dir = &running.dir;
    let probe = TrafficProbe { dir: dir.clone(), host: "127.88.0.11" };

    // Success: each request is counted once, with the latency of 10 ms in each direction.
    probe.curl(&format!("{REVIEWS}/about?[1-20]"))?;
    let rates = probe.until("20 requests", |rates| rates["requests"] == 20)?;
    ensure!(rates["errors"] == 0 && rates["errorShare"] == 0.0, "{rates}");
    ensure!(rates["p50Ms"].as_f64() >= Some(15.0), "{rates}");

    // Failure: reviews responds with 502 because ratings is down.
    probe.control_process("kill", "vms.ratings-1")?;
    probe.curl(&format!("{REVIEWS}/?[1-5]"))?;
    let rates = probe.until("5 errors", |rates| rates["requests"] == 25)?;
    ensure!(rates["errors"] == 5 && rates["errorShare"] == 0.2, "{rates}");

    // A control plane node that is down is reported, and no rate drops to zero.
    probe.control_process("kill", "bridge-2")?;
    let mut printed = Value::Null;
    wait_until("the gap of bridge-2", || {
        printed = probe.top()?;
        Ok(gaps(&printed, "member").any(|member| member == "bridge-2"))
    })?;
    probe.until("all requests still", |rates| rates["requests"] == 25)?;

    // Restarted nodes get the reports back, whichever of them had received them.
    probe.control_process("start", "bridge-2")?;
    for (restored, next) in [("127.88.0.12", "bridge-3"), ("127.88.0.13", "bridge-1")] {
        let restored = TrafficProbe { dir: dir.clone(), host: restored };
        restored.until("all requests after a restart", |rates| rates["requests"] == 25)?;
        probe.control_process("kill", next)?;
        probe.control_process("start", next)?;
    }
    probe.until("all requests after all restarts", |rates| rates["requests"] == 25)?;

    // The traffic of gateways that are down does not drop to zero either.
    for gateway in ["gateway-1", "gateway-2"] {
        probe.control_process("kill", &format!("east.{gateway}"))?;
    }
    wait_until("the silence of east's gateways", || {
        printed = probe.top()?;
        let are_named = ["gateway-1", "gateway-2"]
            .iter()
            .all(|gateway| gaps(&printed, "gateway").any(|name| name == *gateway));
        Ok(are_named && flow(&printed).is_some_and(|flow| flow.get("rates").is_none()))
    })
    .with_context(|| printed.to_string())?;
    ensure!(printed.get("total").is_none(), "only east carried it: {printed}");
    let newest = printed["series"]["requestsPerSecond"].as_array().and_then(|steps| steps.last());
    ensure!(newest == Some(&Value::Null), "a step that nobody reported: {newest:?}");
    Ok(())
}

fn gaps<'a>(printed: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a str> {
    let gaps = printed["gaps"].as_array().map(Vec::as_slice).unwrap_or_default();
    gaps.iter().filter_map(move |gap| gap[kind].as_str())
}

/// What east calls in west.
fn flow(printed: &Value) -> Option<&Value> {
    let is_it = |flow: &&Value| {
        flow["from"] == "east" && flow["service"] == "books/reviews-v2" && flow["to"] == "west"
    };
    printed["flows"].as_array()?.iter().find(is_it)
}

struct TrafficProbe {
    dir: PathBuf,
    /// The control plane node to ask.
    host: &'static str,
}

impl TrafficProbe {
    fn curl(&self, url: &str) -> anyhow::Result<()> {
        let call = ["exec", "east", "--", "curl", "-sS", "-m", "30", url];
        let output = demo_output(&self.dir, &call)?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    fn control_process(&self, subcommand: &str, name: &str) -> anyhow::Result<()> {
        let output = demo_output(&self.dir, &[subcommand, name])?;
        ensure!(output.status.success(), "{subcommand} {name}: {output:?}");
        Ok(())
    }

    fn top(&self) -> anyhow::Result<Value> {
        let token = token_file(&self.dir).display().to_string();
        let of = ["--service", "books/reviews-v2", "--from", "east", "--over", "5m"];
        let server = format!("http://{}:7601", self.host);
        let connection = ["--server", &server, "--token-file", &token, "-o", "json"];
        let subcommand =
            [&["exec", "control", "--", PROGRAM, "top"], &of[..], &connection[..]].concat();
        let output = demo_output(&self.dir, &subcommand)?;
        ensure!(output.status.success(), "{output:?}");
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Waits until the rates of east's calls meet the condition, and returns them.
    fn until(&self, what: &str, is_so: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
        let mut printed = Value::Null;
        let mut rates = Value::Null;
        let waited = wait_until(what, || {
            // A node that has just started may have no leader yet.
            printed = self.top().unwrap_or_else(|error| error.to_string().into());
            rates = flow(&printed).map(|flow| flow["rates"].clone()).unwrap_or_default();
            Ok(is_so(&rates))
        });
        waited.with_context(|| printed.to_string())?;
        Ok(rates)
    }
}

fn token_file(dir: &Path) -> PathBuf {
    dir.join("admin.token")
}
