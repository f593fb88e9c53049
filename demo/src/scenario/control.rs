//! Scenario steps for the control plane: nodes, join tokens, and an outage.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::traffic::{STEADY_LOAD, ensure_no_failure};
use crate::config_files::bridge_name;
use crate::federation::{DemoFederation, url};
use crate::limits;
use crate::plan::{BRIDGE_HOSTS, DemoSite};
use crate::process::ReadinessProbe;

pub(super) async fn verify_joined(federation: &mut DemoFederation) -> Result<String> {
    let begun = Instant::now();
    let (leader, age) = loop {
        let status = status(federation).await?;
        let members = status["members"].as_array().context("`status` shows no members")?;
        ensure!(members.len() == BRIDGE_HOSTS.len(), "{} members: {status}", members.len());
        let leader = leader(&status);
        let clusters = status["clusters"].as_array().context("`status` shows no clusters")?;
        let count = clusters.len();
        ensure!(count == DemoSite::CLUSTERS.len(), "{count} clusters: {status}");
        let ages = clusters.iter().map(|cluster| cluster["agent"]["ageMs"].as_u64());
        let age = ages.map(|age| age.unwrap_or(u64::MAX)).max().unwrap_or(u64::MAX);
        if let (Some(leader), true) = (leader, u128::from(age) < limits::LAST_SEEN_MAX.as_millis())
        {
            break (leader, age);
        }
        // A heartbeat or an election may be pending, but not for long.
        let late = begun.elapsed() > limits::RESUME_TIME_MAX;
        ensure!(!late, "no leader, or an agent last seen {age} ms ago: {status}");
    };
    let code = reuse_token(federation).await?;
    Ok(format!(
        "{leader} is the leader; agents last seen at most {age} ms ago; a used token is refused \
         with {code}"
    ))
}

/// Starts an agent with another agent's used token, and returns the error code.
async fn reuse_token(federation: &mut DemoFederation) -> Result<String> {
    const NAME: &str = "thief.agent";
    let used = federation.files.join_token_path(DemoSite::East.name());
    std::fs::copy(&used, federation.files.join_token_path("thief"))
        .context("no token to use again")?;
    federation.files.write_agent(federation.plan, DemoSite::East, "thief")?;
    let spec = federation.server_spec("agent", NAME, DemoSite::Control, ReadinessProbe::Immediate);
    federation.supervisor.launch(spec)?;
    let begun = Instant::now();
    let code = loop {
        // Check before reading the log: it may log the error and exit between the two.
        let ended = !federation.supervisor.is_running(NAME);
        let log = federation.supervisor.read_log(NAME)?;
        if let Some(code) = error_code(&log) {
            break Ok(code);
        }
        if ended || begun.elapsed() > limits::RESUME_TIME_MAX {
            break Err(anyhow::anyhow!("the used token was not refused with a code: {log}"));
        }
        sleep(limits::READY_POLL).await;
    };
    if federation.supervisor.is_running(NAME) {
        federation.supervisor.kill(NAME).await?;
    }
    federation.supervisor.forget(NAME);
    code
}

fn error_code(log: &str) -> Option<String> {
    let at = log.find("RIA")?;
    let code: String = log[at..].chars().take(7).collect();
    code[3..].bytes().all(|byte| byte.is_ascii_digit()).then_some(code)
}

async fn current_leader(federation: &mut DemoFederation) -> Result<String> {
    let begun = Instant::now();
    loop {
        let status = status(federation).await?;
        if let Some(leader) = leader(&status) {
            return Ok(leader);
        }
        ensure!(begun.elapsed() < limits::RESUME_TIME_MAX, "there is no leader: {status}");
        sleep(limits::RETRY_DELAY).await;
    }
}

