//! The effect of each TrafficPolicy section on callers, in a federation of real processes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::{Value, json};

use crate::federation::demo::{ChildGuard, demo, wait_until};
use crate::support::running_demo::{RunningDemo, url};

/// A replacement endpoint that passes its health checks and fails all other requests.
const BROKEN: &str = r#"
import http.server
class Broken(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path == "/health" else 500)
        self.send_header("content-length", "0")
        self.end_headers()
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("10.89.2.32", 9080), Broken).serve_forever()
"#;

#[test]
fn traffic_policies_take_effect_for_callers() -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    running.remove_second_machine()?;
    endpoints_take_turns_or_keep_their_users(&running)?;
    what_is_beyond_a_capacity_goes_to_another_cluster(&running)?;
    each_cluster_or_tenant_has_a_limit_of_its_own(&running)?;
    a_breaker_refuses_what_matters_least_first(&running)?;
    faults_meet_the_caller_that_they_name(&running)?;
    another_service_stands_in_and_describe_says_why(&running)?;
    a_cluster_that_comes_back_ramps_up(&running)?;
    an_endpoint_that_fails_is_ejected(&running)
}

fn endpoints_take_turns_or_keep_their_users(running: &RunningDemo) -> anyhow::Result<()> {
    running
        .apply_traffic_policy("details", &json!({ "balancing": { "algorithm": "RoundRobin" } }))?;
    wait_until("they take turns", || {
        let served = serving(running, "west", "instance")?;
        Ok(served.windows(2).all(|pair| pair[0] != pair[1]))
    })?;
    let balancing = json!({ "algorithm": "ConsistentHash", "header": "user-agent" });
    running.apply_traffic_policy("details", &json!({ "balancing": balancing }))?;
    let served = BTreeSet::from_iter(serving(running, "west", "instance")?);
    ensure!(served.len() == 1, "{served:?}");
    Ok(())
}

fn what_is_beyond_a_capacity_goes_to_another_cluster(running: &RunningDemo) -> anyhow::Result<()> {
    running.apply_traffic_policy(
        "details",
        &json!({ "capacity": { "west": { "requestsPerSecond": 2 } } }),
    )?;
    let served = serving(running, "west", "cluster")?;
    ensure!(served[0] == "west" && served.contains(&"east".into()), "{served:?}");
    let printed = running.rialto(&["describe", "service", "books/details"])?;
    ensure!(printed.contains("TAKES AT MOST"), "{printed}");
    Ok(())
}

fn each_cluster_or_tenant_has_a_limit_of_its_own(running: &RunningDemo) -> anyhow::Result<()> {
    let mut limit = json!({ "requests": 1, "per": "1h", "each": "Cluster" });
    running.apply_traffic_policy("ratings", &json!({ "limits": [limit] }))?;
    let met = ["east", "east", "west"].map(|site| status(running, site, &[]));
    ensure!(met == ["200", "429", "200"], "{met:?}");

    (limit["each"], limit["header"]) = (json!("Header"), json!("tenant"));
    running.apply_traffic_policy("ratings", &json!({ "limits": [limit] }))?;
    let met =
        ["tenant: a", "tenant: a", "tenant: b"].map(|it| status(running, "east", &["-H", it]));
    ensure!(met == ["200", "429", "200"], "{met:?}");
    Ok(())
}

fn a_breaker_refuses_what_matters_least_first(running: &RunningDemo) -> anyhow::Result<()> {
    let low = json!({ "class": "Low", "headers": [{ "name": "job", "value": "batch" }] });
    let importance = json!([low, { "class": "High" }]);
    running.apply_traffic_policy(
        "ratings",
        &json!({ "breaker": { "maxRequests": 2 }, "importance": importance }),
    )?;
    // An endless upload holds one of the two concurrency slots.
    let upload = ["exec", "vms", "--", "curl", "-so/dev/null", "-T-", &url("ratings", "/about")];
    let _upload =
        ChildGuard(demo(&running.dir, &upload).stdin(std::process::Stdio::piped()).spawn()?);
    wait_until("jobs are refused", || Ok(status(running, "vms", &["-H", "job: batch"]) == "503"))?;
    ensure!(status(running, "vms", &[]) == "200");
    running.rialto(&["delete", "trafficpolicy", "books/ratings", "--wait"]).map(drop)
}

