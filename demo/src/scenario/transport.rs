//! Scenario steps for bad links: packet loss, and blocked UDP as in many corporate networks.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::traffic::{download_rate, ensure_all_ok};
use crate::federation::{DemoFederation, url};
use crate::limits;
use crate::link::control::LinkChange;
use crate::link::shape::Udp;
use crate::plan::{DemoSite, Network};

pub(super) async fn udp_blocked(federation: &mut DemoFederation) -> Result<String> {
    if federation.plan.network == Network::Loopback {
        return Ok("skipped: there is no link on loopback".to_owned());
    }
    let target = url("reviews-v2", "/about");
    federation.change_link((DemoSite::East, DemoSite::West), udp(Udp::Dropped))?;
    let begun = Instant::now();
    let first = federation.run_load(DemoSite::East, "client", &target, &["--count", "1"]).await?;
    ensure_all_ok(&first, 1)?;
    let fallback_time = begun.elapsed();
    wait_for_transport(federation, "tcp", &["udpBlocked"]).await?;
    federation.change_link((DemoSite::East, DemoSite::West), udp(Udp::Passes))?;
    // A gateway that is starved of CPU does not call its path long.
    let back = wait_for_transport(federation, "quic", &["longPath", "usual"]).await?;
    let again = federation.run_load(DemoSite::East, "client", &target, &["--count", "100"]).await?;
    ensure_all_ok(&again, 100)?;
    Ok(format!(
        "served over TCP after {:.1} s, as `rialto status` shows; over QUIC {:.1} s after UDP is \
         unblocked",
        fallback_time.as_secs_f64(),
        back.as_secs_f64()
    ))
}

pub(super) async fn lossy_download(federation: &mut DemoFederation) -> Result<String> {
    const LOSS_PPM: u32 = 5_000;
    if federation.plan.network == Network::Loopback {
        return Ok("skipped: there is no link on loopback".to_owned());
    }
    let loss = |ppm| LinkChange { loss_ppm: Some(ppm), ..LinkChange::default() };
    federation.change_link((DemoSite::East, DemoSite::West), loss(LOSS_PPM))?;
    let megabits = download_rate(federation, 64 * 1024 * 1024).await;
    federation.change_link((DemoSite::East, DemoSite::West), loss(0))?;
    Ok(format!(
        "{:.0} Mbit/s, with {} % lost each way and a round trip of {} ms",
        megabits?,
        f64::from(LOSS_PPM) / 10_000.0,
        2 * limits::LINK_DELAY.as_millis()
    ))
}

fn udp(udp: Udp) -> LinkChange {
    LinkChange { udp: Some(udp), ..LinkChange::default() }
}

/// Waits until `status` reports this transport, with one of these reasons, for every link between
/// east and west.
async fn wait_for_transport(
    federation: &DemoFederation,
    by: &str,
    reasons: &[&str],
) -> Result<Duration> {
    let begun = Instant::now();
    loop {
        let status: Value = federation.cli.run_json(&["status"]).await?;
        let links = status["links"].as_array().context("the status has no links")?;
        let ends = ["east", "west"];
        let is_between =
            |link: &&Value| ends.iter().all(|end| link["from"] == *end || link["to"] == *end);
        let between: Vec<&Value> = links.iter().filter(is_between).collect();
        let is_match = |link: &&Value| {
            let carried = &link["carried"];
            carried["by"] == by && reasons.iter().any(|it| carried["because"] == *it)
        };
        if !between.is_empty() && between.iter().all(is_match) {
            return Ok(begun.elapsed());
        }
        ensure!(
            begun.elapsed() < limits::TRANSPORT_SWITCH_MAX,
            "not by {by} between east and west: {between:?}"
        );
        sleep(limits::STATUS_POLL).await;
    }
}
