//! The scenario step for a slow, lossy link between clusters.

use anyhow::ensure;

use super::traffic::ensure_all_ok;
use crate::federation::{DemoFederation, url};
use crate::limits;
use crate::link::control::LinkChange;
use crate::plan::{DemoSite, Network};

pub(super) async fn lossy(federation: &mut DemoFederation) -> anyhow::Result<String> {
    const DOWNLOAD_BYTES: u64 = 64 * 1024 * 1024;
    const LOSS_PPM: u32 = 5_000;
    if federation.plan.network == Network::Loopback {
        return Ok("skipped: there is no link on loopback".to_owned());
    }
    let loss = |ppm| LinkChange { loss_ppm: Some(ppm), ..LinkChange::default() };
    federation.change_link((DemoSite::East, DemoSite::West), loss(LOSS_PPM))?;
    let download = url("reviews-v2", &format!("/bytes/{DOWNLOAD_BYTES}"));
    let report = federation.load(DemoSite::East, "client", &download, &["--count", "1"]).await;
    federation.change_link((DemoSite::East, DemoSite::West), loss(0))?;
    let report = report?;
    ensure_all_ok(&report, 1)?;
    ensure!(report.bytes == DOWNLOAD_BYTES, "{} bytes came", report.bytes);
    Ok(format!(
        "{:.0} Mbit/s, with {} % lost each way and a round trip of {} ms",
        DOWNLOAD_BYTES as f64 * 8.0 / 1e6 / report.seconds,
        f64::from(LOSS_PPM) / 10_000.0,
        2 * limits::LINK_DELAY.as_millis()
    ))
}
