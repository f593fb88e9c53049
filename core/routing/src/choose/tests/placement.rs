//! Zones, boundaries and spillover, measured over many calls.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::NamesEntry;

use crate::admission;
use crate::authorize::{Call, CallerInfo, Operation};
use crate::choose::boundary;
use crate::imports::relay_clusters;
use crate::testing::world::{World, parse};

#[test]
fn every_endpoint_gets_the_same_load_however_zones_are_filled() {
    for endpoints in ["abc", "abcccccccc", "aaab", "cc", "aabbccd"] {
        for gateways in ["a,b,c", "a,b", "a,a,b", "a"] {
            let mut world = with_zones(endpoints, "");
            let mut loads: BTreeMap<String, f64> = BTreeMap::new();
            for own in gateways.split(',') {
                world.run(&format!("zone {own} gateways={gateways}"));
                for (target, share) in shares(&mut world) {
                    *loads.entry(target).or_default() += share;
                }
            }
            let mean = loads.values().sum::<f64>() / endpoints.len() as f64;
            let is_even = loads.values().all(|load| (load / mean - 1.0).abs() < 0.15);
            assert!(is_even && loads.len() == endpoints.len(), "{endpoints} {gateways}: {loads:?}");
        }
    }
}

#[test]
fn zones_and_equal_weights_move_no_caller_with_affinity() {
    for policy in ["balance b/s ConsistentHash", "service b/s ports=80/http clusters=east sticky"] {
        let [mut plain, mut zoned] = ["", "weight=7"].map(|more| with_zones("aabbcc", more));
        zoned.run("zone a gateways=a,b,c");
        zoned.run("balance b/s Random zones=Strict");
        assert_eq!(plain.run(policy), zoned.run(policy));
        for (host, command) in (0..200).zip(["choose", "arrive"].iter().cycle()) {
            let call = format!("{command} b/s 80 from=10.7.0.{host}");
            assert_eq!(plain.run(&call), zoned.run(&call));
        }
    }
}

#[test]
fn zones_are_ignored_until_the_upgrade_is_finished() {
    let mut world = with_zones("ab", "");
    world.run("zone a gateways=a,b");
    assert_eq!(shares(&mut world).len(), 1);
    world.snapshot.names = Some(NamesEntry::new(parse("east"), None));
    assert_eq!(shares(&mut world).len(), 2);
}

#[test]
fn round_robin_follows_weights() {
    let mut world = with_zones("a", "weight=3");
    world.run("endpoint b/s 10.0.0.9 80=80 healthy");
    world.run("balance b/s RoundRobin");
    let light = (0..40).filter(|_| {
        world.run("serve b/s 80 10.0.0.9:80");
        world.run("choose b/s 80").contains("10.0.0.9")
    });
    assert!((9..=11).contains(&light.count()));
}

#[test]
fn a_rejecting_endpoint_gets_few_calls_although_it_is_heavy_or_alone_in_its_zone() {
    for algorithm in ["LeastRequest", "PeakEwma", "BackendUtilization"] {
        for (more, zones) in [("weight=9", "Ignore"), ("", "Balanced")] {
            let mut world = with_zones("a", more);
            world.run("endpoint b/s 10.0.0.9 80=80 healthy zone=b");
            world.run("zone a gateways=a,b");
            world.run(&format!("balance b/s {algorithm} zones={zones}"));
            world.run("serve b/s 80 10.0.0.0:80 times=30");
            world.run("answered 10.0.0.0:80 5xx");
            let shares = shares(&mut world);
            let other = shares.iter().find(|(target, _)| target.contains("10.0.0.9"));
            assert!(other.is_some_and(|it| it.1 > 0.6), "{algorithm} {zones}: {shares:?}");
        }
    }
}

#[test]
fn spillover_settles_at_the_threshold_although_reports_lag() {
    for (demand, lag_s) in [(1.2, 1), (1.2, 3), (3.0, 3), (1.5, 5)] {
        let used = local_utilization(demand, lag_s, 10);
        assert!(used[80..].iter().all(|it| (it - 0.8).abs() < 0.03), "{demand} {lag_s}: {used:?}");
        assert!(used.iter().all(|it| *it > 0.7), "{demand} {lag_s}: {used:?}");
    }
}

#[test]
fn requests_stay_if_their_cluster_has_room_or_no_other_has() {
    assert!(local_utilization(0.7, 1, 10).iter().all(|it| *it == 0.7));
    assert!(local_utilization(1.2, 1, 100)[99] > 1.1);
}