pub(super) async fn kill_nodes(federation: &mut DemoFederation) -> Result<String> {
    let before = desired_state(federation).await?;
    let leader = current_leader(federation).await?;
    federation.supervisor.kill(&leader).await?;
    let resumed = write_until_done(federation).await?;
    for host in BRIDGE_HOSTS {
        let name = bridge_name(host);
        if federation.supervisor.is_running(&name) {
            federation.supervisor.kill(&name).await?;
        }
    }
    let begun = Instant::now();
    start_bridges(federation).await?;
    write_until_done(federation).await?;
    let again = begun.elapsed();
    let after = desired_state(federation).await?;
    ensure!(before == after, "the data differs\nbefore: {before}\nafter: {after}");
    Ok(format!(
        "writes resume {:.1} s after the leader's death; all back {:.1} s after the start of all, \
         nothing lost",
        resumed.as_secs_f64(),
        again.as_secs_f64()
    ))
}

/// Retries a write that no step depends on until it succeeds.
async fn write_until_done(federation: &DemoFederation) -> Result<Duration> {
    let write = ["join", "token", "--cluster", "vms", "--ttl", "1m"];
    federation.cli.retry(&write, limits::RESUME_TIME_MAX).await
}

async fn start_bridges(federation: &mut DemoFederation) -> Result<()> {
    let names = BRIDGE_HOSTS.map(bridge_name);
    for name in &names {
        federation.supervisor.relaunch(name)?;
    }
    for name in &names {
        federation.supervisor.wait_ready(name).await?;
    }
    Ok(())
}

/// Returns the desired state, without versions and timestamps.
async fn desired_state(federation: &DemoFederation) -> Result<String> {
    let mut text = String::new();
    for kind in ["clusters", "httproutes", "services"] {
        text += &federation.cli.run_ok(&["get", kind, "-o", "name"]).await?;
    }
    let routes: Value = federation.cli.run_json(&["get", "httproutes", "-n", "books"]).await?;
    let items = routes["items"].as_array().map(Vec::as_slice).unwrap_or_default();
    for route in items {
        text += &format!("{} {}\n", route["metadata"]["name"], route["spec"]);
    }
    Ok(text)
}

pub(super) async fn control_plane_down(federation: &mut DemoFederation) -> Result<String> {
    for host in BRIDGE_HOSTS {
        federation.supervisor.stop(&bridge_name(host)).await?;
    }
    let details =
        federation.begin_load(DemoSite::East, "client", &url("details", "/about"), STEADY_LOAD)?;
    let reviews_url = url("reviews-v2", "/about");
    let reviews = federation.begin_load(DemoSite::Vms, "client", &reviews_url, STEADY_LOAD)?;
    federation.continue_loads(&[&details, &reviews], limits::BEFORE_FAILURE).await?;
    federation.supervisor.kill("east.details-1").await?;
    federation.supervisor.stop("west.gateway-2").await?;
    let begun = Instant::now();
    federation.supervisor.restart("west.gateway-2").await?;
    let restarted = begun.elapsed();
    federation.continue_loads(&[&details, &reviews], limits::AFTER_FAILURE).await?;
    let details = federation.end_load(&details).await?;
    let reviews = federation.end_load(&reviews).await?;
    federation.supervisor.restart("east.details-1").await?;
    start_bridges(federation).await?;
    write_until_done(federation).await?;
    ensure_no_failure(&details).context("failover of details")?;
    ensure_no_failure(&reviews).context("reviews-v2 while a gateway restarts")?;
    let moved = details.clusters.get("west").copied().unwrap_or_default();
    ensure!(moved > 0, "details did not fail over: {:?}", details.clusters);
    Ok(format!(
        "{} requests, none failed, {moved} by failover; a gateway serves from disk {:.0} ms after \
         its start",
        details.good + reviews.good,
        restarted.as_secs_f64() * 1e3
    ))
}

async fn status(federation: &DemoFederation) -> Result<Value> {
    federation.cli.run_json(&["status"]).await
}

fn leader(status: &Value) -> Option<String> {
    let members = status["members"].as_array()?;
    let is_leader =
        |role: &Value| role.as_str().is_some_and(|role| role.eq_ignore_ascii_case("leader"));
    let leader = members.iter().find(|member| is_leader(&member["role"]))?;
    Some(leader["id"].as_str()?.to_owned())
}

#[cfg(test)]
mod tests;
