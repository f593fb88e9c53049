use std::net::IpAddr;

use rialto_types::snapshot::SnapshotEntry;
use serde_json::{Value, json};

use super::*;
use crate::authorize::{CallerInfo, Headers, Operation};
use crate::choose::HttpRequest;
use crate::testing::world::{World, parse};

/// Clusters `east`, with these gateways, and `west`; `b/reviews` has these rate limits.
fn limited(gateways: &str, limits: Value) -> World {
    let mut world = World::from_script(&format!(
        "own east
         cluster east gateways={gateways}
         cluster west
         service b/reviews ports=80/http clusters=east"
    ));
    let limits = json!({ "policy": "limits", "says": limits });
    let entry = json!({ "service": "b/reviews", "limits": limits });
    world.insert(SnapshotEntry::Traffic(serde_json::from_value(entry).expect("an entry")));
    world
}

struct Key<'a>(&'a str);

impl Headers for Key<'_> {
    fn value(&self, name: &str) -> Option<&[u8]> {
        (name == "x-key").then_some(self.0.as_bytes())
    }
}

/// How long this caller must wait at this time, in milliseconds; `None` if the call is allowed.
fn ask(world: &World, caller: &str, path: &str, ms: u64) -> Option<u128> {
    let (cluster, account) = caller.split_once('/').expect("CLUSTER/ACCOUNT");
    let identity = (account != "?")
        .then(|| parse(&format!("spiffe://{cluster}.rialto/ns/{account}/sa/{account}")));
    let address: Option<IpAddr> = None;
    let caller = CallerInfo { identity, cluster: parse(cluster), address, has_certificate: false };
    let service = parse("b/reviews");
    let http = HttpRequest::new("GET", path, None, &[]);
    let operation = Operation { service: &service, backend: &service, http: Some(http) };
    let call = Call { caller: &caller, operation, headers: Some(&Key(account)) };
    let now = world.now + Duration::from_millis(ms);
    let room = || Ok::<_, RateLimited>(());
    let taken = acquire(world.view(), &call, now, room);
    taken.err().map(|exceeded| exceeded.wait.as_millis())
}

#[test]
fn all_callers_share_a_rate_limit_and_get_a_retry_after() {
    let world = limited("g1@10.0.0.1:1", json!([{"requests": 10, "per": "1s", "burst": 2}]));
    assert_eq!(ask(&world, "east/a", "/", 0), None);
    assert_eq!(ask(&world, "west/b", "/", 0), None);
    assert_eq!(ask(&world, "east/a", "/", 0), Some(100));
    assert_eq!(ask(&world, "east/a", "/", 40), Some(60));
    assert_eq!(ask(&world, "east/a", "/", 100), None);
    // An idle period accumulates no more than the burst.
    let served = (0..5).filter(|_| ask(&world, "east/a", "/", 9_000).is_none());
    assert_eq!(served.count(), 2);
}

#[test]
fn gateways_of_a_cluster_divide_a_limit() {
    let gateways = "g1@10.0.0.1:1,g2@10.0.0.2:1";
    let world = limited(gateways, json!([{"requests": 10, "per": "1s", "burst": 3}]));
    let served = |ms| (0..9).filter(|_| ask(&world, "east/a", "/", ms).is_none()).count();
    assert_eq!(served(0), 2);
    assert_eq!((1..=10).map(|tenth| served(100 * tenth)).sum::<usize>(), 5);
}

#[test]
fn per_caller_rate_limits_are_keyed_by_the_configured_attribute() {
    let owners = json!({"a": "one", "b": "one", "c": "two"});
    let cases = [
        (json!("identity"), ["east/a", "east/b", "west/a", "west/?"].as_slice()),
        (json!("cluster"), &["east/a", "west/a"]),
        (json!({ "workspace": owners }), &["east/a", "east/c", "west/?"]),
        (json!({ "header": "x-key" }), &["east/a", "east/b"]),
    ];
    for (each, others) in cases {
        let limit = json!([{"requests": 1, "per": "1m", "burst": 1, "each": each}]);
        let world = limited("g1@10.0.0.1:1", limit);
        for caller in others {
            assert_eq!(ask(&world, caller, "/", 0), None, "{each} {caller}");
        }
        for caller in others {
            assert_eq!(ask(&world, caller, "/", 0), Some(60_000), "{each} {caller}");
        }
        let shares = ask(&world, "east/b", "/", 0).is_some();
        assert!(shares, "{each}");
    }
}