#[test]
fn a_cluster_is_full_if_it_rejects_but_not_for_one_wrong_report() {
    let percent = |lines: &[&str]| {
        let mut world = with_zones("aa", "");
        for line in ["balance b/s BackendUtilization"].iter().chain(lines) {
            world.run(line);
        }
        world.health.handle_utilization(&world.snapshot, &world.table, world.now);
        world.health.utilizations.percent(&parse("b/s"), &parse("east"))
    };
    assert_eq!(percent(&[]), None);
    let reports = ["reports b/s 10.0.0.0:80 0.1 1", "reports b/s 10.0.0.1:80 35 1"];
    assert_eq!(percent(&reports), Some(35));
    let rejections = ["serve b/s 80 10.0.0.0:80 times=9", "answered 10.0.0.0:80 5xx"];
    assert_eq!(percent(&rejections), Some(100));
}

#[test]
fn the_destination_refuses_a_call_from_beyond_the_boundary() {
    let mut world = with_zones("a", "");
    for line in ["cluster north region=eu", "cluster west region=us", "boundary b/s sameRegion"] {
        world.run(line);
    }
    let service = &parse("b/s");
    let reasons = ["east", "north", "west"].map(|from| {
        let cluster = parse(from);
        let caller = &CallerInfo { identity: None, cluster, address: None, has_certificate: false };
        let operation = Operation { service, backend: service, http: None };
        let call = Call { caller, operation, headers: None };
        admission::recheck(world.view(), &call, Transport::Tcp, 80).map_err(|it| it.reason)
    });
    assert_eq!(reasons, [Ok(()), Ok(()), Err("boundary")]);
}

#[test]
fn a_relay_beyond_a_boundary_is_avoided() {
    let mut world = with_zones("a", "");
    for (relay, region) in [("north", "eu"), ("west", "us")] {
        world.run(&format!("cluster {relay} region={region}"));
        world.snapshot.clusters.get_mut(relay).expect("added").relay = true;
    }
    let avoided = |world: &World| {
        let relays = relay_clusters(&world.snapshot, &parse("east"), false);
        boundary::avoided_relays(&world.snapshot, &parse("east"), &relays)
    };
    assert!(avoided(&world).is_empty());
    world.run("boundary b/s sameRegion");
    assert_eq!(avoided(&world), [parse("west")].into());
}

#[test]
fn an_edge_reaches_an_outbound_only_site_through_its_own_cluster() {
    let (mut world, own) = (with_zones("a", ""), parse("east"));
    world.run("cluster west region=eu gateways=g@192.0.2.1:9443");
    for relay in ["east", "west"] {
        world.snapshot.clusters.get_mut(relay).expect("added").relay = true;
    }
    assert_eq!(relay_clusters(&world.snapshot, &own, true), [parse("west")].into());
    let site = world.snapshot.clusters.get_mut("west").expect("added");
    site.gateways[0].address = GatewayAddress::OUTBOUND_ONLY;
    assert_eq!(relay_clusters(&world.snapshot, &own, false), [parse("west")].into());
    let relays = relay_clusters(&world.snapshot, &own, true);
    assert_eq!(relays, [parse("east"), parse("west")].into());
    world.run("cluster north");
    world.run("boundary b/s only=north");
    assert_eq!(boundary::avoided_relays(&world.snapshot, &own, &relays), [parse("west")].into());
}

/// Each letter is the zone of one endpoint.
fn with_zones(zones: &str, more: &str) -> World {
    let mut world = World::from_script("own east\ncluster east region=eu");
    world.run("service b/s ports=80/http clusters=east,west");
    for (at, zone) in zones.chars().enumerate() {
        world.run(&format!("endpoint b/s 10.0.0.{at} 80=80 healthy zone={zone} {more}"));
    }
    world
}

fn shares(world: &mut World) -> Vec<(String, f64)> {
    let output = world.run("spread b/s 80 GET / draws=2000");
    let lines = output.lines().filter_map(|line| line.trim().split_once(' '));
    lines.map(|(count, target)| (target.into(), parse::<f64>(count) / 2000.0)).collect()
}

/// The local cluster's load in each of 100 seconds, if its callers need `demand` of its capacity.
fn local_utilization(demand: f64, lag_s: usize, remote_percent: u16) -> Vec<f64> {
    let mut world = with_zones("a", "");
    world.run("cluster west gateways=w@10.2.0.1:7000");
    world.run("balance b/s BackendUtilization");
    let mut reports = VecDeque::from(vec![0.5; lag_s]);
    let second = |_| {
        let local = shares(&mut world).into_iter().find(|(target, _)| target.contains("local"));
        let used = demand * local.expect("some requests stay").1;
        reports.push_back(used.min(1.0));
        world.now += Duration::from_secs(1);
        world.run(&format!("reports b/s 10.0.0.0:80 {} 1", reports.pop_front().expect("pushed")));
        world.run(&format!("summary west b/s 80 1/1 used={remote_percent}"));
        world.health.handle_utilization(&world.snapshot, &world.table, world.now);
        used
    };
    (0..100).map(second).collect()
}
