//! Property tests of session affinity, over all callers and federations.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use proptest::prelude::*;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::service::Transport;

use crate::choose::affinity::AffinityKey;
use crate::choose::{
    EndpointRequest, Excluded, FlowKind, RouteRequest, RouteTarget, choose, choose_endpoint,
};
use crate::testing::world::{World, parse};

/// Enough callers to detect a share that is off by a tenth.
const CALLERS: u32 = 4_000;

fn callers() -> impl Iterator<Item = IpAddr> {
    (0..CALLERS).map(|nth| Ipv4Addr::from_bits(0x0a64_0000 + nth).into())
}

/// Cluster `east` with this many endpoints of the sticky `b/s`; the `more` lines come before them.
fn east(endpoints: usize, more: &str) -> World {
    let mut lines =
        format!("own east\nservice b/s ports=80/tcp clusters=east,west sticky\n{more}\n");
    for at in 0..endpoints {
        writeln!(lines, "endpoint b/s 10.9.0.{at} 80=8080 healthy").expect("a String");
    }
    World::from_script(&lines)
}

fn address(at: usize) -> SocketAddr {
    parse(&format!("10.9.0.{at}:8080"))
}

/// A caller's destination, in a form that outlives the fixture.
#[derive(Debug, Clone, PartialEq)]
struct Place {
    backend: ServiceName,
    /// Set if the destination is in another cluster.
    cluster: Option<ClusterName>,
    endpoint_or_gateway: SocketAddr,
}