#[test]
fn a_rate_limit_applies_to_its_callers_and_paths_in_any_encoding() {
    let from =
        json!([{"identities": ["spiffe://*/ns/a/sa/*"], "clusters": [], "namespaces": null}]);
    let limit = json!([{"requests": 1, "per": "1m", "burst": 1, "from": from, "paths": ["/x/*"]}]);
    let world = limited("g1@10.0.0.1:1", limit);
    assert_eq!(ask(&world, "east/a", "/x/1", 0), None);
    for free in [("east/b", "/x/1"), ("east/a", "/y"), ("east/?", "/x/1")] {
        assert_eq!(ask(&world, free.0, free.1, 0), None, "{free:?}");
    }
    for path in ["/x/2", "/%78/2", "//x/2", "/y/../x/2"] {
        assert!(ask(&world, "west/a", path, 0).is_some(), "{path}");
    }
}

#[test]
fn a_caller_over_its_own_limit_consumes_no_tokens_of_other_limits() {
    let limits = json!([
        {"requests": 3, "per": "1m", "burst": 3},
        {"requests": 1, "per": "1m", "burst": 1, "each": "identity"},
    ]);
    let world = limited("g1@10.0.0.1:1", limits);
    let greedy = (0..9).filter(|_| ask(&world, "east/a", "/", 0).is_none()).count();
    assert_eq!(greedy, 1);
    assert_eq!(ask(&world, "east/b", "/", 0), None);
}

#[test]
fn callers_beyond_the_tracked_maximum_are_still_rate_limited() {
    let limit = json!([{"requests": 1, "per": "1m", "burst": 1, "each": "identity"}]);
    let world = limited("g1@10.0.0.1:1", limit);
    let ask = |caller: usize, ms| ask(&world, &format!("east/w{caller}"), "/", ms).is_none();
    let served = (0..1_000).filter(|caller| ask(*caller, 0)).count();
    assert_eq!(served, 1_000);
    assert_eq!((0..1_000).filter(|caller| ask(*caller, 0)).count(), 0);
    let served = (0..20_000).filter(|caller| ask(*caller, 0)).count();
    assert!(served < limits::RATE_BUCKETS_MAX, "{served}");
    assert!((0..1_000).all(|caller| ask(caller, 120_000)), "the time has given all back");
}

#[test]
fn a_growing_share_grants_no_burst_and_clears_the_debt_of_the_smaller_one() {
    for each in [None, Some("identity")] {
        let mut limit = json!({"requests": 10, "per": "1s", "burst": 10, "scope": "Federation"});
        each.iter().for_each(|each| limit["each"] = json!(each));
        let world = limited("g1@10.0.0.1:1", json!([limit]));
        let service = parse("b/reviews");
        let entry = world.snapshot.traffic.get(&service).expect("an entry");
        let limit = &entry.limits.as_ref().expect("limits").value[0];
        let limiter = &world.runtime.service(&service).expect("a policy").limiters[0];
        let served = |ms| (0..20).filter(|_| ask(&world, "east/a", "/", ms).is_none()).count();
        // A share of 1 %: one request in ten seconds.
        limiter.set_share(limit, WHOLE / 100, world.now);
        assert_eq!(served(0), 1, "{each:?}");
        limiter.set_share(limit, WHOLE, world.now);
        assert_eq!(served(0), 0, "{each:?}");
        // The next request is allowed after 0.2 s, not after ten seconds.
        assert_eq!((1..=10).map(|tenth| served(100 * tenth)).sum::<usize>(), 9, "{each:?}");
    }
}

/// Three endpoints with this CPU utilization, of which one fails its health check.
fn use_cpu(world: &mut World, percent: u32) {
    let usage = EndpointUsage { cpu_percent: Some(percent), memory_percent: Some(99) };
    world.table.usage.insert(parse("b/reviews"), usage);
}

#[test]
fn busy_endpoints_are_rate_limited_per_endpoint_until_a_minute_later() {
    let limit = json!({
        "requests": 10, "per": "1s", "burst": 1, "each": "endpoint", "above": { "cpuPercent": 80 },
    });
    let mut world = limited("g1@10.0.0.1:1", json!([limit]));
    for line in [
        "endpoint b/reviews 10.0.1.1 80=80 healthy",
        "endpoint b/reviews 10.0.1.2 80=80",
        "endpoint b/reviews 10.0.1.3 80=80 unhealthy",
    ] {
        assert_eq!(world.run(line), "");
    }
    let served = |world: &World, from_ms: u64| {
        (0..1_000).filter(|ms| ask(world, "east/a", "/", from_ms + ms).is_none()).count()
    };
    assert_eq!(served(&world, 0), 1_000, "nobody says how busy they are");
    assert_eq!(services_without_usage(&world.snapshot, &world.table).count(), 1);
    let memory = EndpointUsage { cpu_percent: None, memory_percent: Some(99) };
    world.table.usage.insert(parse("b/reviews"), memory);
    assert_eq!(
        services_without_usage(&world.snapshot, &world.table).count(),
        1,
        "the limit is of CPU"
    );
    use_cpu(&mut world, 80);
    assert_eq!(served(&world, 1_000), 1_000);
    assert_eq!(services_without_usage(&world.snapshot, &world.table).count(), 0);
    use_cpu(&mut world, 81);
    assert!((20..=22).contains(&served(&world, 2_000)), "two endpoints serve");
    use_cpu(&mut world, 20);
    assert!((20..=22).contains(&served(&world, 61_000)));
    assert_eq!(served(&world, 63_000), 1_000);
}

