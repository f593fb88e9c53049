//! Scenario steps for policy: traffic shifts, access control, drains and reverts.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::traffic::{STEADY_LOAD, ensure_all_ok, ensure_no_failure, wait_for_cluster};
use crate::config_files::NAMESPACE;
use crate::federation::{DemoFederation, REVIEWS_POLICY, reviews_policy, url};
use crate::plan::DemoSite;

pub(super) async fn shift(federation: &mut DemoFederation, calls: u32) -> Result<String> {
    const SHARE: f64 = 0.1;
    let tenth = ["shift", "books/reviews", "reviews-v1=90", "reviews-v3=10", "--wait"];
    federation.cli.run_ok(&tenth).await?;
    let reviews = url("reviews", "/about");
    let many = ["--count", &calls.to_string(), "--parallel", "16"];
    let report = federation.run_load(DemoSite::East, "client", &reviews, &many).await?;
    ensure_all_ok(&report, calls.into())?;
    let shifted = report.versions.get("v3").copied().unwrap_or_default();
    let expected = f64::from(calls) * SHARE;
    let deviation = (expected * (1.0 - SHARE)).sqrt();
    let off = (shifted as f64 - expected).abs() / deviation;
    ensure!(off <= 5.0, "{shifted} of {calls} by v3: {off:.1} standard deviations off");
    federation.cli.run_ok(&["shift", "books/reviews", "reviews-v3=100", "--wait"]).await?;
    for site in DemoSite::CLUSTERS {
        let few = ["--count", "40", "--parallel", "4", "--connections", "fresh"];
        let report = federation.run_load(site, "client", &reviews, &few).await?;
        ensure_all_ok(&report, 40)?;
        let by_v3 = report.versions.get("v3").copied().unwrap_or_default();
        ensure!(by_v3 == 40, "`{site}` still sees others after `--wait`: {:?}", report.versions);
    }
    Ok(format!(
        "{shifted} of {calls} by v3 at 10 % ({off:.1} standard deviations); all by v3 in every \
         cluster when the command returns"
    ))
}

pub(super) async fn access(federation: &mut DemoFederation) -> Result<String> {
    const COUNT: u64 = 50;
    federation.apply(REVIEWS_POLICY, &reviews_policy(), &["--wait"]).await?;
    let reviews = url("reviews", "/about");
    let count = ["--count", "50"];
    let allowed = federation.run_load(DemoSite::East, "productpage-1", &reviews, &count).await?;
    let refused = federation.run_load(DemoSite::East, "console", &reviews, &count).await?;
    let verbs = &federation.cli;
    let why_allowed = verbs.explain("books/productpage@east", "books/reviews").await?;
    let why_refused = verbs.explain("books/console@east", "books/reviews").await?;
    let delete = ["delete", "accesspolicies", "books/reviews-callers", "--wait"];
    federation.cli.run_ok(&delete).await?;
    ensure_all_ok(&allowed, COUNT).context("the product page")?;
    let policy = format!("AccessPolicy `{NAMESPACE}/{REVIEWS_POLICY}`");
    let is_by_policy = |text: &String| text.contains(REFUSED) && text.contains(&policy);
    ensure!(
        refused.good == 0
            && refused.failed == [("status-403".to_owned(), COUNT)].into()
            && refused.reasons.values().sum::<u64>() == COUNT
            && refused.reasons.keys().all(is_by_policy),
        "an unauthorized caller got {} good, {:?}, {:?}",
        refused.good,
        refused.failed,
        refused.reasons
    );
    let rule = format!("rule 0 of {policy}");
    ensure!(why_allowed.contains(&rule), "`explain` does not name the rule: {why_allowed}");
    ensure!(is_by_policy(&why_refused), "`explain` does not name the policy: {why_refused}");
    Ok(format!(
        "{COUNT} good, {COUNT} refused with 403 and {REFUSED}; the responses and `explain` name \
         {REVIEWS_POLICY}, and its rule 0 for the product page"
    ))
}

/// The error code for a caller that matches no rule of the service's policy.
const REFUSED: &str = "RIA2002";

pub(super) async fn drain(federation: &mut DemoFederation) -> Result<String> {
    let details = url("details", "/about");
    wait_for_cluster(federation, DemoSite::West, &details, DemoSite::West).await?;
    let shared = federation.begin_load(DemoSite::West, "client", &details, STEADY_LOAD)?;
    let reviews_url = url("reviews-v2", "/about");
    let only_west = federation.begin_load(DemoSite::East, "client", &reviews_url, STEADY_LOAD)?;
    federation.continue_loads(&[&shared, &only_west], Duration::ZERO).await?;
    let drained: Value = federation.cli.run_json(&["drain", "west", "--wait"]).await?;
    let left = federation.run_load(DemoSite::West, "client", &details, &["--count", "50"]).await?;
    let undrained = federation.cli.run_ok(&["undrain", "west", "--wait"]).await;
    let back = wait_for_cluster(federation, DemoSite::West, &details, DemoSite::West).await?;
    let shared = federation.end_load(&shared).await?;
    let only_west = federation.end_load(&only_west).await?;
    undrained?;
    ensure_no_failure(&shared).context("details")?;
    ensure_no_failure(&only_west).context("reviews-v2")?;
    ensure!(!left.clusters.contains_key("west"), "west still serves: {:?}", left.clusters);
    let kept: Vec<_> = drained["kept"].as_array().context("`drain` names nothing")?.to_vec();
    let kept: Vec<_> = kept.iter().filter_map(Value::as_str).collect();
    ensure!(kept == ["books/reviews-v2"], "`drain` names {kept:?} as only in west");
    Ok(format!(
        "traffic left at once and came back within {:.1} s; {} stays, {} requests, none failed",
        back.as_secs_f64(),
        kept.join(", "),
        shared.good + only_west.good
    ))
}

pub(super) async fn revert(federation: &mut DemoFederation) -> Result<String> {
    const REASON: &str = "back to the first version";
    let history: Value = federation.cli.run_json(&["history"]).await?;
    let items = history["items"].as_array().context("`history` shows nothing")?;
    let mut shifts = items.iter().filter(|item| {
        item["changes"].as_array().is_some_and(|changes| {
            changes.iter().any(|change| change["key"].to_string().contains("HTTPRoute"))
        })
    });
    // Newest first: v3 alone, a tenth of v3, and before these v1 alone.
    let first = shifts.next_back().context("no shift in the history")?;
    let revision = text_of(&first["revision"]);
    let actor = first["actor"].as_str().context("nobody did it")?.to_owned();
    federation.cli.run_ok(&["revert", &revision, "--reason", REASON, "--wait"]).await?;
    let report = federation
        .run_load(DemoSite::East, "client", &url("reviews", "/about"), &["--count", "40"])
        .await?;
    ensure_all_ok(&report, 40)?;
    ensure!(report.versions.get("v1") == Some(&40), "not v1 again: {:?}", report.versions);
    let history: Value = federation.cli.run_json(&["history"]).await?;
    ensure!(history["items"][0]["reason"] == REASON, "no reason: {}", history["items"][0]);
    Ok(format!("{revision} by {actor} is back: all by v1, with the reason on record"))
}

fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
