//! Five gateways in three clusters enforce one rate limit, with and without a control plane. An
//! overloaded service keeps responding under adaptive concurrency and load-based limits.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::federation::demo::{ChildGuard, PROGRAM, demo};
use crate::support::running_demo::RunningDemo;

/// Requests per second, across the federation.
const LIMIT: u32 = 100;
const BURST: u32 = 20;
/// A replacement for `ratings` that serves four requests at a time, each in 40 ms. It reports the
/// last second's utilization to health checks, of which several can arrive within milliseconds.
const BUSY: &str = r#"
import http.server, threading, time
class Busy(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    room, worked = threading.Semaphore(4), []
    def do_GET(self):
        self.send_response(200)
        if self.path == "/health":
            since = time.monotonic() - 1
            load = sum(took for ended, took in self.worked[-200:] if ended > since) / 4
            self.send_header("endpoint-load-metrics", f"TEXT cpu_utilization={load:.2f}")
        else:
            with self.room:
                began = time.monotonic()
                time.sleep(0.04)
                ended = time.monotonic()
                self.worked.append((ended, ended - began))
        self.send_header("content-length", "2")
        self.end_headers()
        self.wfile.write(b"{}")
    def log_message(self, *_): pass
class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024
    daemon_threads = True
Server(("10.89.3.51", 9080), Busy).serve_forever()
"#;

#[test]
fn clusters_share_one_rate_limit_and_an_overloaded_service_keeps_responding() -> anyhow::Result<()>
{
    run_limits(|_| 1)
}

#[test]
#[ignore = "needs idle cores: run `make test-throughput`"]
fn throughput_comes_close_to_each_limit() -> anyhow::Result<()> {
    run_limits(|on_idle_cores| on_idle_cores)
}

/// A slow machine serves fewer requests, so `at_least` decides how many must be served, from the
/// number that idle cores reach. It never exceeds a limit, so maximums are always checked.
fn run_limits(at_least: fn(u32) -> u32) -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    running.run(&["kill", "vms.ratings-1"])?;
    let place = ["exec", "vms", "--as", "ratings-1", "--", "python3", "-c", BUSY];
    let _busy = ChildGuard(demo(&running.dir, &place).spawn()?);
    running.apply_traffic_policy("ratings", &json!({ "adaptive": {} }))?;
    let load = [("east", "250"), ("west", "250")];
    good(&running, "ratings", &load, 5)?;
    let served = good(&running, "ratings", &load, 10)?;
    ensure!(served >= at_least(600), "{served} in 10 s, of a service that bears 1,000");

    let limit = json!({ "requests": 30, "each": "Endpoint", "above": { "cpuPercent": 80 } });
    running.apply_traffic_policy("ratings", &json!({ "limits": [limit] }))?;
    good(&running, "ratings", &load, 5)?;
    let served = good(&running, "ratings", &load, 10)?;
    ensure!(
        (at_least(200)..=360).contains(&served),
        "{served} in 10 s, of a busy service that gets 30"
    );

    // A queue lets a burst through that the concurrency limit alone would reject.
    let breaker = json!({ "maxRequests": 4, "maxPending": 100, "pendingTimeout": "1m" });
    running.apply_traffic_policy("ratings", &json!({ "breaker": breaker }))?;
    let ratings = "http://ratings.books.svc.clusterset.local:9080/[1-40]";
    running
        .curl("east", &["--fail", "--fail-early", "--parallel", "--parallel-immediate", ratings])?;

    running.apply_traffic_policy(
        "details",
        &json!({ "limits": [{ "bytes": 200_000, "burst": 1_000 }] }),
    )?;
    // Only a minimum time is checked, which a slow machine cannot fail.
    let began = Instant::now();
    running.curl(
        "east",
        &["--fail", "--fail-early", "http://details.books.svc.clusterset.local:9080/bytes/200000"],
    )?;
    ensure!(began.elapsed() >= Duration::from_millis(990), "bytes pass faster than their limit");

    // One version lives in east and west, the other in west and vms.
    running.rialto(&["shift", "books/reviews", "reviews-v1=50", "reviews-v3=50", "--wait"])?;
    let limit = json!({
        "requests": LIMIT, "burst": BURST, "scope": "Federation", "paths": ["/about"],
    });
    running.apply_traffic_policy("reviews", &json!({ "limits": [limit] }))?;
    let load = [("east", "120"), ("west", "80"), ("vms", "60")];
    let allowed = LIMIT * 10 * 105 / 100 + BURST;
    good(&running, "reviews", &load, 4)?;
    let served = good(&running, "reviews", &load, 10)?;
    ensure!((at_least(LIMIT * 6)..=allowed).contains(&served), "{served} in 10 s");

    for member in ["bridge-1", "bridge-2", "bridge-3"] {
        running.run(&["kill", member])?;
    }
    // Within ten seconds each gateway falls back to an equal share.
    let served = good(&running, "reviews", &load, 10)?;
    ensure!(served <= allowed, "{served} in the first 10 s without a control plane");
    let served = good(&running, "reviews", &load, 10)?;
    ensure!(
        (at_least(LIMIT * 5)..=allowed).contains(&served),
        "{served} in 10 s without a control plane"
    );
    Ok(())
}

/// Counts the successful responses to clients in these clusters, each with its request rate.
fn good(
    running: &RunningDemo,
    service: &str,
    load: &[(&str, &str)],
    seconds: u32,
) -> anyhow::Result<u32> {
    let begin = |(site, rate): &(&str, &str)| begin(&running.dir, site, service, rate, seconds);
    let loads = load.iter().map(begin).collect::<anyhow::Result<Vec<_>>>()?;
    let mut served = 0;
    for load in loads {
        let output = load.wait_with_output()?;
        let report: Value = serde_json::from_slice(&output.stdout)
            .with_context(|| format!("no report: {output:?}"))?;
        served += u32::try_from(report["good"].as_u64().context("a count")?)?;
    }
    Ok(served)
}

fn begin(
    dir: &Path,
    site: &str,
    service: &str,
    rate: &str,
    seconds: u32,
) -> anyhow::Result<std::process::Child> {
    let url = format!("http://{service}.books.svc.clusterset.local:9080/about");
    let time = format!("{seconds}s");
    let load = ["exec", site, "--", PROGRAM, "demo", "load", &url, "--for", &time];
    let mut load = demo(dir, &load);
    load.args(["--rate", rate, "--parallel", "32"]).stdout(Stdio::piped());
    load.spawn().context("the program starts")
}