#[test]
fn a_service_with_no_healthy_endpoint_is_not_reported_as_unmeasured() {
    let limit = json!({ "requests": 10, "per": "1s", "burst": 1, "above": { "cpuPercent": 80 } });
    let mut world = limited("g1@10.0.0.1:1", json!([limit]));
    assert_eq!(world.run("endpoint b/reviews 10.0.1.3 80=80 unhealthy"), "");
    assert_eq!(services_without_usage(&world.snapshot, &world.table).count(), 0);
}

/// Returns a function that decides whether a flow's datagram, at a given millisecond, passes a
/// limit of 10,000 bytes per second.
fn limited_flow() -> impl Fn(bytes::DatagramDirection, usize, u64) -> bool {
    let limit = json!([{"requests": 10_000, "unit": "bytes", "per": "1s", "burst": 1}]);
    let world = limited("g1@10.0.0.1:1", limit);
    let service = parse("b/reviews");
    let caller = CallerInfo {
        identity: None,
        cluster: parse("east"),
        address: None,
        has_certificate: false,
    };
    let flow = bytes::DatagramLimiter::default();
    move |towards, bytes, ms| {
        let operation = Operation { service: &service, backend: &service, http: None };
        let call = Call { caller: &caller, operation, headers: None };
        let now = world.now + Duration::from_millis(ms);
        flow.admit(world.view(), &call, (bytes, towards), now)
    }
}

#[test]
fn datagrams_within_a_byte_limit_get_their_responses() {
    use bytes::DatagramDirection::{Caller, Service};
    for (bytes, count) in [(100, 50), (2_500, 2)] {
        let passes = limited_flow();
        let asked = (0..1_000).step_by(5).filter(|ms| passes(Service, bytes, *ms));
        let answered: Vec<bool> = asked.map(|ms| passes(Caller, bytes, ms + 1)).collect();
        assert_eq!(answered, vec![true; count]);
    }
}

#[test]
fn responses_beyond_the_limit_do_not_block_the_callers_datagrams() {
    let passes = limited_flow();
    let mut liveness = 0;
    for ms in 0..10_000 {
        if ms % 7 == 0 {
            passes(bytes::DatagramDirection::Caller, 100, ms);
            passes(bytes::DatagramDirection::Caller, 100, ms);
        }
        liveness += u32::from(ms % 100 == 99 && passes(bytes::DatagramDirection::Service, 10, ms));
    }
    assert!(liveness >= 10, "{liveness} of 100");
}

#[test]
fn pending_responses_exceed_a_limit_by_at_most_one_second_of_bytes() {
    let passes = limited_flow();
    assert!((0..200).all(|ms| passes(bytes::DatagramDirection::Service, 1, ms)));
    let answered = (0..200).filter(|_| passes(bytes::DatagramDirection::Caller, 1_200, 200));
    assert_eq!(answered.count(), 9);
}

#[test]
fn only_http_callers_are_referred_to_retry_after() {
    let request = HttpRequest::new("GET", "/", None, &[]);
    let cases =
        [("requests", Some(request), "in `Retry-After`"), ("connections", None, "try again later")];
    for (unit, http, advice) in cases {
        let limit = json!({"requests": 1, "unit": unit, "per": "1s", "burst": 1});
        let world = limited("g1@10.0.0.1:1", json!([limit]));
        let caller = CallerInfo {
            identity: None,
            cluster: parse("east"),
            address: None,
            has_certificate: false,
        };
        let service = parse("b/reviews");
        let operation = Operation { service: &service, backend: &service, http };
        let call = Call { caller: &caller, operation, headers: None };
        let admit = || acquire(world.view(), &call, world.now, || Ok::<_, RateLimited>(()));
        assert_eq!(admit(), Ok(()));
        let text = admit().expect_err("the burst is used up").refusal.text;
        assert!(text.ends_with(advice), "{text}");
    }
}
