use std::time::Duration;

use proptest::prelude::*;

use super::*;

fn histogram(latencies_us: &[u64]) -> Histogram {
    let mut histogram = Histogram::default();
    for us in latencies_us {
        histogram.record(Duration::from_micros(*us));
    }
    histogram
}

fn entry(counts: TrafficCounts) -> TrafficRecord {
    let service: ServiceName = "books/reviews".parse().expect("valid");
    let key = TrafficKey {
        service: service.clone(),
        backend: Some(service),
        cluster: Some("west".parse().expect("valid")),
        caller: Some("spiffe://east.rialto/ns/books/sa/page".parse().expect("valid")),
    };
    TrafficRecord { key, counts }
}

#[test]
fn a_report_has_a_compact_encoding() {
    let latency = histogram(&[90, 250, 250, 70_000]);
    let counts = TrafficCounts {
        requests: 4,
        errors: 1,
        bytes_to_client: 9,
        latency,
        ..TrafficCounts::default()
    };
    let report = TrafficReport {
        epoch: 7,
        end_ms: 4_000,
        span_ms: 2_000,
        entries: vec![entry(counts)],
        ..TrafficReport::default()
    };
    expect_test::expect![[r#"{"epoch":7,"endMs":4000,"spanMs":2000,"entries":[{"service":"books/reviews","backend":"books/reviews","cluster":"west","caller":"spiffe://east.rialto/ns/books/sa/page","requests":4,"errors":1,"bytesToClient":9,"latency":[[0,1],[3,2],[19,1]]}]}"#]]
    .assert_eq(&String::from_utf8(report.to_json()).expect("text"));
    assert_eq!(TrafficReport::parse(&report.to_json()).expect("valid"), report);
}

#[test]
fn a_rejection_with_an_unknown_code_is_counted_without_the_code() {
    let reported = br#"{"epoch":1,"endMs":1,"spanMs":1,"other":
        {"requests":3,"refused":3,"refusedBy":{"RIA2002":1,"RIA2999":2}}}"#;
    let report = TrafficReport::parse(reported).expect("valid");
    assert_eq!(report.other.refused, 3);
    assert_eq!(report.other.refused_by, [(Code::AccessDenied, 1)].into());
    assert_eq!(report.clone().for_reader(Format::FIRST), report);
}

#[test]
fn invalid_reports_are_rejected() {
    let good =
        TrafficReport { epoch: 7, end_ms: 4_000, span_ms: 2_000, ..TrafficReport::default() };
    let bad = |change: &dyn Fn(&mut TrafficReport)| {
        let mut report = good.clone();
        change(&mut report);
        TrafficReport::parse(&report.to_json()).expect_err("must be refused").to_string()
    };
    let texts = [
        bad(&|report| report.span_ms = 0),
        bad(&|report| report.span_ms = u64::MAX),
        bad(&|report| {
            report.entries = vec![entry(TrafficCounts::default()); limits::TRAFFIC_ENTRIES_MAX + 1]
        }),
        bad(&|report| {
            report.entries = vec![entry(TrafficCounts { errors: 1, ..TrafficCounts::default() })]
        }),
        bad(&|report| report.other.refused = 1),
        TrafficReport::parse(br#"{"epoch":1,"endMs":1,"spanMs":1,"other":{"latency":[[41,1]]}}"#)
            .map_err(|error| std::error::Error::source(&error).expect("a cause").to_string())
            .expect_err("must be refused"),
    ];
    expect_test::expect![[r#"
        the traffic report spans 0 ms: expected 1 to 60000 ms
        the traffic report spans 18446744073709551615 ms: expected 1 to 60000 ms
        the traffic report has 1025 entries: expected at most 1024
        the traffic report has more errors and refusals than requests: books/reviews
        the traffic report has more errors and refusals than requests: the rest
        bucket 41 of a histogram: expected 0 to 40 at line 1 column 60
    "#]]
    .assert_eq(&(texts.join("\n") + "\n"));
}

#[test]
fn a_window_outside_the_retention_range_is_rejected() {
    let over = |seconds| {
        TrafficQuery { over: Some(Duration::from_secs(seconds)), ..TrafficQuery::default() }
            .window()
    };
    assert_eq!(over(300).expect("all that is kept"), Duration::from_secs(300));
    for seconds in [0, 301] {
        let problem = over(seconds).expect_err("not kept");
        assert_eq!(problem.code, Code::BadQuery);
        assert_eq!(problem.expected.as_deref(), Some("2s to 5m"));
    }
    assert_eq!(
        TrafficQuery::default().window().expect("the usual"),
        limits::TRAFFIC_WINDOW_DEFAULT
    );
}

#[test]
fn bucket_bounds_grow_evenly_and_exceed_every_timeout() {
    let bounds = Histogram::BOUNDS_US;
    for pair in bounds.windows(2) {
        let ratio = pair[1] as f64 / pair[0] as f64;
        assert!((1.40..1.43).contains(&ratio), "{pair:?}");
    }
    assert!(bounds[bounds.len() - 1] > 60_000_000);
}

#[test]
fn an_empty_histogram_has_no_quantile() {
    assert_eq!(Histogram::default().quantile_ms(0.5), None);
}

proptest! {
    #[test]
    fn a_latency_falls_within_the_bounds_of_its_bucket(us in 0u64..200_000_000) {
        let bucket = Histogram::bucket_of(Duration::from_micros(us));
        let bounds = Histogram::BOUNDS_US;
        prop_assert!(bounds.get(bucket).is_none_or(|upper| us <= *upper));
        prop_assert!(bucket.checked_sub(1).is_none_or(|lower| us > bounds[lower]));
    }

    #[test]
    fn merging_histograms_equals_recording_all_samples(
        one in prop::collection::vec(0u64..100_000_000, 0..50),
        two in prop::collection::vec(0u64..100_000_000, 0..50),
    ) {
        let mut merged = histogram(&one);
        merged.merge(&histogram(&two));
        let all: Vec<u64> = one.iter().chain(&two).copied().collect();
        prop_assert_eq!(&merged, &histogram(&all));
        prop_assert_eq!(merged.count(), all.len() as u64);
    }

    #[test]
    fn a_quantile_is_near_the_true_one(
        mut all in prop::collection::vec(100u64..60_000_000, 1..200),
        share in 0.01f64..1.0,
    ) {
        let found = histogram(&all).quantile_ms(share).expect("not empty");
        all.sort_unstable();
        let rank = (share * all.len() as f64).ceil() as usize;
        let exact = all[rank.clamp(1, all.len()) - 1] as f64 / 1_000.0;
        prop_assert!(found >= exact / 1.42 && found <= exact * 1.42, "{found} for {exact}");
    }

    #[test]
    fn quantiles_are_monotonic(
        all in prop::collection::vec(0u64..200_000_000, 1..200),
        one in 0f64..=1.0,
        two in 0f64..=1.0,
    ) {
        let histogram = histogram(&all);
        let low = one.min(two);
        let high = one.max(two);
        prop_assert!(histogram.quantile_ms(low) <= histogram.quantile_ms(high));
    }

    #[test]
    fn a_histogram_round_trips_through_text(all in prop::collection::vec(0u64..200_000_000, 0..50)) {
        let before = histogram(&all);
        let text = serde_json::to_string(&before).expect("text");
        let after: Histogram = serde_json::from_str(&text).expect("its own text");
        prop_assert_eq!(after, before);
    }

    #[test]
    fn arbitrary_bytes_are_parsed_or_rejected(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = TrafficReport::parse(&bytes);
    }

    #[test]
    fn every_truncation_of_a_report_is_rejected(cut in 0usize..1_000) {
        let latency = histogram(&[90, 250]);
        let counts = TrafficCounts { requests: 2, latency, ..TrafficCounts::default() };
        let report = TrafficReport { epoch: 1, end_ms: 2, span_ms: 2, entries: vec![entry(counts)], ..TrafficReport::default() };
        let whole = report.to_json();
        let cut = cut % whole.len();
        prop_assert!(TrafficReport::parse(&whole[..cut]).is_err());
    }
}

#[test]
fn an_unknown_transport_does_not_invalidate_a_report() {
    let link = |carried: &str| {
        let link = r#"{"cluster":"west","gateway":"g1","connections":2,"roundTripUs":300,
            "packetsSent":9,"packetsLost":0"#;
        serde_json::from_str::<LinkReport>(&format!("{link}{carried}}}")).expect("readable").carried
    };
    assert_eq!(link(""), None);
    let known = link(r#","carried":{"by":"tcp","because":"shortPath"}"#).expect("told");
    assert_eq!(known.to_string(), "tcp (short path)");
    let newer = link(r#","carried":{"by":"pigeon","because":"sunshine","since":4}"#);
    assert_eq!(newer.expect("told").to_string(), "other (other)");
}

#[test]
fn every_field_of_a_record_is_parsed_and_unknown_ones_are_skipped() {
    let known = serde_json::json!({
        "service": "a/b", "backend": "a/c", "cluster": "west", "caller": "spiffe://east/ns/a/sa/d",
        "requests": 9, "errors": 1, "refused": 3, "clientErrors": 4,
        "statuses": [[[404, 0, 0], 4], [[503, 0, 2999], 1]],
        "refusedBy": BTreeMap::from([(Code::AccessDenied, 2)]),
        "bytesFromClient": 5, "bytesToClient": 6, "latency": [[1, 7]], "unanswered": [[2, 8]],
    });
    let mut newer = known.clone();
    newer["later"] = 1.into();
    newer["refusedBy"]["RIA9999"] = 1.into();
    let record: TrafficRecord = serde_json::from_value(newer).expect("a record");
    assert_eq!(serde_json::to_value(record).expect("JSON"), known);
}

#[test]
fn a_report_with_too_many_statuses_keeps_the_first() {
    let statuses = Vec::from_iter((300..900).map(|http| ([http, 0, 0], 1)));
    let counts = serde_json::json!({ "requests": 600, "statuses": statuses });
    let counts: TrafficCounts = serde_json::from_value(counts).expect("counts");
    assert_eq!(counts.statuses.iter().count(), limits::TRAFFIC_STATUSES_MAX);
}

#[test]
fn a_starved_gateway_keeps_only_the_reasons_that_it_did_not_measure() {
    let shown = |by, because| TransportChoice { by, because }.without_measurements().to_string();
    assert_eq!(shown(TunnelTransport::Quic, TransportReason::LongPath), "quic (usual)");
    assert_eq!(shown(TunnelTransport::Tcp, TransportReason::LossyPath), "tcp (usual)");
    assert_eq!(shown(TunnelTransport::Tcp, TransportReason::UdpBlocked), "tcp (udp blocked)");
}