fn near(world: &World, caller: IpAddr, excluded: &[Excluded<'_>], draw: u64) -> Place {
    let World { snapshot, table, health, now, .. } = world;
    let service = &parse("b/s");
    let caller = Some(caller);
    let request = RouteRequest { service, port: 80, flow: FlowKind::TCP, caller, excluded };
    let choice = choose(snapshot, table, health, &request, *now, draw).expect("somebody serves");
    let (cluster, endpoint_or_gateway) = match choice.target {
        RouteTarget::Local { endpoint } => (None, endpoint),
        RouteTarget::Remote { cluster, address, .. } => (Some(cluster.clone()), address),
    };
    Place { backend: choice.backend.clone(), cluster, endpoint_or_gateway }
}

fn far(world: &World, caller: IpAddr, draw: u64) -> SocketAddr {
    let World { snapshot, table, health, now, .. } = world;
    let service: ServiceName = parse("b/s");
    let affinity = Some(AffinityKey::of(caller, &service));
    let dialled = &service;
    let excluded = &[];
    let service = &service;
    let transport = Transport::Tcp;
    let request = EndpointRequest { dialled, service, transport, port: 80, affinity, excluded };
    choose_endpoint(snapshot, table, health, &request, *now, draw).expect("an endpoint")
}

/// How many callers each choice gets.
fn spread<T: Ord>(choice: impl Fn(IpAddr) -> T) -> BTreeMap<T, u32> {
    let mut counts = BTreeMap::new();
    callers().for_each(|caller| *counts.entry(choice(caller)).or_default() += 1);
    counts
}

/// The tolerance is 2 % of all callers; the callers are the same in every run.
fn check_share(count: u32, percent: u32) {
    let wanted = CALLERS * percent / 100;
    assert!(count.abs_diff(wanted) < CALLERS / 50, "{count} of {CALLERS}, expected {wanted}");
}

proptest! {
    #[test]
    fn a_caller_gets_the_same_endpoint_regardless_of_the_random_draw(
        caller: Ipv4Addr, draws: [u64; 4], endpoints in 1..9_usize,
    ) {
        let world = east(endpoints, "");
        let caller = IpAddr::V4(caller);
        let first = near(&world, caller, &[], draws[0]);
        for draw in draws {
            prop_assert_eq!(&near(&world, caller, &[], draw), &first);
            // A caller that another cluster's gateway sends here gets the same endpoint.
            prop_assert_eq!(far(&world, caller, draw), first.endpoint_or_gateway);
        }
    }

    #[test]
    fn removing_an_endpoint_moves_only_its_own_callers(
        caller: Ipv4Addr, endpoints in 2..9_usize, lost in 0..9_usize,
        how in prop::sample::select(vec!["removed", "unhealthy", "ejected", "tried"]),
    ) {
        let caller = IpAddr::V4(caller);
        let lost = lost % endpoints;
        let west = "cluster west gateways=w@10.2.0.1:7000\npeer west w connected\n\
                    summary west b/s 80 4/4";
        let before = near(&east(endpoints, west), caller, &[], 1);
        let mut world = east(endpoints, west);
        let mut excluded = Vec::new();
        match how {
            "removed" => {
                let endpoints = world.table.services.values_mut().next().expect("b/s");
                let before = &endpoints[..lost];
                let after = &endpoints[lost + 1..];
                *endpoints = [before, after].concat().into();
            }
            "unhealthy" => {
                let line = format!("endpoint b/s 10.9.0.{lost} 80=8080 unhealthy");
                prop_assert_eq!(world.run(&line), "");
            }
            "ejected" => {
                let line = format!("outcome 10.9.0.{lost}:8080 refused times=9");
                prop_assert_eq!(world.run(&line), "");
            }
            _ => excluded.push(Excluded::Endpoint(address(lost))),
        }
        let after = near(&world, caller, &excluded, 2);
        if before.endpoint_or_gateway == address(lost) {
            prop_assert_ne!(after.endpoint_or_gateway, address(lost));
        } else {
            prop_assert_eq!(after, before);
        }
    }

    #[test]
    fn adding_an_endpoint_moves_callers_only_to_it(
        caller: Ipv4Addr, endpoints in 1..9_usize,
    ) {
        let caller = IpAddr::V4(caller);
        let before = far(&east(endpoints, ""), caller, 0);
        let after = far(&east(endpoints + 1, ""), caller, 0);
        prop_assert!(after == before || after == address(endpoints));
    }

    #[test]
    fn growing_a_cluster_moves_callers_only_to_it(
        caller: Ipv4Addr, counts in prop::collection::vec(1..9_u32, 3), grown in 0..3_usize,
    ) {
        let caller = IpAddr::V4(caller);
        let before = near(&remote(&counts), caller, &[], 0);
        let mut more = counts;
        more[grown] += 5;
        let after = near(&remote(&more), caller, &[], 0);
        let is_grown = after.cluster == Some(parse(REMOTE[grown]));
        prop_assert!(after == before || is_grown, "{:?} after {:?}", after, before);
    }
}

const REMOTE: [&str; 3] = ["north", "vms", "west"];

/// Clusters of equal priority with these endpoint counts, and no local endpoints.
fn remote(counts: &[u32]) -> World {
    let mut lines = String::from("own east\nservice b/s ports=80/tcp clusters=");
    lines += &format!("{} sticky\n", REMOTE[..counts.len()].join(","));
    for (name, count) in REMOTE.iter().zip(counts) {
        writeln!(lines, "cluster {name} gateways={name}-1@10.2.0.1:7000,{name}-2@10.2.0.2:7000")
            .expect("a String");
        for gateway in 1..=2 {
            writeln!(lines, "peer {name} {name}-{gateway} connected").expect("a String");
        }
        writeln!(lines, "summary {name} b/s 80 {count}/{count}").expect("a String");
    }
    World::from_script(&lines)
}

#[test]
fn callers_are_spread_evenly_over_endpoints() {
    let world = east(5, "");
    let counts = spread(|caller| far(&world, caller, 0));
    assert_eq!(counts.len(), 5);
    counts.into_values().for_each(|count| check_share(count, 20));
}

#[test]
fn equal_priority_clusters_get_callers_in_proportion_to_their_endpoints() {
    let world = remote(&[1, 3, 6]);
    let counts = spread(|caller| near(&world, caller, &[], 0).cluster);
    for (name, percent) in REMOTE.iter().zip([10, 30, 60]) {
        check_share(counts[&Some(parse(name))], percent);
    }
}

#[test]
fn backends_get_callers_by_weight_and_a_shift_moves_as_few_as_possible() {
    let world = |weights: [u32; 2]| {
        let [one, two] = weights;
        World::from_script(&format!(
            "own east\n\
             service b/s ports=80/tcp clusters=east sticky\n\
             service b/v1 ports=80/tcp clusters=east\n\
             service b/v2 ports=80/tcp clusters=east\n\
             endpoint b/v1 10.9.1.1 80=80\n\
             endpoint b/v2 10.9.2.1 80=80\n\
             route b/s tcp to=b/v1*{one},b/v2*{two}"
        ))
    };
    let few = world([90, 10]);
    let many = world([60, 40]);
    let backend = |world: &World, caller| near(world, caller, &[], 0).backend;
    check_share(spread(|caller| backend(&few, caller))[&parse("b/v2")], 10);
    let moves = spread(|caller| (backend(&few, caller), backend(&many, caller)));
    let moved =
        |from: &str, to: &str| moves.get(&(parse(from), parse(to))).copied().unwrap_or_default();
    check_share(moved("b/v1", "b/v2"), 30);
    assert_eq!(moved("b/v2", "b/v1"), 0);
}

/// Each priority level gets the same share as without affinity, although the callers that spill
/// over are chosen deterministically.
#[test]
fn affinity_does_not_change_the_spillover_share() {
    let west = "cluster west gateways=w@10.2.0.1:7000\npeer west w connected\n\
                summary west b/s 80 2/2";
    let mut world = east(5, west);
    for at in 0..3 {
        assert_eq!(world.run(&format!("endpoint b/s 10.9.0.{at} 80=8080 unhealthy")), "");
    }
    let counts = spread(|caller| near(&world, caller, &[], 0).cluster);
    // Two of five endpoints, times the overprovisioning factor of 1.4.
    check_share(counts[&None], 56);
}

/// Gateways of different releases must agree, so a change to the hashing is a protocol change.
#[test]
fn affinity_hashing_is_stable_across_releases() {
    let key = |caller: &str| AffinityKey::of(parse(caller), &parse("b/s")).number();
    assert_eq!(key("::ffff:10.1.2.3"), key("10.1.2.3"));
    assert_ne!(key("10.1.2.3"), key("10.1.2.4"));
    assert_eq!(key("10.1.2.3"), 12_496_147_949_927_769_135);
    assert_eq!(far(&east(8, ""), parse("10.1.2.3"), 0), address(0));
}
