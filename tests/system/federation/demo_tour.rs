//! The example commands that the demo prints can be pasted, and have the described effect.

use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::federation::demo::wait_until;
use crate::support::running_demo::RunningDemo;

/// A substring of a command, and a substring of its output.
const SHOWN: [(&str, &str); 8] = [
    ("rollout wait", "was reverted at stage 1 of 2 (east)"),
    ("--as host-1", r#""service":"details""#),
    ("curl -s -H 'x-canary: yes'", r#""v2""#),
    ("curl -s http://ratings", r#"{"stars": []}"#),
    ("/metrics", r#"rialto_gateway_requests_total{service="books/"#),
    ("gateway-1.log", r#""durationUs":"#),
    ("audit.log", "ratings-fallback"),
    ("books/console@east --to books/reviews", "RIA2002"),
];

#[test]
fn every_command_that_the_demo_prints_works() -> anyhow::Result<()> {
    let running = RunningDemo::start(&[])?;
    wait_for_cross_cluster_traffic(&running)?;
    let printed = running.stderr()?;
    let lines = printed.lines().skip_while(|line| !line.starts_with("alias"));
    let lines = lines.take_while(|line| !line.starts_with("Ctrl-C"));
    let lines: Vec<_> = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let (setup, commands) = lines.split_at_checked(2).context("an alias and variables")?;
    let mut outputs = Vec::new();
    for command in commands {
        let script = format!("{}\n{command}", setup.join("\n"));
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).current_dir(running.home.path()).stdin(Stdio::null());
        let output = shell.output()?;
        let told = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(output.status.success() || told.contains("RIA2002"), "{command}: {output:?}");
        outputs.push((command, told));
    }
    for (part, shown) in SHOWN {
        let (_, told) = outputs.iter().rfind(|(it, _)| it.contains(part)).context(part)?;
        ensure!(told.contains(shown), "{part}: {told}");
    }
    Ok(())
}

/// The demo's background traffic crosses clusters before the user has run any command.
fn wait_for_cross_cluster_traffic(running: &RunningDemo) -> anyhow::Result<()> {
    // The demo's own readiness checks stop at the first success of each service.
    let is_steady_and_remote = |flow: &Value| {
        let count = |name: &str| flow["rates"][name].as_u64().unwrap_or_default();
        flow["from"] != flow["to"] && count("requests") >= count("errors") + 10
    };
    let mut top = Value::Null;
    let waited = wait_until("background calls cross clusters", || {
        top = serde_json::from_str(&running.rialto(&["top", "--over", "5m", "-o", "json"])?)?;
        Ok(top["flows"].as_array().is_some_and(|flows| flows.iter().any(is_steady_and_remote)))
    });
    waited.with_context(|| top.to_string())
}
