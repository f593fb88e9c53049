use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord};

use super::*;

fn gateway() -> GatewayKey {
    GatewayKey { cluster: "east".parse().expect("valid"), id: "one".parse().expect("valid") }
}

fn report(number: u64) -> TrafficReport {
    let key = TrafficKey {
        service: "books/reviews".parse().expect("valid"),
        backend: None,
        cluster: None,
        caller: None,
    };
    let counts = TrafficCounts { requests: number, ..TrafficCounts::default() };
    let entries = vec![TrafficRecord { key, counts }];
    TrafficReport {
        epoch: 1,
        end_ms: 2_000 * number,
        span_ms: 2_000,
        entries,
        ..TrafficReport::default()
    }
}

fn mirror() -> TrafficReplica {
    TrafficReplica {
        name: "b".parse().expect("valid"),
        rings: MetricsStore::new(Instant::now()),
        epoch: 0,
        position: 0,
        last_response: None,
        is_unreachable: true,
    }
}

fn stored(rings: &MetricsStore, now: Instant) -> Vec<TrafficReport> {
    let reported = rings.reports_since(0, usize::MAX, now).reports;
    reported.iter().map(|it| TrafficReport::parse(&it.document).expect("a report")).collect()
}

#[tokio::test]
async fn a_mirror_fetches_new_reports_and_resets_when_its_node_restarts() {
    let start = Instant::now();
    let at = |number: u32| start + limits::TRAFFIC_INTERVAL * number;
    let (poller, member) = (TrafficStore::new(), MemberId::new(2).expect("not zero"));
    lock(&poller.replicas).insert(member, mirror());
    let fetch = async |from: &TrafficStore, now| {
        let TrafficReplica { epoch, position, .. } = lock(&poller.replicas)[&member];
        let reply = from.next_page(&TrafficRequest { epoch, position, replica_of: 0 }, now);
        poller.store_page(member, &reply, now).await;
        reply.intervals.len()
    };
    let mirrored = |now| stored(&lock(&poller.replicas)[&member].rings, now);
    let traffic = TrafficStore { epoch: 10, ..TrafficStore::new() };
    for number in 1..=3 {
        traffic.push(gateway(), &report(number.into()).to_json(), at(number)).expect("in order");
        assert_eq!(fetch(&traffic, at(number)).await, 1, "only what is new");
    }
    assert_eq!(mirrored(at(3)), [1, 2, 3].map(report));
    assert!(!lock(&poller.replicas)[&member].is_unreachable);

    // The node restarts: its sequence numbers reset, and the mirrored data stays.
    let traffic = TrafficStore { epoch: 11, ..TrafficStore::new() };
    for number in 3..=4 {
        traffic.push(gateway(), &report(number).to_json(), at(4)).expect("in order");
    }
    fetch(&traffic, at(4)).await;
    assert_eq!(mirrored(at(4)), [1, 2, 3, 4].map(report));
}

#[test]
fn an_invalid_report_is_not_stored() {
    let traffic = TrafficStore::new();
    let now = Instant::now();
    let refused = traffic.push(gateway(), b"{}", now);
    assert!(matches!(refused, Err(PushError::Invalid(_))));
    traffic.push(gateway(), &report(1).to_json(), now).expect("valid");
    let again = traffic.push(gateway(), &report(1).to_json(), now);
    assert!(matches!(again, Err(PushError::Refused(ReportRejected::OutOfOrder))));
}

#[tokio::test]
async fn an_unreachable_node_is_reported() {
    let traffic = TrafficStore::new();
    let member = MemberId::new(2).expect("not zero");
    lock(&traffic.replicas).insert(member, mirror());
    let window = traffic.merge_window(BTreeSet::new()).await;
    let gaps: Vec<_> = window.gaps().iter().map(|gap| gap.text.as_str()).collect();
    assert_eq!(gaps, ["node b has not responded: metrics of its gateways are missing"]);
}

#[test]
fn an_edge_reports_only_its_own_calls() {
    let identity = |path: &str| -> SpiffeId {
        format!("spiffe://east.rialto/ns/{path}").parse().expect("an identity")
    };
    let own = identity("shop/gateway/public");
    let mut sent = report(1);
    for caller in [identity("bank/sa/teller"), own.clone()] {
        let mut entry = sent.entries[0].clone();
        entry.key.caller = Some(caller);
        sent.entries.push(entry);
    }
    let traffic = TrafficStore::new();
    let now = Instant::now() + limits::TRAFFIC_INTERVAL;
    traffic.push_from_edge((gateway(), &own), &sent.to_json(), now).expect("in order");
    let reports = stored(&lock(&traffic.own), now);
    let entries = reports[0].entries.iter();
    let callers: Vec<_> = entries.map(|entry| entry.key.caller.clone()).collect();
    assert_eq!(callers, [Some(own)]);
}
