use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Value, json};

use crate::admission::quota::tests::federation::Federation;

const PAIR: [&str; 2] = ["east/g1", "east/g2"];
const FOUR: [&str; 4] = ["east/g1", "east/g2", "west/g1", "west/g2"];

/// Gateways that have run for a while.
fn federation(limit: Value, gateways: &[&str]) -> Federation {
    let mut federation = Federation::with_limit(limit, gateways);
    federation.pass(Duration::from_secs(5));
    federation
}

fn per_second(requests: u32) -> Value {
    json!({ "requests": requests, "per": "1s", "burst": requests })
}

#[track_caller]
fn expect_served(federation: &mut Federation, seconds: u64, expected: RangeInclusive<u32>) {
    federation.served();
    federation.pass(Duration::from_secs(seconds));
    let served = federation.served();
    assert!(expected.contains(&served), "{served} served, expected {expected:?}");
}

#[test]
fn one_connection_can_use_its_clusters_whole_limit_at_any_gateway() {
    let mut federation = federation(per_second(50), &PAIR);
    federation.ask("east/g1", 45);
    expect_served(&mut federation, 10, 450..=450);
    federation.ask("east/g1", 0);
    federation.ask("east/g2", 40);
    expect_served(&mut federation, 10, 400..=400);
}

#[test]
fn a_flood_at_every_gateway_is_held_to_the_limit_per_cluster() {
    let mut federation = federation(per_second(50), &FOUR);
    PAIR.iter().for_each(|name| federation.ask(name, 500));
    // The burst, plus at most one second of requests until the quota is first allocated.
    expect_served(&mut federation, 10, 540..=600);
    FOUR.iter().for_each(|name| federation.ask(name, 500));
    federation.pass(Duration::from_secs(5));
    expect_served(&mut federation, 10, 990..=1_010);
}

#[test]
fn a_flooding_caller_does_not_use_another_callers_federation_quota() {
    let mut limit = per_second(20);
    limit["scope"] = "Federation".into();
    limit["each"] = "cluster".into();
    let mut federation = federation(limit, &FOUR);
    federation.ask_as("flood", "west/g1", 100);
    federation.ask_as("flood", "west/g2", 100);
    federation.pass(Duration::from_secs(5));
    expect_served(&mut federation, 10, 195..=205);
    federation.ask_as("modest", "east/g1", 18);
    expect_served(&mut federation, 10, 375..=385);
}

#[test]
fn an_hourly_limit_is_not_granted_again_by_each_gateway() {
    let limit = json!({ "requests": 100, "per": "1h", "burst": 100, "each": "cluster" });
    let mut federation = federation(limit, &PAIR);
    PAIR.iter().for_each(|name| federation.ask(name, 1));
    expect_served(&mut federation, 200, 98..=110);
}

#[test]
fn without_the_leader_each_gateway_has_an_equal_share() {
    let mut federation = federation(per_second(50), &PAIR);
    federation.ask("east/g1", 500);
    federation.connect("east/g2", false);
    federation.pass(Duration::from_secs(10));
    federation.ask("east/g2", 500);
    federation.pass(Duration::from_secs(2));
    expect_served(&mut federation, 10, 495..=505);
    federation.depose();
    federation.ask("east/g2", 0);
    federation.pass(Duration::from_secs(10));
    expect_served(&mut federation, 10, 245..=255);
}
