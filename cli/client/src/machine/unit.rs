//! Checks the state of the machine's systemd units.

use std::net::SocketAddr;
use std::process::Command;

use anyhow::{bail, ensure};
use tokio::time::{Instant, sleep, timeout_at};

use super::admin;
use crate::limits;

const NODE: &str = "rialto-node";
const SEPARATE_UNITS: [&str; 3] = ["rialto-agent", "rialto-gateway", "rialto-dns"];
/// The gateway's admin address. It is ready last, since it needs the agent and control plane.
const GATEWAY_ADMIN: ([u8; 4], u16) = ([127, 0, 0, 1], 9903);

/// Fails if components run as separate units, which use the same directories and ports as a node.
pub(super) fn ensure_no_separate_units() -> anyhow::Result<()> {
    let states = stdout_of("systemctl", &[&["is-active"], &SEPARATE_UNITS[..]].concat());
    ensure!(
        !states.lines().any(|state| matches!(state, "active" | "activating")),
        "the components run as separate units on this machine; stop them first: `systemctl \
         disable --now {}`",
        SEPARATE_UNITS.join(" ")
    );
    Ok(())
}

/// Waits until the newly started node is ready, or reports why it is not.
pub(super) async fn wait_until_joined(bridges: &[String]) -> anyhow::Result<()> {
    let end = Instant::now() + limits::JOIN_WAIT_MAX;
    while Instant::now() < end {
        let ready = timeout_at(end, admin::get(SocketAddr::from(GATEWAY_ADMIN), "readyz")).await;
        let restarts = stdout_of("systemctl", &["show", "--value", "-p", "NRestarts", NODE]);
        if restarts.trim().parse().is_ok_and(|restarts: u32| restarts > 0) {
            let log = stdout_of("journalctl", &["-u", NODE, "-n", "50", "-o", "cat"]);
            let why = log.lines().rev().find_map(|line| line.strip_prefix("error: "));
            bail!(
                "the node does not start: {}\n`rialto leave` undoes the installation; then join \
                 with a new token",
                why.unwrap_or("see `journalctl -u rialto-node`")
            );
        }
        if matches!(ready, Ok(Ok(page)) if page.is_ok) {
            return Ok(());
        }
        sleep(limits::WAIT_POLL_INTERVAL_MAX).await;
    }
    bail!(
        "the node has not joined yet, and goes on trying; does this machine reach {}? \
         `journalctl -u {NODE}` says more",
        bridges.join(" or ")
    )
}

/// A program's stdout; empty if the program is missing.
fn stdout_of(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}
