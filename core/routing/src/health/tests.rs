use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::report::{DeadPort, HealthSummary};
use rialto_types::resource::service::Transport;

use crate::health::check::{ActiveHealthCheck, Config, HealthCheckEvent as CheckEvent};
use crate::health::{
    EndpointOutcome, EndpointRef, GatewayState, Health, HealthEvent, HealthNotice, HealthReport,
    PathStats, PeerRef, shared_addresses,
};
use crate::limits;
use crate::testing::transcript;
use crate::testing::world::{World, parse};

#[test]
fn transcripts() {
    transcript::check("health", || {
        let mut world = World::new();
        move |line| world.run(line)
    });
}

#[test]
fn unknown_endpoints_are_not_reported_as_zero_endpoints() {
    let mut world = World::from_script("service books/details ports=9080/http clusters=east");
    let reported =
        |world: &World| world.health.local_summaries(&world.snapshot, &world.table, world.now);
    assert_eq!(reported(&world).len(), 1);
    world.table.epoch = 0;
    assert_eq!(reported(&world), []);
}

const ONE_ADDRESS: &str = "own east
    endpoint a/mine 10.1.1.1 80=80
    endpoint b/ledger 10.1.1.1 80=80
    endpoint c/other-port 10.1.1.1 80=81
    ejects a/mine errors=1 for=30s";

#[test]
fn a_service_neither_ejects_nor_sets_the_rules_for_anothers_endpoint() {
    let ejected_after_error_of = |service: &str| {
        let script = format!("{ONE_ADDRESS}\noutcome 10.1.1.1:80 5xx of={service}");
        let World { health, now, .. } = World::from_script(&script);
        ["a/mine", "b/ledger"].map(|name| {
            let outliers = health.outliers(&parse(name), Transport::Tcp);
            outliers.ejected_until(parse("10.1.1.1:80"), now).is_some()
        })
    };
    assert_eq!(ejected_after_error_of("a/mine"), [true, false]);
    assert_eq!(ejected_after_error_of("b/ledger"), [false, false]);
}

#[test]
fn an_address_and_port_of_two_workspaces_is_reported() {
    let table = World::from_script(ONE_ADDRESS).table;
    let finding = |owner_of_b: &str| {
        let owners = [("a", "one"), ("b", owner_of_b)].map(|it| (parse(it.0), parse(it.1)));
        shared_addresses(&owners.into_iter().collect(), &table)
    };
    assert_eq!(finding("one"), None);
    let text = finding("two").expect("a finding").text;
    assert!(text.ends_with(": 10.1.1.1:80 (a/mine and b/ledger)"), "{text}");
}

#[test]
fn an_ejection_by_another_worker_applies_here_and_counts_toward_the_next() {
    let now = World::new().now;
    let mut health = Health::default();
    let address = parse("10.1.1.1:80");
    let transport = Transport::Tcp;
    let service = &parse("b/s");
    let endpoint = EndpointRef { service, transport, address };
    let duration = limits::EJECTION_TIME_DEFAULT;
    health.observe(HealthEvent::EjectedElsewhere { endpoint, duration }, now);
    // The ejection is reported once, by the worker that observed it.
    assert_eq!(health.poll_notice(), None);
    let until = now + duration;
    assert_eq!(health.outliers(service, transport).ejected_until(address, now), Some(until));
    // A late notification does not extend the ejection.
    health.observe(HealthEvent::EjectedElsewhere { endpoint, duration }, now + duration / 2);
    assert_eq!(health.outliers(service, transport).ejected_until(address, now), Some(until));

    health.handle_timeout(until);
    assert_eq!(health.poll_notice(), Some(HealthNotice::EndpointReturned { transport, address }));
    health.observe(HealthEvent::Endpoint { endpoint, outcome: EndpointOutcome::Reset }, until);
    let ejected = HealthNotice::EndpointEjected {
        service: service.clone(),
        transport,
        address,
        duration: 2 * duration,
    };
    assert_eq!(health.poll_notice(), Some(ejected));
}

#[test]
fn a_peer_behind_a_very_long_queue_is_down_after_ten_idle_seconds() {
    let mut world = World::from_script("peer west west-1 connected rtt=4s\nat 9s");
    world.run("timeout");
    let peer = PeerRef { cluster: &parse("west"), gateway: &parse("west-1") };
    assert_eq!(world.health.gateway_state(peer), GatewayState::Up { rtt: Duration::from_secs(4) });
    world.run("at 10s");
    world.run("timeout");
    assert_eq!(world.health.gateway_state(peer), GatewayState::Down);
}

#[test]
fn a_report_holds_while_its_gateway_responds_and_then_gives_way_to_the_others() {
    let mut world = World::from_script(
        "peer west west-0 connected
         peer west west-1 connected
         summary west books/db 5432 2/2 from=west-0
         summary west books/db 5432 0/2 from=west-1",
    );
    let usable = |world: &World, after_s| {
        let now = world.now + Duration::from_secs(after_s);
        let summary = world.health.peer_summary(&parse("west"), &parse("books/db"), 5432, now);
        summary.map(|(counts, _)| counts.usable)
    };
    assert_eq!(usable(&world, 3_600), Some(2));
    world.run("peer west west-0 lost");
    assert_eq!(usable(&world, 3_600), Some(0));
    world.run("peer west west-1 lost");
    assert_eq!([usable(&world, 4), usable(&world, 5)], [Some(0), None]);
    world.run("peer west west-0 heard");
    assert_eq!(usable(&world, 3_600), Some(2));
}

