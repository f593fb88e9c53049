use rialto_gateway_tunnel::{ConnectionStats, TransportKind};
use rialto_routing::outcome::Cause;
use rialto_types::id::InstanceId;
use rialto_types::snapshot::Snapshot;
use rialto_types::traffic::{TransportChoice, TransportReason, TunnelTransport};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::limits;
use crate::outbox::Outbox;

fn service(name: &str) -> ServiceName {
    format!("books/{name}").parse().expect("valid")
}

fn west() -> ClusterName {
    "west".parse().expect("valid")
}

fn count(
    traffic: &TrafficCounters,
    name: &str,
    ended: Outcome,
    latency_ms: u64,
) -> Rc<TrafficCounter> {
    let caller = "spiffe://east.rialto/ns/books/sa/console".parse().expect("an identity");
    let service = service(name);
    let cluster = west();
    let between = TrafficKeyRef {
        service: &service,
        backend: Some(&service),
        cluster: Some(&cluster),
        caller: Some(&caller),
    };
    let counter = traffic.counter(&between);
    counter.record_request(ended, Duration::from_millis(latency_ms));
    counter.add_bytes(1, 10);
    counter
}

fn report(traffic: &TrafficCounters, after: Duration) -> TrafficReport {
    traffic.take_report(&[], &Totals::default(), traffic.began + after)
}

/// Service, requests, errors, refused, bytes to the client; sorted.
fn rows(report: &TrafficReport) -> Vec<(String, u64, u64, u64, u64)> {
    let mut rows: Vec<_> = report
        .entries
        .iter()
        .map(|TrafficRecord { key, counts }| {
            let TrafficCounts { requests, errors, refused, bytes_to_client, .. } = *counts;
            (key.service.name.to_string(), requests, errors, refused, bytes_to_client)
        })
        .collect();
    rows.sort();
    rows
}

#[test]
fn a_report_covers_the_traffic_since_the_previous_report() {
    let traffic = TrafficCounters::new();
    count(&traffic, "reviews", Outcome::Served, 3);
    count(&traffic, "reviews", Outcome::Failed(Cause::BrokenResponse), 3);
    count(&traffic, "details", Outcome::Refused(Code::AccessDenied), 3);
    let first = report(&traffic, Duration::from_secs(2));
    let expect = [("details".to_owned(), 1, 0, 1, 10), ("reviews".to_owned(), 2, 1, 0, 20)];
    assert_eq!(rows(&first), expect);
    assert_eq!((first.end_ms, first.span_ms), (2_000, 2_000));
    let reviews = first.entries.iter().find(|entry| entry.counts.requests == 2).expect("there");
    assert_eq!(reviews.counts.latency.count(), 2);
    let details = first.entries.iter().find(|entry| entry.counts.refused == 1).expect("there");
    assert_eq!(details.counts.refused_by, BTreeMap::from([(Code::AccessDenied, 1)]));
    assert_eq!(TrafficReport::parse(&first.to_json()).expect("valid"), first);

    count(&traffic, "reviews", Outcome::Served, 3);
    let second = report(&traffic, Duration::from_millis(4_700));
    assert_eq!(rows(&second), [("reviews".to_owned(), 1, 0, 0, 10)]);
    assert_eq!((second.end_ms, second.span_ms), (4_700, 2_700));
    assert_eq!(rows(&report(&traffic, Duration::from_secs(6))), []);
    assert_eq!(traffic.count.get(), 0, "what nobody uses any more is given up");
}

#[test]
fn the_same_traffic_key_gets_the_same_counter() {
    let traffic = TrafficCounters::new();
    let service = service("reviews");
    let between = TrafficKeyRef { service: &service, backend: None, cluster: None, caller: None };
    let one = traffic.counter(&between);
    assert!(Rc::ptr_eq(&one, &traffic.counter(&between)));
    let cluster = west();
    let other = TrafficKeyRef { cluster: Some(&cluster), ..between };
    assert!(!Rc::ptr_eq(&one, &traffic.counter(&other)));
    // A flow that holds the counter can keep using it after a report.
    report(&traffic, Duration::from_secs(2));
    assert!(Rc::ptr_eq(&one, &traffic.counter(&between)));
}

