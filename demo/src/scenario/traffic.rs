//! Scenario steps for DNS, requests and data path failures.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::time::Instant;

use crate::config_files::{DATAGRAM_SERVICE, GRPC_SERVICE, PRIVATE_SERVICE};
use crate::federation::{DemoFederation, host_name, url};
use crate::limits;
use crate::load::report::LoadReport;
use crate::plan::{CONSOLE, DemoSite, Network, NetworkLocation};

pub(super) async fn resolve_names(federation: &mut DemoFederation) -> Result<String> {
    let range = federation.plan.vip_range(DemoSite::East);
    let mut shown = Vec::new();
    for service in ["reviews-v2", "ratings"] {
        let name = host_name(service);
        let answer = dig(federation, &["+short", "A", &name]).await?;
        let address: Ipv4Addr =
            answer.trim().parse().with_context(|| format!("`{name}` has no address: {answer}"))?;
        ensure!(range.contains(&address), "{address} of `{name}` is outside of {range}");
        let record = dig(federation, &["+short", "SRV", &name]).await?;
        ensure!(record.contains(" 9080 "), "the SRV record of `{name}` has no port: {record}");
        shown.push(format!("{service} {address}"));
    }
    let private = dig(federation, &["A", &host_name(PRIVATE_SERVICE)]).await?;
    ensure!(private.contains("NXDOMAIN"), "`{PRIVATE_SERVICE}` is not exported: {private}");
    Ok(format!("{}, {PRIVATE_SERVICE} NXDOMAIN", shown.join(", ")))
}

async fn dig(federation: &DemoFederation, question: &[&str]) -> Result<String> {
    let resolver = federation.plan.resolver(DemoSite::East);
    let server = format!("@{}", resolver.ip());
    let port = resolver.port().to_string();
    let mut command = vec!["dig", "+tries=1", "+time=3"];
    if federation.plan.network == Network::Loopback {
        command.extend([server.as_str(), "-p", &port]);
    }
    command.extend(question);
    let place = NetworkLocation::workload(DemoSite::East, CONSOLE);
    federation.run_at(&place, &command).await.context("`dig` is of the package `bind9-dnsutils`")
}

pub(super) async fn cross_cluster_calls(federation: &mut DemoFederation) -> Result<String> {
    let there = url("reviews-v2", "/about");
    let many = ["--count", "1000", "--parallel", "4"];
    let requests = federation.run_load(DemoSite::East, "client", &there, &many).await?;
    ensure_all_ok(&requests, 1_000)?;
    ensure!(requests.clusters.get("west") == Some(&1_000), "not all from west: {requests:?}");
    let parallel = ["--count", "1000", "--parallel", "1000", "--connections", "hold"];
    let concurrent = federation.run_load(DemoSite::East, "client", &there, &parallel).await?;
    ensure_all_ok(&concurrent, 1_000)?;
    Ok(format!(
        "all good, median {:.1} ms; 1,000 open at once in {:.1} s",
        requests.latency.p50_ms, concurrent.seconds
    ))
}

pub(super) async fn download(federation: &mut DemoFederation) -> Result<String> {
    let megabits = download_rate(federation, 256 * 1024 * 1024).await?;
    Ok(format!("checksum equal, {megabits:.0} Mbit/s"))
}

/// Downloads `bytes` from west to east, and returns the throughput in Mbit/s.
pub(super) async fn download_rate(federation: &DemoFederation, bytes: u64) -> Result<f64> {
    let download = url("reviews-v2", &format!("/bytes/{bytes}"));
    let report =
        federation.run_load(DemoSite::East, "client", &download, &["--count", "1"]).await?;
    ensure_all_ok(&report, 1)?;
    ensure!(report.bytes == bytes, "{} bytes came", report.bytes);
    Ok(bytes as f64 * 8.0 / 1e6 / report.seconds)
}

