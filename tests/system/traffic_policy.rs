//! What callers meet under each part of a TrafficPolicy, in a federation of real processes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::{Value, json};

use crate::demo::{Ended, demo, wait_until};
use crate::running_demo::{People, url};

/// In the place of an endpoint: it passes its checks, and fails everything else.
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
fn callers_meet_what_a_traffic_policy_says() -> anyhow::Result<()> {
    let people = People::start(&[])?;
    endpoints_take_turns_or_keep_their_users(&people)?;
    what_is_beyond_a_capacity_goes_to_another_cluster(&people)?;
    each_cluster_or_tenant_has_a_limit_of_its_own(&people)?;
    a_breaker_refuses_what_matters_least_first(&people)?;
    faults_meet_the_caller_that_they_name(&people)?;
    another_service_stands_in_and_describe_says_why(&people)?;
    a_cluster_that_comes_back_ramps_up(&people)?;
    an_endpoint_that_fails_is_ejected(&people)
}

fn endpoints_take_turns_or_keep_their_users(people: &People) -> anyhow::Result<()> {
    people.treat("details", &json!({ "balancing": { "algorithm": "RoundRobin" } }))?;
    wait_until("they take turns", || {
        let served = serving(people, "west", "instance")?;
        Ok(served.windows(2).all(|pair| pair[0] != pair[1]))
    })?;
    let balancing = json!({ "algorithm": "ConsistentHash", "header": "user-agent" });
    people.treat("details", &json!({ "balancing": balancing }))?;
    let served = BTreeSet::from_iter(serving(people, "west", "instance")?);
    ensure!(served.len() == 1, "{served:?}");
    Ok(())
}

fn what_is_beyond_a_capacity_goes_to_another_cluster(people: &People) -> anyhow::Result<()> {
    people.treat("details", &json!({ "capacity": { "west": { "requestsPerSecond": 2 } } }))?;
    let served = serving(people, "west", "cluster")?;
    ensure!(served[0] == "west" && served.contains(&"east".into()), "{served:?}");
    let told = people.told(&["describe", "service", "books/details"])?;
    ensure!(told.contains("TAKES AT MOST"), "{told}");
    Ok(())
}

fn each_cluster_or_tenant_has_a_limit_of_its_own(people: &People) -> anyhow::Result<()> {
    let mut limit = json!({ "requests": 1, "per": "1h", "each": "Cluster" });
    people.treat("ratings", &json!({ "limits": [limit] }))?;
    let met = ["east", "east", "west"].map(|site| status(people, site, &[]));
    ensure!(met == ["200", "429", "200"], "{met:?}");

    (limit["each"], limit["header"]) = (json!("Header"), json!("tenant"));
    people.treat("ratings", &json!({ "limits": [limit] }))?;
    let met = ["tenant: a", "tenant: a", "tenant: b"].map(|it| status(people, "east", &["-H", it]));
    ensure!(met == ["200", "429", "200"], "{met:?}");
    Ok(())
}

fn a_breaker_refuses_what_matters_least_first(people: &People) -> anyhow::Result<()> {
    let low = json!({ "class": "Low", "headers": [{ "name": "job", "value": "batch" }] });
    let importance = json!([low, { "class": "High" }]);
    people
        .treat("ratings", &json!({ "breaker": { "maxRequests": 2 }, "importance": importance }))?;
    // An upload that does not end keeps one of the two places.
    let upload = ["exec", "vms", "--", "curl", "-so/dev/null", "-T-", &url("ratings", "/about")];
    let _upload = Ended(demo(&people.folder, &upload).stdin(std::process::Stdio::piped()).spawn()?);
    wait_until("jobs are refused", || Ok(status(people, "vms", &["-H", "job: batch"]) == "503"))?;
    ensure!(status(people, "vms", &[]) == "200");
    people.told(&["delete", "trafficpolicy", "books/ratings", "--wait"]).map(drop)
}

