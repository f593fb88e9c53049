use std::iter::empty;

use super::*;

fn entry(service: &str, requests: u64) -> TrafficRecord {
    let key = TrafficKey {
        service: format!("books/{service}").parse().expect("valid"),
        backend: None,
        cluster: None,
        caller: None,
    };
    TrafficRecord { key, counts: counts(requests) }
}

fn counts(requests: u64) -> TrafficCounts {
    TrafficCounts { requests, ..TrafficCounts::default() }
}

fn link(gateway: &str, connections: u32, round_trip_us: u64) -> LinkReport {
    LinkReport {
        cluster: "west".parse().expect("valid"),
        gateway: gateway.parse().expect("valid"),
        connections,
        round_trip_us,
        packets_sent: 10,
        packets_lost: 1,
        relay: None,
        carried: None,
    }
}

#[test]
fn merging_workers_combines_equal_entries_and_links_to_the_same_peer() {
    let first = TrafficReport {
        epoch: 7,
        end_ms: 4_000,
        span_ms: 2_000,
        entries: vec![entry("reviews", 1), entry("details", 2)],
        other: counts(3),
        links: vec![link("w1", 2, 900)],
    };
    let second = TrafficReport {
        epoch: 8,
        end_ms: 4_001,
        span_ms: 1_999,
        entries: vec![entry("reviews", 10)],
        other: counts(30),
        links: vec![link("w1", 1, 700), link("w2", 1, 800)],
    };
    let merged = merge(vec![first, second], empty());
    assert_eq!((merged.epoch, merged.end_ms, merged.span_ms), (7, 4_000, 2_000));
    assert_eq!(merged.entries, [entry("details", 2), entry("reviews", 11)]);
    assert_eq!(merged.other, counts(33));
    let of_both = LinkReport { packets_sent: 20, packets_lost: 2, ..link("w1", 3, 700) };
    assert_eq!(merged.links, [of_both, link("w2", 1, 800)]);
}

#[test]
fn entries_over_the_report_limit_are_aggregated_as_other() {
    let many = |from: usize, requests| TrafficReport {
        entries: (from..from + limits::TRAFFIC_ENTRIES_MAX)
            .map(|number| entry(&format!("s{number}"), requests))
            .collect(),
        span_ms: 1,
        ..TrafficReport::default()
    };
    let merged = merge(vec![many(0, 1), many(limits::TRAFFIC_ENTRIES_MAX - 3, 2)], empty());
    assert_eq!(merged.entries.len(), limits::TRAFFIC_ENTRIES_MAX);
    assert!(merged.entries.iter().all(|entry| entry.counts.requests >= 2));
    assert_eq!(merged.other.requests, (limits::TRAFFIC_ENTRIES_MAX - 3) as u64);
    TrafficReport::parse(&merged.to_json()).expect("the bridge takes it");
}

#[test]
fn calls_to_a_local_service_count_under_its_own_name() {
    let mut local = entry("reviews", 1);
    local.key.service = local.key.service.to_local();
    let report = TrafficReport { entries: vec![local, entry("reviews", 2)], ..Default::default() };
    assert_eq!(merge(vec![report], empty()).entries, [entry("reviews", 3)]);
}

#[test]
fn an_idle_worker_adds_its_connections_but_no_packets_and_no_old_round_trip() {
    let busy = TrafficReport { links: vec![link("w1", 2, 900)], ..TrafficReport::default() };
    let merged = merge(vec![busy], [link("w1", 1, 700), link("w2", 1, 800)].into_iter());
    let only_idle = LinkReport { packets_sent: 0, packets_lost: 0, ..link("w2", 1, 800) };
    assert_eq!(merged.links, [link("w1", 3, 900), only_idle]);
}