pub(super) async fn kill_last_endpoint(federation: &mut DemoFederation) -> Result<String> {
    let details = url("details", "/about");
    let load = federation.begin_load(DemoSite::East, "client", &details, STEADY_LOAD)?;
    federation.continue_loads(&[&load], limits::BEFORE_FAILURE).await?;
    federation.supervisor.kill("east.details-1").await?;
    federation.continue_loads(&[&load], limits::AFTER_FAILURE).await?;
    let report = federation.end_load(&load).await?;
    federation.supervisor.restart("east.details-1").await?;
    let back = wait_for_cluster(federation, DemoSite::East, &details, DemoSite::East).await?;
    let there = report.clusters.get("west").copied().unwrap_or_default();
    ensure_no_failure(&report)?;
    ensure!(there > 0, "no other cluster served: {:?}", report.clusters);
    Ok(format!(
        "{} good, {there} of them by west, none failed, longest gap {:.0} ms; back in east {:.1} \
         s after the endpoint restarted",
        report.good,
        report.longest_gap_ms,
        back.as_secs_f64()
    ))
}

pub(super) async fn gateway_killed(federation: &mut DemoFederation) -> Result<String> {
    let there = url("reviews-v2", "/about");
    let load = federation.begin_load(DemoSite::East, "client", &there, STEADY_LOAD)?;
    federation.continue_loads(&[&load], limits::BEFORE_FAILURE).await?;
    federation.supervisor.kill("west.gateway-1").await?;
    federation.continue_loads(&[&load], limits::AFTER_FAILURE).await?;
    let report = federation.end_load(&load).await?;
    federation.supervisor.restart("west.gateway-1").await?;
    let failures = report.failures();
    ensure!(report.good > 0, "nothing was served: {:?}", report.failed);
    ensure!(
        failures <= limits::IN_FLIGHT_MAX,
        "{failures} failed, but at most {} were in flight: {:?}",
        limits::IN_FLIGHT_MAX,
        report.failed
    );
    Ok(format!(
        "{} good, {failures} of those in flight failed, longest gap {:.0} ms",
        report.good, report.longest_gap_ms
    ))
}

/// Each gRPC call is load-balanced separately, even on one connection.
pub(super) async fn grpc_calls(federation: &mut DemoFederation) -> Result<String> {
    let stock = url(GRPC_SERVICE, "/books.Stock/Count");
    let report =
        federation.run_load(DemoSite::Vms, "client", &stock, &["--count", "300", "--grpc"]).await?;
    ensure_all_ok(&report, 300)?;
    ensure!(report.instances.len() > 1, "one endpoint got all: {:?}", report.instances);
    let shares = report.instances.iter().map(|(instance, count)| format!("{instance} {count}"));
    Ok(shares.collect::<Vec<_>>().join(", "))
}

/// Each client stays with the endpoint that first responded to it.
pub(super) async fn messages(federation: &mut DemoFederation) -> Result<String> {
    let mut results = Vec::new();
    for (service, by) in [("ratings", "--websocket"), (DATAGRAM_SERVICE, "--udp")] {
        let options = ["--count", "200", "--parallel", "8", by];
        let report =
            federation.run_load(DemoSite::Vms, "client", &url(service, "/"), &options).await?;
        ensure_all_ok(&report, 200)?;
        let clusters: Vec<&str> = report.clusters.keys().map(String::as_str).collect();
        results.push(format!("200 {} by {}", by.trim_start_matches('-'), clusters.join(" and ")));
    }
    Ok(results.join(", "))
}

/// 100 requests a second, with at most four in flight.
pub(super) const STEADY_LOAD: &[&str] = &["--rate", "100", "--parallel", "4"];

/// Waits until the cluster `by` serves the URL.
pub(super) async fn wait_for_cluster(
    federation: &DemoFederation,
    from: DemoSite,
    url: &str,
    by: DemoSite,
) -> Result<Duration> {
    let begun = Instant::now();
    loop {
        let report = federation.run_load(from, "client", url, &["--count", "4"]).await?;
        if report.clusters.get(by.name()) == Some(&4) {
            return Ok(begun.elapsed());
        }
        ensure!(
            begun.elapsed() < limits::RETURN_TIME_MAX,
            "`{by}` does not serve `{url}`: {:?}",
            report.clusters
        );
    }
}

pub(super) fn ensure_all_ok(report: &LoadReport, count: u64) -> Result<()> {
    ensure_no_failure(report)?;
    ensure!(report.good == count, "{} of {count} were answered", report.good);
    Ok(())
}

pub(super) fn ensure_no_failure(report: &LoadReport) -> Result<()> {
    let failures = report.failures();
    let good = report.good;
    ensure!(failures == 0, "{failures} failed beside {good} good: {:?}", report.failed);
    ensure!(good > 0, "nothing was answered");
    Ok(())
}
