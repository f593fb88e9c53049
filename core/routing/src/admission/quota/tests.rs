use std::time::Duration;

use proptest::prelude::*;
use rialto_types::duration;
use rialto_types::quota::WHOLE;

use crate::testing::transcript;
use crate::testing::world::{World, parse};

use super::*;

pub(super) mod federation;

use federation::Federation;

#[test]
fn transcripts() {
    transcript::check("quota", || {
        let mut federation = None;
        move |line| run(&mut federation, line)
    });
}

/// `limit REQUESTS GATEWAY...`, `ask GATEWAY=REQUESTS...`, `cut`, `join`, `stop` and `start` with
/// gateways, `leader` (another one), `no leader`, `for TIME`.
fn run(held: &mut Option<Federation>, line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (subcommand, rest) = words.split_first().expect("a word");
    if *subcommand == "limit" {
        *held = Some(Federation::new(parse(rest[0]), &rest[1..]));
        return String::new();
    }
    let federation = held.as_mut().expect("`limit` comes first");
    match *subcommand {
        "ask" => rest.iter().for_each(|word| {
            let (name, requests) = word.split_once('=').expect("GATEWAY=REQUESTS");
            federation.ask(name, parse(requests));
        }),
        "cut" => rest.iter().for_each(|name| federation.connect(name, false)),
        "join" => rest.iter().for_each(|name| federation.connect(name, true)),
        "stop" => rest.iter().for_each(|name| federation.stop(name)),
        "start" => rest.iter().for_each(|name| federation.start(name)),
        "leader" => federation.elect(),
        "no" => federation.depose(),
        "for" => {
            let time = duration::parse(rest[0]).expect("a time");
            federation.pass(time);
            return federation.show(time);
        }
        other => panic!("`{other}`"),
    }
    String::new()
}

const GATEWAYS: [&str; 5] = ["east/g1", "east/g2", "west/g1", "west/g2", "vms/g1"];

/// An event in the federation.
#[derive(Debug, Clone)]
enum Event {
    Ask(usize, u32),
    Cut(usize),
    Join(usize),
    Stop(usize),
    Start(usize),
    /// There is no leader for a while, then a new one.
    Elect(u64),
    Die,
}

fn event() -> impl Strategy<Value = Event> {
    let gateway = 0..GATEWAYS.len();
    prop_oneof![
        4 => (gateway.clone(), 0..200_u32).prop_map(|(at, requests)| Event::Ask(at, requests)),
        1 => gateway.clone().prop_map(Event::Cut),
        2 => gateway.clone().prop_map(Event::Join),
        1 => gateway.clone().prop_map(Event::Stop),
        2 => gateway.prop_map(Event::Start),
        2 => (1..10_u64).prop_map(Event::Elect),
        1 => Just(Event::Die),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn total_quota_exceeds_the_limit_only_while_a_gateway_starts(
        events in prop::collection::vec((event(), 100..12_000_u64), 1..12),
    ) {
        let mut federation = Federation::new(100, &GATEWAYS);
        GATEWAYS.iter().for_each(|name| federation.ask(name, 50));
        federation.pass(Duration::from_secs(5));
        // The remaining time for which each newly started gateway may hold an equal share beyond
        // the limit.
        let mut starting_ms = [0_u64; GATEWAYS.len()];
        for (event, then_ms) in events {
            match event {
                Event::Ask(at, requests) => federation.ask(GATEWAYS[at], requests),
                Event::Cut(at) => federation.connect(GATEWAYS[at], false),
                Event::Join(at) => federation.connect(GATEWAYS[at], true),
                Event::Stop(at) => federation.stop(GATEWAYS[at]),
                Event::Start(at) => {
                    federation.start(GATEWAYS[at]);
                    starting_ms[at] = 12_000;
                }
                Event::Elect(seconds) => {
                    federation.depose();
                    federation.pass(Duration::from_secs(seconds));
                    federation.elect();
                }
                Event::Die => federation.depose(),
            }
            federation.served();
            federation.pass(Duration::from_millis(then_ms));
            let most = std::mem::take(&mut federation.most);
            let fifths = 5 + starting_ms.iter().filter(|left| **left > 0).count() as u64;
            starting_ms = starting_ms.map(|left| left.saturating_sub(then_ms));
            prop_assert!(u64::from(most) <= u64::from(WHOLE) * fifths / 5, "{most} after {event:?}");
            // Plus a burst, of which each gateway gets at least one request.
            let allowed = (100 * then_ms / 1_000 + 20) * fifths / 5 + 2 * GATEWAYS.len() as u64;
            let served = u64::from(federation.served());
            prop_assert!(served <= allowed, "{served} of {allowed} in {then_ms} ms");
        }
        // After recovery, the whole limit is usable again.
        for name in GATEWAYS {
            federation.connect(name, true);
            federation.start(name);
            federation.ask(name, 100);
        }
        if !federation.leads() {
            federation.elect();
        }
        federation.pass(Duration::from_secs(15));
        federation.served();
        federation.pass(Duration::from_secs(10));
        let served = federation.served();
        prop_assert!((950..=1_030).contains(&served), "{served}");
    }
}

#[test]
fn calls_within_an_equal_share_are_never_rejected_while_gateways_restart() {
    let gateways = ["west/g1", "west/g2"];
    for down in [Duration::from_millis(100), Duration::from_secs(3), Duration::from_secs(20)] {
        let mut federation = Federation::new(300, &gateways);
        federation.ask(gateways[0], 110);
        let mut passed = Duration::ZERO;
        let mut pass = |federation: &mut Federation, time| {
            federation.pass(time);
            passed += time;
        };
        pass(&mut federation, Duration::from_secs(10));
        for [stopped, other] in [gateways, ["west/g2", "west/g1"]] {
            federation.stop(stopped);
            federation.ask(stopped, 0);
            federation.ask(other, 110);
            pass(&mut federation, down);
            federation.start(stopped);
            federation.ask(stopped, 110);
            federation.ask(other, 0);
            pass(&mut federation, Duration::from_secs(10));
            federation.ask(stopped, 0);
            federation.ask(other, 110);
        }
        let asked = u32::try_from(passed.as_millis() * 110 / 1_000).expect("few");
        assert_eq!(federation.served(), asked, "down for {down:?}");
    }
}

#[test]
fn a_limit_is_shared_by_all_gateways_that_routes_may_send_its_calls_to() {
    let world = World::from_script(
        "cluster east
         cluster west
         cluster vms
         cluster other
         service b/reviews ports=80/http clusters=east
         service b/reviews-v2 ports=80/http clusters=west,vms
         service b/ratings ports=80/http clusters=other
         route b/reviews http to=b/reviews-v2*1",
    );
    let clusters = |service: &str| -> Vec<String> {
        let service = parse(service);
        enforcing_clusters(&world.snapshot, &service).into_iter().map(ToString::to_string).collect()
    };
    assert_eq!(clusters("b/reviews"), ["east", "vms", "west"]);
    assert_eq!(clusters("b/ratings"), ["other"]);
}