/// The healthy endpoints of some ports of one service. A port without any is dead.
fn report_of(ports: &BTreeMap<u16, u32>) -> HealthReport {
    let summary = |(&port, &healthy)| HealthSummary {
        service: parse("b/s"),
        port,
        healthy,
        total: 2,
        utilization_percent: None,
    };
    let dead = ports.iter().filter(|(_, healthy)| **healthy == 0);
    let dead = dead.map(|(&port, _)| DeadPort { service: parse("b/s"), port });
    HealthReport::new(ports.iter().map(summary).collect(), dead.collect())
}

#[test]
fn a_delta_names_only_the_ports_that_changed() {
    let mut ports: BTreeMap<u16, u32> = (1..1_000).map(|port| (port, port.into())).collect();
    let earlier = report_of(&ports);
    ports.insert(7, 0);
    ports.remove(&8);
    let json = serde_json::to_string(&report_of(&ports).delta_from(&earlier)).expect("JSON");
    let expected = concat!(
        r#"{"changed":[{"service":"b/s","port":7,"healthy":0,"total":2}],"#,
        r#""removed":[["b/s",8]],"died":[{"service":"b/s","port":7}]}"#
    );
    assert_eq!(json, expected);
}

proptest! {
    #[test]
    fn deltas_lead_from_any_report_to_any_other(all in prop::collection::vec(prop::collection::btree_map(0..8_u16, 0..3_u32, 0..8), 0..8)) {
        let mut received = HealthReport::default();
        for ports in &all {
            let report = report_of(ports);
            received.apply(report.delta_from(&received));
            prop_assert_eq!(&received, &report);
        }
    }
}

proptest! {
    /// For any sequence of events, time can always advance, and no expired deadline remains that
    /// would make the owner's loop spin.
    #[test]
    fn no_deadline_stays_in_the_past(steps in prop::collection::vec((0..11_u32, 0..3_u8, 0..20_000_u64), 0..60)) {
        let mut now = World::new().now;
        let mut health = Health::default();
        let (transport, cluster): (_, ClusterName) = (Transport::Udp, parse("west"));
        for (what, which, wait_ms) in steps {
            let gateway: InstanceId = parse(&format!("west-{which}"));
            let peer = PeerRef { cluster: &cluster, gateway: &gateway };
            let address = parse(&format!("10.0.0.{which}:80"));
            let rtt = Duration::from_millis(wait_ms / 10);
            let path = PathStats { rtt, pto: rtt * 3 };
            let summaries = [HealthSummary { service: parse("b/s"), port: 80, healthy: 1, total: 2, utilization_percent: None }];
            let endpoint = EndpointRef { service: &summaries[0].service, transport, address };
            let report = &Arc::new(report_of(&BTreeMap::from([(80 + u16::from(which), what)])));
            let event = match what {
                0 => HealthEvent::PeerConnected { peer, path },
                1 => HealthEvent::PeerChecked { peer, path, idle_time: rtt },
                2 => HealthEvent::PeerLost { peer },
                3 => HealthEvent::PeerDraining { peer },
                4 => HealthEvent::Summaries { cluster: &cluster, summaries: &summaries },
                5 => HealthEvent::Endpoint { endpoint, outcome: EndpointOutcome::Success },
                6 => HealthEvent::Endpoint { endpoint, outcome: EndpointOutcome::ServerError },
                7 => HealthEvent::Endpoint { endpoint, outcome: EndpointOutcome::ConnectFailure },
                8 => HealthEvent::EjectedElsewhere { endpoint, duration: 2 * rtt },
                9 => HealthEvent::PeerReport { peer, report },
                _ => HealthEvent::Endpoint { endpoint, outcome: EndpointOutcome::Reset },
            };
            health.observe(event, now);
            now += Duration::from_millis(wait_ms);
            health.handle_timeout(now);
            prop_assert!(health.poll_timeout().is_none_or(|next| next > now));
            while health.poll_notice().is_some() {}
        }
        now += Duration::from_secs(3_600);
        for _ in 0..10 {
            health.handle_timeout(now);
        }
        prop_assert_eq!(health.poll_timeout(), None);
    }

    /// A health check never probes twice within its interval, and health follows its results.
    #[test]
    fn a_health_check_respects_its_interval(results in prop::collection::vec((0..3_u8, 0..3_000_u64), 1..60)) {
        let mut now = World::new().now;
        let interval = Duration::from_secs(2);
        let mut check = ActiveHealthCheck::new(Config { interval, rise: 2, fall: 3 }, now);
        let mut last_probe = None;
        for (result, wait_ms) in results {
            check.handle_timeout(now);
            while let Some(event) = check.poll_event() {
                if event == CheckEvent::Probe {
                    prop_assert!(last_probe.is_none_or(|last| now >= last + interval));
                    last_probe = Some(now);
                }
            }
            match result {
                0 => check.handle_passed(now),
                1 => check.handle_failed(now),
                _ => {}
            }
            prop_assert!(check.poll_timeout().is_none_or(|due| due >= now));
            now += Duration::from_millis(wait_ms);
        }
    }
}