#[test]
fn traffic_over_the_entry_limit_is_aggregated() {
    let traffic = TrafficCounters::new();
    for number in 0..limits::TRAFFIC_ENTRIES_MAX + 3 {
        count(&traffic, &format!("s{number}"), Outcome::Served, 3);
    }
    let report = report(&traffic, Duration::from_secs(2));
    assert_eq!(report.entries.len(), limits::TRAFFIC_ENTRIES_MAX);
    assert_eq!((report.other.requests, report.other.bytes_to_client), (3, 30));
    TrafficReport::parse(&report.to_json()).expect("within the bounds of a report");
}

#[test]
fn caller_side_error_codes_count_as_refused_not_failed() {
    for code in [Code::AccessDenied, Code::NotExported, Code::RequestMalformed] {
        assert_eq!(Outcome::from_error(code), Outcome::Refused(code), "{code}");
    }
    for code in [Code::NoHealthyEndpoint, Code::UpstreamFailed, Code::UpstreamTimeout] {
        assert!(matches!(Outcome::from_error(code), Outcome::Failed(_)), "{code}");
    }
}

#[test]
fn links_report_packet_counts_per_interval() {
    const LONG: TransportChoice =
        TransportChoice { by: TunnelTransport::Quic, because: TransportReason::LongPath };
    let traffic = TrafficCounters::new();
    let one = ConnectionId::next();
    let two = ConnectionId::next();
    let connection = |connection, round_trip_ms, packets_sent, packets_lost| ConnectionReport {
        peer: PeerId::new(west(), "far".parse().expect("valid")),
        connection,
        transport: TransportKind::Quic,
        preferred: LONG,
        address: ([127, 0, 0, 1], 1).into(),
        relay: None,
        dialled: true,
        borrowed: false,
        retired: false,
        streams: 0,
        idle_time: Duration::ZERO,
        stats: ConnectionStats {
            round_trip: Duration::from_millis(round_trip_ms),
            packets_sent,
            packets_lost,
            ..ConnectionStats::default()
        },
    };
    let links = |connections: &[ConnectionReport], seconds| {
        let now = traffic.began + Duration::from_secs(seconds);
        traffic.take_report(connections, &Totals::default(), now).links
    };
    let link = |connections, round_trip_us, packets_sent, packets_lost| LinkReport {
        cluster: west(),
        gateway: "far".parse::<InstanceId>().expect("valid"),
        connections,
        round_trip_us,
        packets_sent,
        packets_lost,
        relay: None,
        carried: Some(LONG),
    };
    let first = [connection(one, 40, 100, 1), connection(two, 42, 50, 0)];
    assert_eq!(links(&first, 2), [link(2, 40_000, 150, 1)]);
    // The first connection has closed, and its packets are not subtracted.
    assert_eq!(links(&[connection(two, 44, 80, 2)], 4), [link(1, 44_000, 30, 2)]);
    assert_eq!(links(&[], 6), []);
}

