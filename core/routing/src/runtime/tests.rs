use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};

use super::*;
use crate::testing::world::{World, parse};

fn limiters(world: &mut World, limits: &[&Value]) -> Vec<Arc<RateLimiter>> {
    let says = json!({ "limits": { "policy": "p", "says": limits } });
    assert_eq!(world.run(&format!("treat b/s {says}")), "");
    world.runtime.service(&parse("b/s")).expect("it has a policy").limiters.clone()
}

#[test]
fn a_rate_limit_keeps_its_buckets_when_other_limits_or_its_callers_change() {
    let each =
        |owners| json!({"requests": 5, "per": "1m", "burst": 5, "each": {"workspace": owners}});
    let all = |requests| json!({"requests": requests, "per": "1s", "burst": 1});
    let mut world = World::new();
    let before = limiters(&mut world, &[&all(1), &each(json!({"a": "one"})), &all(7)]);
    let after = limiters(&mut world, &[&all(7), &each(json!({"a": "one", "b": "two"})), &all(2)]);
    let origin = |new| before.iter().position(|old| Arc::ptr_eq(old, new));
    assert_eq!(after.iter().map(origin).collect::<Vec<_>>(), [Some(2), Some(1), None]);
}

#[test]
fn counters_end_with_their_policy() {
    let mut world =
        World::from_script(r#"treat b/s {"breaker":{"policy":"p","says":{"maxRequests":1}}}"#);
    assert!(world.runtime.service(&parse("b/s")).is_some());
    world.snapshot.remove("traffic/b/s");
    assert!(world.runtime.for_snapshot(&world.snapshot).service(&parse("b/s")).is_none());
}

#[test]
fn a_rate_gate_allows_a_burst_and_then_its_rate() {
    let gate = RateGate::default();
    let now = World::new().now;
    let interval = Duration::from_millis(10);
    let pass = |now| gate.try_acquire(interval, 2 * interval, now);
    assert_eq!([pass(now), pass(now), pass(now), pass(now)], [true, true, true, false]);
    let next = now + interval;
    assert_eq!([pass(next), pass(next)], [true, false]);
}

#[test]
fn the_last_three_endpoints_at_which_a_flow_failed_are_known() {
    let lines: String = (1..=5).map(|host| format!("endpoint b/s 10.0.0.{host} 80=80\n")).collect();
    let world = World::from_script(&lines);
    let endpoints = || &world.table.services[&parse::<ServiceName>("b/s")][..];
    let address = |host| parse::<SocketAddr>(&format!("10.0.0.{host}:80"));
    let failures = world.runtime.failures();
    let flow = 7 << 120 | 99;
    (1..=4).for_each(|host| failures.record(flow, address(host)));
    assert_eq!(failures.failed_endpoints(flow, endpoints, 80), [2, 3, 4].map(address));
    assert_eq!(
        failures.failed_endpoints(8 << 120 | 99, endpoints, 80),
        [],
        "another flow in the same cell"
    );
}

#[test]
fn spent_tokens_stay_spent_in_the_next_process_unless_the_limit_has_changed() {
    let hourly = |requests| json!({"requests": requests, "per": "1h", "burst": 1});
    let limit = serde_json::from_value(hourly(1)).expect("a limit");
    let (mut old, mut new) = (World::new(), World::new());
    let now = old.now;
    limiters(&mut old, &[&hourly(1)])[0].bucket(&limit, 0, now).spend(900);
    let after = limiters(&mut new, &[&hourly(2), &hourly(1)]);
    new.runtime.restore_spent_tokens(
        &old.runtime.spent_tokens(now),
        Duration::from_nanos(100),
        now,
    );
    assert_eq!(after[0].spent_buckets(now), []);
    assert_eq!(after[1].spent_buckets(now), [(0, 800)]);
}