fn faults_meet_the_caller_that_they_name(running: &RunningDemo) -> anyhow::Result<()> {
    let fault = |what: &[&str]| {
        let fault = ["fault", "books/ratings", "--from", "spiffe://east.rialto/*", "--wait"];
        running.rialto(&[&fault, what].concat())?;
        ensure!(status(running, "west", &[]) == "200", "{what:?} meets others");
        Ok(())
    };
    fault(&["--delay", "500ms", "--abort", "418"])?;
    let began = Instant::now();
    ensure!(status(running, "east", &[]) == "418" && began.elapsed() >= Duration::from_millis(500));
    fault(&["--reset"])?;
    ensure!(status(running, "east", &[]).contains("reset by peer"));
    fault(&["--loss"])?;
    ensure!(status(running, "east", &["-m", "1"]).contains("timed out"));
    running.rialto(&["fault", "books/ratings", "--stop", "--wait"])?;
    ensure!(status(running, "east", &[]) == "200");
    Ok(())
}

fn another_service_stands_in_and_describe_says_why(running: &RunningDemo) -> anyhow::Result<()> {
    let group = "multicluster.x-k8s.io";
    let other = json!({ "group": group, "kind": "ServiceImport", "name": "details" });
    running.apply_traffic_policy("ratings", &json!({ "fallback": { "backendRef": other } }))?;
    running.run(&["kill", "vms.ratings-1"])?;
    wait_until("the endpoint is named with what its check got", || {
        let printed = running.rialto(&["describe", "service", "books/ratings"])?;
        Ok(printed.lines().any(|line| line.contains("10.89.3.51") && line.contains("refused")))
    })?;
    let answer = running.curl("east", &[&url("ratings", "/about")])?;
    ensure!(answer.contains(r#""details""#), "{answer}");
    Ok(())
}

fn a_cluster_that_comes_back_ramps_up(running: &RunningDemo) -> anyhow::Result<()> {
    running.apply_traffic_policy("details", &json!({ "balancing": { "failback": "15m" } }))?;
    let until_output = |subcommand: &[&str], text| {
        wait_until(text, || Ok(running.rialto(subcommand)?.contains(text)))
    };
    running.run(&["kill", "east.details-1"])?;
    until_output(&["describe", "service", "books/details"], "10.89.1.31")?;
    running.run(&["start", "east.details-1"])?;
    let explain = ["explain", "--from", "books/console@east", "--to", "books/details"];
    until_output(&explain, "east has just recovered and takes 1")?;
    let served = serving(running, "east", "cluster")?;
    ensure!(served.iter().filter(|it| *it == "west").count() > served.len() / 2, "{served:?}");
    Ok(())
}

fn an_endpoint_that_fails_is_ejected(running: &RunningDemo) -> anyhow::Result<()> {
    running.run(&["kill", "west.details-2"])?;
    let broken = ["exec", "west", "--as", "details-2", "--", "python3", "-c", BROKEN];
    let _broken = ChildGuard(demo(&running.dir, &broken).spawn()?);
    running.apply_traffic_policy("details", &json!({ "ejection": { "maxPercent": 0 } }))?;
    let calls = ["-w", "[%{http_code}]", &url("details", "/about?[1-60]")];
    let failed = || anyhow::Ok(running.curl("west", &calls)?.matches("[500]").count());
    wait_until("it gets its share", || Ok(failed()? > 10))?;
    running.apply_traffic_policy(
        "details",
        &json!({ "ejection": { "errors": 1, "duration": "5m" } }),
    )?;
    let failed = failed()?;
    ensure!(failed <= 1, "{failed} failed");
    Ok(())
}

/// The values that `details` reports about itself in one field, for many requests over one
/// connection.
fn serving(running: &RunningDemo, site: &str, field: &str) -> anyhow::Result<Vec<String>> {
    let answers = running.curl(site, &["-f", "--fail-early", &url("details", "/about?[1-60]")])?;
    let answers = serde_json::Deserializer::from_str(&answers).into_iter::<Value>();
    answers.map(|answer| Ok(answer?[field].as_str().unwrap_or_default().to_owned())).collect()
}

/// The status of a request for `ratings`, which one gateway serves, or the error.
fn status(running: &RunningDemo, site: &str, options: &[&str]) -> String {
    let call = ["-o", "/dev/null", "-w", "%{http_code}", &url("ratings", "/about")];
    running.curl(site, &[&call, options].concat()).unwrap_or_else(|error| error.to_string())
}
