//! Rollouts advance or roll back automatically, and their history gives the reason.

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::federation::demo::wait_until;
use crate::support::running_demo::{RunningDemo, url};

/// The REST addresses of the control plane nodes, in their own network.
const MEMBERS: [(&str, &str); 3] = [
    ("bridge-1", "http://127.88.0.11:7601"),
    ("bridge-2", "http://127.88.0.12:7601"),
    ("bridge-3", "http://127.88.0.13:7601"),
];
const SERVICE: &str = "books/reviews";

#[test]
fn a_failing_canary_rolls_back_even_if_the_leader_dies() -> anyhow::Result<()> {
    let mut running = RunningDemo::start(&[])?;
    let steps = ["--steps", "50,100", "--every", "1h", "--requests", "20"];
    let guards = ["--guard", "errors<10%", "--guard", "p99<30s", "--reason", "the new reviews"];
    let begin = [&["shift", SERVICE, "reviews-v3"], &steps[..], &guards[..], &["--wait"]].concat();
    let begun = running.rialto(&begin)?;
    ensure!(begun.contains("rialto rollout stop books/reviews"), "{begun}");

    // The canary is healthy as long as it can reach ratings.
    running.curl("east", &[&url("reviews", "/?[1-60]")])?;
    until(&running, "it is found well", |rollout| {
        let why = rollout["why"].as_str().unwrap_or_default();
        rollout["phase"] == "running" && why.starts_with("this step lasts another")
    })?;

    let members: Value = serde_json::from_str(&running.rialto(&["members", "-o", "json"])?)?;
    let leads = |member: &&Value| member["role"] == "leader";
    let leader = members.as_array().and_then(|all| all.iter().find(leads)).context("a leader")?;
    let leader = leader["id"].as_str().context("its name")?;
    let (_, server) = MEMBERS.into_iter().find(|(name, _)| *name != leader).context("another")?;
    running.server = server;
    running.run(&["kill", leader])?;

    running.run(&["kill", "vms.ratings-1"])?;
    running.curl("east", &[&url("reviews", "/?[1-60]")])?;
    let rollout = until(&running, "it went back", |rollout| rollout["phase"] == "wentBack")?;
    let why = rollout["why"].as_str().context("a reason")?;
    ensure!(why.ends_with("requests failed, against `errors<10%`"), "{why}");

    let history = running.rialto(&["history", "--limit", "2"])?;
    ensure!(history.contains(&format!("went back: {why}")), "{history}");
    let described = running.rialto(&["describe", "service", SERVICE])?;
    ensure!(described.contains("WentBack") && described.contains(why), "{described}");
    let route = running.rialto(&["get", "httproute", SERVICE, "-o", "json"])?;
    ensure!(route.contains("reviews-v1") && !route.contains("reviews-v3"), "{route}");
    Ok(())
}

#[test]
fn testers_see_a_canary_first_a_slow_one_rolls_back_a_good_one_is_promoted() -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    let version = |header: &str| -> anyhow::Result<Value> {
        let answer = running.curl("east", &["-H", header, &url("reviews", "/about")])?;
        Ok(serde_json::from_str::<Value>(&answer)?["version"].take())
    };
    running.rialto(&["shift", SERVICE, "reviews-v2=1", "--header", "x-canary: yes", "--wait"])?;
    ensure!(version("x-canary: yes")? == "v2" && version("x-canary: no")? == "v1");
    running.rialto(&["unshift", SERVICE, "--header", "--wait"])?;

    let roll_out = |steps, guard| {
        let plan = ["--steps", steps, "--every", "10s", "--requests", "5", "--guard", guard];
        running.rialto(&[&["shift", SERVICE, "reviews-v2", "--wait"], &plan[..]].concat())?;
        until(&running, "it is over", |rollout| rollout["phase"] != "running")
    };
    // Shift all traffic at once, to a version that is 20 ms away.
    let slow = roll_out("100", "p99<5ms")?;
    ensure!(slow["phase"] == "wentBack" && slow["why"].to_string().contains("p99<5ms"), "{slow}");
    wait_until("the old one serves", || Ok(version("x-canary: no")? == "v1"))?;

    let good = roll_out("50,100", "p99<30s")?;
    ensure!(good["phase"] == "done", "{good}");
    ensure!(version("x-canary: no")? == "v2");
    Ok(())
}

/// Waits until the service's rollout meets the condition, and returns it. No status is available
/// without a leader.
fn until(
    running: &RunningDemo,
    what: &str,
    is_so: impl Fn(&Value) -> bool,
) -> anyhow::Result<Value> {
    let mut printed = Ok(Value::Null);
    let waited = wait_until(what, || {
        printed = running.rialto(&["rollout", "-o", "json"]).and_then(|text| {
            let rollouts: Value = serde_json::from_str(&text)?;
            Ok(rollouts["items"][0].clone())
        });
        Ok(printed.as_ref().is_ok_and(&is_so))
    });
    waited.with_context(|| format!("{printed:?}"))?;
    printed
}
