use std::time::Duration;

use rialto_types::traffic::{BUCKETS, Histogram};

use super::*;

#[test]
fn counts_are_unpacked_unchanged() {
    let full = TrafficCounts {
        requests: u64::MAX,
        errors: 1,
        refused: 127,
        refused_by: [(Code::AccessDenied, 128), (Code::NotExported, 0)].into(),
        client_errors: 4,
        statuses: vec![(CallStatus::from([503, 14, 2003]), 1)].into(),
        bytes_from_client: 1 << 32,
        bytes_to_client: 6,
        latency: Histogram::from_counts([u64::MAX; BUCKETS]),
        unanswered: Histogram::from_counts(std::array::from_fn(|bucket| bucket as u64)),
    };
    let all = [full.clone(), TrafficCounts::default(), full];
    let list = PackedList::new(&all);
    assert_eq!(list.iter().count(), all.len());
    for (packed, counts) in list.iter().zip(all) {
        assert_eq!(packed.unpack(), counts);
        let (mut added, mut merged) = (counts.clone(), counts.clone());
        packed.add_to(&mut added);
        merged.merge(&counts);
        assert_eq!(added, merged);
    }
}

#[test]
fn usual_counts_take_a_few_dozen_bytes() {
    let mut counts = TrafficCounts { requests: 20, bytes_to_client: 40_000, ..Default::default() };
    (1..=20).for_each(|millis| counts.latency.record(Duration::from_millis(millis)));
    assert_eq!(PackedList::new([counts]).0.len(), 35);
}

#[test]
fn a_link_shares_its_path_until_that_changes() {
    let report = |connections, packets_sent| LinkReport {
        cluster: "west".parse().expect("a name"),
        gateway: "g1".parse().expect("an ID"),
        connections,
        round_trip_us: 20_000,
        packets_sent,
        packets_lost: 1,
        carried: None,
        relay: Some("hub".parse().expect("a name")),
    };
    let first = PackedLink::new(report(2, 10), None);
    let same = PackedLink::new(report(2, 11), Some(&first));
    assert!(Arc::ptr_eq(&first.path, &same.path));
    assert_eq!(same.unpack(), report(2, 11));
    assert_eq!(PackedLink::new(report(0, 12), Some(&same)).unpack(), report(0, 12));
}
