//! Property tests of load balancing, over all values and loads.

use std::fmt::Write;
use std::net::SocketAddr;

use proptest::prelude::*;
use rialto_types::id::ServiceName;

use crate::choose::{FlowKind, HttpRequest, RouteRequest, RouteTarget, choose};
use crate::testing::world::{World, parse};

fn world(endpoints: impl IntoIterator<Item = usize>, balance: &str) -> World {
    let mut lines =
        String::from("own east\ncluster east\nservice b/s ports=80/http clusters=east\n");
    for at in endpoints {
        writeln!(lines, "endpoint b/s 10.9.0.{at} 80=80 healthy").expect("a String");
    }
    World::from_script(&format!("{lines}balance b/s {balance}"))
}

fn chosen(world: &World, user: &str, draw: u64) -> SocketAddr {
    let World { snapshot, table, health, now, .. } = world;
    let service: ServiceName = parse("b/s");
    let headers = [("x-user", user.as_bytes())];
    let http = HttpRequest::new("GET", "/", None, &headers);
    let flow = FlowKind::Http(http);
    let request = RouteRequest { service: &service, port: 80, flow, caller: None, excluded: &[] };
    let choice = choose(snapshot, table, health, &request, *now, draw).expect("somebody serves");
    match choice.target {
        RouteTarget::Local { endpoint } => endpoint,
        RouteTarget::Remote { cluster, .. } => panic!("{cluster} does not export it"),
    }
}

proptest! {
    #[test]
    fn a_hash_key_moves_only_from_a_removed_endpoint_or_to_an_added_one(
        user in "[a-z0-9]{1,20}", count in 2..12_usize, changed in 0..12_usize, draws: [u64; 3],
    ) {
        let hash = "ConsistentHash header=x-user";
        let changed = changed % count;
        let all = world(0..count, hash);
        let fewer = world((0..count).filter(|at| *at != changed), hash);
        let [one, other, more] = draws.map(|draw| chosen(&all, &user, draw));
        prop_assert!(one == other && other == more);
        let without = chosen(&fewer, &user, draws[0]);
        let gone: SocketAddr = parse(&format!("10.9.0.{changed}:80"));
        prop_assert!(without == one || one == gone);
    }

    #[test]
    fn the_busiest_endpoint_gets_nothing_while_others_have_less(
        calls in prop::collection::vec(0..5_usize, 2..8), draw: u64,
    ) {
        let mut world = world(0..calls.len(), "LeastRequest");
        for (at, times) in calls.iter().enumerate() {
            let line = format!("serve b/s 80 10.9.0.{at}:80 times={times}");
            prop_assert_eq!(world.run(&line), "");
        }
        let most = calls.iter().max().expect("some");
        let is_alone = calls.iter().filter(|times| *times == most).count() == 1;
        let endpoint = chosen(&world, "", draw);
        let at = (0..calls.len()).find(|at| endpoint == parse(&format!("10.9.0.{at}:80")));
        prop_assert!(!is_alone || calls[at.expect("one of them")] < *most);
    }
}

#[test]
fn hash_keys_are_spread_evenly() {
    let world = world(0..5, "ConsistentHash header=x-user");
    let mut counts = std::collections::BTreeMap::<SocketAddr, u32>::new();
    for user in 0..5_000 {
        *counts.entry(chosen(&world, &format!("user-{user}"), 0)).or_default() += 1;
    }
    assert_eq!(counts.len(), 5);
    assert!(counts.values().all(|count| count.abs_diff(1_000) < 100), "{counts:?}");
}