fn faults_meet_the_caller_that_they_name(people: &People) -> anyhow::Result<()> {
    let fault = |what: &[&str]| {
        let fault = ["fault", "books/ratings", "--from", "spiffe://east.rialto/*", "--wait"];
        people.told(&[&fault, what].concat())?;
        ensure!(status(people, "west", &[]) == "200", "{what:?} meets others");
        Ok(())
    };
    fault(&["--delay", "500ms", "--abort", "418"])?;
    let began = Instant::now();
    ensure!(status(people, "east", &[]) == "418" && began.elapsed() >= Duration::from_millis(500));
    fault(&["--reset"])?;
    ensure!(status(people, "east", &[]).contains("reset by peer"));
    fault(&["--loss"])?;
    ensure!(status(people, "east", &["-m", "1"]).contains("timed out"));
    people.told(&["fault", "books/ratings", "--stop", "--wait"])?;
    ensure!(status(people, "east", &[]) == "200");
    Ok(())
}

fn another_service_stands_in_and_describe_says_why(people: &People) -> anyhow::Result<()> {
    let group = "multicluster.x-k8s.io";
    let other = json!({ "group": group, "kind": "ServiceImport", "name": "details" });
    people.treat("ratings", &json!({ "fallback": { "backendRef": other } }))?;
    people.run(&["kill", "vms.ratings-1"])?;
    wait_until("the endpoint is named with what its check got", || {
        let told = people.told(&["describe", "service", "books/ratings"])?;
        Ok(told.lines().any(|line| line.contains("10.89.3.51") && line.contains("refused")))
    })?;
    let answer = people.curl("east", &[&url("ratings", "/about")])?;
    ensure!(answer.contains(r#""details""#), "{answer}");
    Ok(())
}

fn a_cluster_that_comes_back_ramps_up(people: &People) -> anyhow::Result<()> {
    people.treat("details", &json!({ "balancing": { "failback": "15m" } }))?;
    let until_told =
        |verb: &[&str], text| wait_until(text, || Ok(people.told(verb)?.contains(text)));
    people.run(&["kill", "east.details-1"])?;
    until_told(&["describe", "service", "books/details"], "10.89.1.31")?;
    people.run(&["start", "east.details-1"])?;
    let explain = ["explain", "--from", "books/console@east", "--to", "books/details"];
    until_told(&explain, "east has just recovered and takes 1")?;
    let served = serving(people, "east", "cluster")?;
    ensure!(served.iter().filter(|it| *it == "west").count() > served.len() / 2, "{served:?}");
    Ok(())
}

fn an_endpoint_that_fails_is_ejected(people: &People) -> anyhow::Result<()> {
    people.run(&["kill", "west.details-2"])?;
    let broken = ["exec", "west", "--as", "details-2", "--", "python3", "-c", BROKEN];
    let _broken = Ended(demo(&people.folder, &broken).spawn()?);
    people.treat("details", &json!({ "ejection": { "maxPercent": 0 } }))?;
    let calls = ["-w", "[%{http_code}]", &url("details", "/about?[1-60]")];
    let failed = || anyhow::Ok(people.curl("west", &calls)?.matches("[500]").count());
    wait_until("it gets its share", || Ok(failed()? > 10))?;
    people.treat("details", &json!({ "ejection": { "errors": 1, "duration": "5m" } }))?;
    let failed = failed()?;
    ensure!(failed <= 1, "{failed} failed");
    Ok(())
}

/// What `details` says of itself in a field, for many requests over one connection.
fn serving(people: &People, site: &str, field: &str) -> anyhow::Result<Vec<String>> {
    let answers = people.curl(site, &["-f", "--fail-early", &url("details", "/about?[1-60]")])?;
    let answers = serde_json::Deserializer::from_str(&answers).into_iter::<Value>();
    answers.map(|answer| Ok(answer?[field].as_str().unwrap_or_default().to_owned())).collect()
}

/// Of a request for `ratings`, which one gateway serves; or why there is none.
fn status(people: &People, site: &str, options: &[&str]) -> String {
    let call = ["-o", "/dev/null", "-w", "%{http_code}", &url("ratings", "/about")];
    people.curl(site, &[&call, options].concat()).unwrap_or_else(|error| error.to_string())
}