#[test]
fn totals_show_counters_and_a_histogram() {
    let traffic = TrafficCounters::new();
    let totals = std::sync::Arc::new(Totals::default());
    let owners = serde_json::json!({ "owners": { "workspaces": { "books": "shop" } } });
    let owners = serde_json::from_value(owners).expect("an entry");
    let snapshot = Snapshot::from_entries(Default::default(), [owners]);
    totals.set_caller_labels(&"east".parse().expect("a name"), &snapshot);
    count(&traffic, "reviews", Outcome::Served, 3);
    count(&traffic, "ledger", Outcome::Refused(Code::AccessDenied), 1);
    let failed = count(&traffic, "reviews", Outcome::Failed(Cause::BrokenResponse), 90);
    failed.set_exemplar(
        Outcome::Failed(Cause::BrokenResponse),
        TraceExemplar { id: 0xabc, latency: Duration::from_millis(90) },
    );
    for seconds in [2, 4] {
        traffic.take_report(&[], &totals, traffic.began + Duration::from_secs(seconds));
    }
    let mut registry = prometheus_client::registry::Registry::default();
    registry.register_collector(Box::new(std::sync::Arc::clone(&totals)));
    let text = rialto_wire::admin::encode_metrics(&registry);
    let labels = r#"service="books/reviews",backend="books/reviews",cluster="west""#;
    let labels = format!(r#"{labels},caller_cluster="east",caller_workspace="shop""#);
    for line in [
        format!("requests_total{{{labels},result=\"ok\"}} 1"),
        format!(
            "requests_total{{{labels},result=\"error\"}} 1 # {{trace_id=\"{:0>32}\"}} 0.09",
            "abc"
        ),
        format!("requests_total{{{labels},result=\"refused\"}} 0"),
        format!("request_bytes_total{{{labels},direction=\"to_service\"}} 2"),
        format!("request_bytes_total{{{labels},direction=\"to_caller\"}} 20"),
        format!("requests_refused_total{{{labels},code=\"RIA2002\"}} 1")
            .replace("reviews", "ledger"),
        format!("request_duration_seconds_sum{{{labels}}} 0.093"),
        format!("request_duration_seconds_count{{{labels}}} 2"),
        format!("request_duration_seconds_bucket{{le=\"0.0016\",{labels}}} 0"),
        format!("request_duration_seconds_bucket{{le=\"0.0032\",{labels}}} 1"),
        format!("request_duration_seconds_bucket{{le=\"+Inf\",{labels}}} 2"),
    ] {
        assert!(text.lines().any(|found| found == line), "no `{line}` in:\n{text}");
    }
}

#[test]
fn metrics_have_a_bounded_number_of_series() {
    let traffic = TrafficCounters::new();
    let totals = Totals::default();
    for number in 0..limits::TRAFFIC_METRICS_MAX + 5 {
        count(&traffic, &format!("s{number}"), Outcome::Served, 3);
    }
    traffic.take_report(&[], &totals, traffic.began + Duration::from_secs(2));
    assert_eq!(
        totals.by_labels.lock().len(),
        limits::TRAFFIC_METRICS_MAX + 1,
        "the rest is one more"
    );
}

#[tokio::test]
async fn reports_queue_for_the_control_plane_and_the_oldest_is_dropped() {
    let outbox = Rc::new(Outbox::new(limits::TRAFFIC_REPORTS_WAITING_MAX));
    let numbered = |end_ms| TrafficReport { end_ms, ..TrafficReport::default() };
    for number in 0..limits::TRAFFIC_REPORTS_WAITING_MAX as u64 + 2 {
        outbox.put(numbered(number));
    }
    for number in 2..limits::TRAFFIC_REPORTS_WAITING_MAX as u64 + 2 {
        assert_eq!(outbox.take().await.end_ms, number);
    }
    let local = tokio::task::LocalSet::new();
    local
        .run_until(async {
            let waiting = Rc::clone(&outbox);
            let taken = tokio::task::spawn_local(async move { waiting.take().await });
            let taken = AbortOnDropHandle::new(taken);
            tokio::task::yield_now().await;
            outbox.put(numbered(77));
            assert_eq!(taken.await.expect("no panic").end_ms, 77);
        })
        .await;
}

#[test]
fn pending_requests_are_reported_with_their_age_until_they_get_a_response() {
    let traffic = TrafficCounters::new();
    let counter = count(&traffic, "reviews", Outcome::Served, 1);
    let waiting_for = |at_s: u64, age_s: u64| {
        let entries = report(&traffic, Duration::from_secs(at_s)).entries;
        let age = Duration::from_secs(age_s);
        entries.iter().map(|entry| entry.counts.unanswered.count_at_least(age)).sum::<u64>()
    };
    let [first, second, quick] = [(); 3].map(|()| PendingRequestGuard::new(Rc::clone(&counter)));
    drop(quick);
    assert_eq!(waiting_for(2, 0), 0, "they may have just begun");
    assert_eq!(waiting_for(4, 2), 2);
    let later = PendingRequestGuard::new(Rc::clone(&counter));
    drop(first);
    assert_eq!(waiting_for(40, 30), 1);
    assert_eq!(waiting_for(42, 2), 2);
    drop((second, later));
    assert_eq!(waiting_for(44, 0), 0);
}
