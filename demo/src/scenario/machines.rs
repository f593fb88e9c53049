//! The scenario step in which a fleet loses a gateway machine.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use tokio::time::sleep;

use super::traffic::{STEADY_LOAD, ensure_all_ok};
use crate::federation::{DemoFederation, url};
use crate::fleet::HOST_SERVICE;
use crate::limits;
use crate::plan::{DemoSite, FLEET, HOST, Network};

/// The processes of the machine whose agent joined first, and so is the active one.
const FIRST_MACHINE: [&str; 3] = ["vms.gateway-1", "vms.agent", "vms.dns"];

pub(super) async fn lose_gateway_machine(federation: &mut DemoFederation) -> Result<String> {
    if federation.plan.network == Network::Loopback {
        return Ok("skipped: the fleet has one machine on loopback".to_owned());
    }
    let calls = [
        (FLEET, HOST.name, url("details", "/about")),
        (DemoSite::East, "client", url(HOST_SERVICE, "/about")),
    ];
    let mut loads = Vec::new();
    for (site, caller, url) in &calls {
        loads.push(federation.begin_load(*site, caller, url, STEADY_LOAD)?);
    }
    federation.continue_loads(&[&loads[0], &loads[1]], limits::BEFORE_FAILURE).await?;
    for process in FIRST_MACHINE {
        federation.supervisor.kill(process).await?;
    }
    let takeover = wait_for_takeover(federation).await?;
    let (mut good, mut failed, mut gap_ms) = (0, 0, 0.0_f64);
    for (load, (site, caller, url)) in loads.iter().zip(&calls) {
        let report = federation.end_load(load).await?;
        let failures = report.failures();
        ensure!(failures <= limits::IN_FLIGHT_MAX, "calls of {caller} failed: {:?}", report.failed);
        good += report.good;
        failed += failures;
        gap_ms = gap_ms.max(report.longest_gap_ms);
        let fresh = ["--count", "20", "--parallel", "4", "--connections", "fresh"];
        let report = federation.run_load(*site, caller, url, &fresh).await?;
        ensure_all_ok(&report, 20).with_context(|| format!("new calls of {caller}"))?;
    }
    for process in FIRST_MACHINE {
        federation.supervisor.relaunch(process)?;
    }
    for process in FIRST_MACHINE {
        federation.supervisor.wait_ready(process).await?;
    }
    federation.wait_for_service(FLEET, "details").await?;
    Ok(format!(
        "{good} good calls from and to its host, {failed} of those in flight failed, longest gap \
         {gap_ms:.0} ms; the standby reports the loss after {:.1} s",
        takeover.as_secs_f64()
    ))
}

/// Only the active agent's findings reach the control plane.
async fn wait_for_takeover(federation: &DemoFederation) -> Result<Duration> {
    let begun = Instant::now();
    loop {
        let cluster =
            federation.cli.run_ok(&["get", "cluster", FLEET.name(), "-o", "json"]).await?;
        if cluster.contains("its agent is unreachable") {
            return Ok(begun.elapsed());
        }
        ensure!(begun.elapsed() < limits::TAKEOVER_TIME_MAX, "no agent took over: {cluster}");
        sleep(limits::STATUS_POLL).await;
    }
}
