//! Five gateways in three clusters keep one limit together, with a control plane and without; and a
//! service that gets more than it bears goes on answering, or is spared as soon as it is busy.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::demo::{Ended, PROGRAM, alone, demo, demo_output, need_namespaces, wait_until};

const SERVER: &str = "http://127.88.0.11:7601";
/// A second, in the whole federation.
const LIMIT: u32 = 100;
/// How many may come at once after a pause.
const BURST: u32 = 20;
/// Of `ratings`, in whose place it answers four requests at a time, each in 40 ms. Its check is told
/// how busy these four places were since the last one.
const BUSY: &str = r#"
import http.server, threading, time
class Busy(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    room, lock, worked, since = threading.Semaphore(4), threading.Lock(), 0, time.monotonic()
    def do_GET(self):
        self.send_response(200)
        if self.path == "/health":
            with Busy.lock:
                now = time.monotonic()
                load = Busy.worked / (now - Busy.since) / 4
                Busy.worked, Busy.since = 0, now
            self.send_header("endpoint-load-metrics", f"TEXT cpu_utilization={load:.2f}")
        else:
            with self.room:
                began = time.monotonic()
                time.sleep(0.04)
                with Busy.lock: Busy.worked += time.monotonic() - began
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
fn clusters_keep_one_limit_together_and_a_busy_service_goes_on_answering() -> anyhow::Result<()> {
    need_namespaces()?;
    let _alone = alone();
    let parent = tempfile::tempdir()?;
    let folder = parent.path().join("demo");
    let _demo = Ended(demo(&folder, &[]).args(["--rest", "127.0.0.1:0"]).spawn()?);
    wait_until("the demo is ready", || Ok(demo_output(&folder, &["ps"])?.status.success()))?;
    let people = People { folder, file: parent.path().join("policy.yaml") };

    people.obey("kill", "vms.ratings-1")?;
    let place = ["exec", "vms", "--as", "ratings-1", "--", "python3", "-c", BUSY];
    let _busy = Ended(demo(&people.folder, &place).spawn()?);
    people.apply("ratings", &json!({ "adaptive": {} }))?;
    let load = [("east", "250"), ("west", "250")];
    people.served("ratings", &load, 5)?;
    let served = people.served("ratings", &load, 10)?;
    ensure!(served >= 600, "{served} in 10 s, of a service that bears 1,000");

    let limit = json!({ "requests": 30, "each": "Endpoint", "above": { "cpuPercent": 80 } });
    people.apply("ratings", &json!({ "limits": [limit] }))?;
    people.served("ratings", &load, 5)?;
    let served = people.served("ratings", &load, 10)?;
    ensure!((200..=360).contains(&served), "{served} in 10 s, of a busy service that gets 30");

    // Four places and a line serve a gust that four places alone would refuse.
    let breaker = json!({ "maxRequests": 4, "maxPending": 100, "pendingTimeout": "1m" });
    people.apply("ratings", &json!({ "breaker": breaker }))?;
    let ratings = "http://ratings.books.svc.clusterset.local:9080/[1-40]";
    people.curl(&["--parallel", "--parallel-immediate", ratings])?;

    people.apply("details", &json!({ "limits": [{ "bytes": 200_000, "burst": 1_000 }] }))?;
    let began = Instant::now();
    people.curl(&["http://details.books.svc.clusterset.local:9080/bytes/200000"])?;
    ensure!(began.elapsed() >= Duration::from_millis(990), "bytes pass faster than their limit");

    // One version lives in east and west, the other in west and vms.
    people.tell(&["shift", "books/reviews", "reviews-v1=50", "reviews-v3=50", "--wait"])?;
    let limit = json!({
        "requests": LIMIT, "burst": BURST, "scope": "Federation", "paths": ["/about"],
    });
    people.apply("reviews", &json!({ "limits": [limit] }))?;
    let load = [("east", "120"), ("west", "80"), ("vms", "60")];
    let allowed = LIMIT * 10 * 105 / 100 + BURST;
    people.served("reviews", &load, 4)?;
    let served = people.served("reviews", &load, 10)?;
    ensure!((LIMIT * 6..=allowed).contains(&served), "{served} in 10 s");

    for member in ["bridge-1", "bridge-2", "bridge-3"] {
        people.obey("kill", member)?;
    }
    // Within ten seconds each gateway comes to an equal part.
    let served = people.served("reviews", &load, 10)?;
    ensure!(served <= allowed, "{served} in the first 10 s without a control plane");
    let served = people.served("reviews", &load, 10)?;
    ensure!((LIMIT * 5..=allowed).contains(&served), "{served} in 10 s without a control plane");
    Ok(())
}

struct People {
    folder: PathBuf,
    file: PathBuf,
}

impl People {
    fn tell(&self, verb: &[&str]) -> anyhow::Result<()> {
        let token = self.folder.join("admin.token").display().to_string();
        let connection = ["--server", SERVER, "--token-file", &token];
        self.run(&[&["exec", "control", "--", PROGRAM], verb, &connection].concat())
    }

    /// Every answer is a good one.
    fn curl(&self, arguments: &[&str]) -> anyhow::Result<()> {
        self.run(&[&["exec", "east", "--", "curl", "-sSf", "--fail-early"], arguments].concat())
    }

    fn obey(&self, verb: &str, name: &str) -> anyhow::Result<()> {
        self.run(&[verb, name])
    }

    fn run(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let output = demo_output(&self.folder, arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(())
    }

    /// A TrafficPolicy for a service of the demo.
    fn apply(&self, service: &str, spec: &Value) -> anyhow::Result<()> {
        let group = "multicluster.x-k8s.io";
        let target = json!({ "group": group, "kind": "ServiceImport", "name": service });
        let mut spec = spec.clone();
        spec["targetRefs"] = json!([target]);
        let policy = json!({
            "apiVersion": "rialto.dev/v1alpha1",
            "kind": "TrafficPolicy",
            "metadata": { "namespace": "books", "name": format!("{service}-load") },
            "spec": spec,
        });
        fs::write(&self.file, serde_saphyr::to_string(&policy)?)?;
        self.tell(&["apply", "-f", &self.file.display().to_string(), "--wait"])
    }

    /// Good answers to callers in these clusters, who ask so often a second.
    fn served(&self, service: &str, load: &[(&str, &str)], seconds: u32) -> anyhow::Result<u32> {
        let begin = |(site, rate): &(&str, &str)| begin(&self.folder, site, service, rate, seconds);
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
}

fn begin(
    folder: &Path,
    site: &str,
    service: &str,
    rate: &str,
    seconds: u32,
) -> anyhow::Result<std::process::Child> {
    let (url, time) =
        (format!("http://{service}.books.svc.clusterset.local:9080/about"), format!("{seconds}s"));
    let load = ["exec", site, "--", PROGRAM, "demo", "load", &url, "--for", &time];
    let mut load = demo(folder, &load);
    load.args(["--rate", rate, "--parallel", "32"]).stdout(Stdio::piped());
    load.spawn().context("the program starts")
}
