use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::limits;
use proptest::prelude::*;
use rialto_types::error::Code;
use rialto_types::traffic::{
    Histogram, LinkReport, ReportingGap, Series, TrafficCounts, TrafficHistory,
    TrafficHistoryQuery, TrafficKey, TrafficQuery, TrafficRecord, TrafficReport, TransportChoice,
    TransportReason, TunnelTransport,
};

use super::*;

const STEP: Duration = limits::TRAFFIC_INTERVAL;

#[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
fn some_time() -> Instant {
    Instant::now()
}

fn gateway(text: &str) -> GatewayKey {
    let (cluster, id) = text.split_once('/').expect("CLUSTER/ID");
    GatewayKey { cluster: cluster.parse().expect("valid"), id: id.parse().expect("valid") }
}

fn service(name: &str) -> ServiceName {
    format!("books/{name}").parse().expect("valid")
}

fn key(name: &str, to: &str) -> TrafficKey {
    let service = service(name);
    TrafficKey {
        backend: Some(service.clone()),
        service,
        cluster: Some(to.parse().expect("valid")),
        caller: None,
    }
}

fn counts(requests: u64, errors: u64) -> TrafficCounts {
    let mut latency = Histogram::default();
    for _ in 0..requests {
        latency.record(Duration::from_millis(10));
    }
    TrafficCounts {
        requests,
        errors,
        latency,
        bytes_to_client: 100 * requests,
        ..TrafficCounts::default()
    }
}

/// The report of the `number`th interval of a gateway that began to count at `epoch`.
fn report(epoch: u64, number: u32, entries: Vec<(TrafficKey, TrafficCounts)>) -> TrafficReport {
    let entries = entries.into_iter().map(|(key, counts)| TrafficRecord { key, counts }).collect();
    TrafficReport {
        epoch,
        end_ms: u64::from(number) * 2_000,
        span_ms: 2_000,
        entries,
        ..TrafficReport::default()
    }
}

/// A federation in which time passes in steps.
struct World {
    start: Instant,
    step: u32,
    rings: MetricsStore,
    expected: BTreeSet<GatewayKey>,
    silent: Vec<UnreachableNode>,
}

impl World {
    fn new(expected: &[&str]) -> Self {
        let start = some_time();
        let expected = expected.iter().map(|text| gateway(text)).collect();
        Self { start, step: 0, rings: MetricsStore::new(start), expected, silent: Vec::new() }
    }

    fn now(&self) -> Instant {
        self.start + STEP * self.step
    }

    /// Advances one step, in which these gateways report this many requests and errors to `west`.
    fn pass(&mut self, reports: &[(&str, u64, u64)]) {
        self.step += 1;
        for (from, requests, errors) in reports {
            let entries = if *requests > 0 {
                vec![(key("reviews", "west"), counts(*requests, *errors))]
            } else {
                Vec::new()
            };
            let report = report(1, self.step, entries);
            self.rings.push(gateway(from), report, self.now()).expect("in order");
        }
    }

    fn window(&self) -> MetricsWindow {
        let rings = [&self.rings];
        let expected = self.expected.clone();
        let silent = self.silent.clone();
        MetricsWindow::merge(
            &WindowSources { stores: &rings, expected, unreachable: silent },
            self.now(),
        )
    }
}

/// The newest steps, oldest first; a dash is a gap.
fn newest(series: &Series, count: usize) -> String {
    let values = &series.requests_per_second;
    let text = values[values.len() - count..].iter().map(|value| match value {
        Some(value) => format!("{value:.1}"),
        None => "-".into(),
    });
    text.collect::<Vec<_>>().join(" ")
}

fn texts(gaps: &[ReportingGap]) -> Vec<&str> {
    gaps.iter().map(|gap| gap.text.as_str()).collect()
}

fn parsed(forwarded: &ForwardedReport) -> TrafficReport {
    TrafficReport::parse(&forwarded.document).expect("a report")
}

#[test]
fn reports_with_changing_keys_are_forwarded_unchanged_and_the_newest_as_it_arrived() {
    let start = some_time();
    let mut rings = MetricsStore::new(start);
    let mut sent = Vec::new();
    let steps = [("a b", 0), ("a b", 0), ("a b", 3), ("b a", 3), ("", 3), ("", 0), ("a", 0)];
    for (number, (services, other)) in (1..).zip(steps) {
        let entries = services.split_whitespace().zip(u64::from(number)..);
        let entries = entries.map(|(name, requests)| (key(name, "west"), counts(requests, 1)));
        let other = TrafficCounts { requests: other, ..TrafficCounts::default() };
        let report = TrafficReport { other, ..report(1, number, entries.collect()) };
        let document = serde_json::to_vec_pretty(&report).expect("JSON");
        let now = start + STEP * number;
        sent.push(report.clone());
        rings.push_with_document(&gateway("east/one"), report, &document, now).expect("in order");
        let page = rings.reports_since(0, usize::MAX, now);
        assert_eq!(page.reports.iter().map(parsed).collect::<Vec<_>>(), sent);
        assert_eq!(*page.reports[sent.len() - 1].document, document);
    }
}

#[test]
fn counts_of_two_gateways_are_summed() {
    let mut world = World::new(&["east/one", "east/two"]);
    for _ in 0..20 {
        world.pass(&[("east/one", 10, 1), ("east/two", 30, 0)]);
    }
    let window = world.window();
    let rates = window.rates(limits::TRAFFIC_WINDOW_DEFAULT, |_| true).expect("known");
    assert_eq!((rates.requests, rates.errors), (15 * 40, 15));
    assert!((rates.requests_per_second - 20.0).abs() < 1e-9);
    assert!((rates.error_share - 1.0 / 40.0).abs() < 1e-9);
    assert!((rates.bytes_per_second - 2_000.0).abs() < 1e-6);
    assert!((9.0..=12.8).contains(&rates.p95_ms.expect("requests")));
    assert_eq!(newest(&window.series(|_| true), 21), format!("-{}", " 20.0".repeat(20)));
    assert!(window.gaps().is_empty());
}

#[test]
fn rejections_are_listed_by_reason_and_only_for_reporting_gateways() {
    let mut world = World::new(&["east/one", "north/one"]);
    let refused = |denied, malformed| TrafficCounts {
        requests: denied + malformed,
        refused: denied + malformed,
        refused_by: BTreeMap::from([
            (Code::AccessDenied, denied),
            (Code::RequestMalformed, malformed),
        ]),
        ..TrafficCounts::default()
    };
    for step in 1..=20 {
        world.step += 1;
        let of_east = vec![(key("reviews", "west"), refused(4, 2))];
        let east = report(1, step, of_east);
        world.rings.push(gateway("east/one"), east, world.now()).expect("in order");
        if step <= 10 {
            let of_north = vec![(key("reviews", "west"), refused(100, 0))];
            let north = report(1, step, of_north);
            world.rings.push(gateway("north/one"), north, world.now()).expect("in order");
        }
    }
    let over = limits::TRAFFIC_WINDOW_DEFAULT;
    let all = world.window().refusals_by(over, |flow| Some(flow.from.to_string()));
    let reported: Vec<_> = all.into_iter().map(|((from, code), sums)| (from, code, sums)).collect();
    let expect = [
        ("east".to_string(), Code::AccessDenied, (60, 2.0)),
        ("east".to_string(), Code::RequestMalformed, (30, 1.0)),
    ];
    assert_eq!(reported.len(), expect.len(), "{reported:?}");
    for expected in expect {
        assert!(reported.contains(&expected), "{reported:?}");
    }
    // Another control plane node receives all the data that one has stored.
    let page = world.rings.reports_since(0, usize::MAX, world.now());
    let first = parsed(&page.reports[0]).entries[0].counts.clone();
    assert_eq!(first, refused(4, 2));
}

#[test]
fn a_series_can_be_trimmed_to_its_latest_steps() {
    let mut world = World::new(&["east/one"]);
    for _ in 0..20 {
        world.pass(&[("east/one", 10, 0)]);
    }
    let series = world.window().series(|_| true);
    let last = series.clone().keep_last(Duration::from_secs(5));
    assert_eq!(last.requests_per_second, series.requests_per_second[147..]);
    assert_eq!(last.p95_ms.len(), 3);
    assert_eq!(last.end_age_ms, series.end_age_ms);
    assert_eq!(series.clone().keep_last(Duration::from_secs(3_600)), series);
}

#[test]
fn a_gateway_that_stops_reporting_is_a_gap_and_not_zero() {
    let mut world = World::new(&["east/one", "north/one"]);
    for _ in 0..20 {
        world.pass(&[("east/one", 10, 0), ("north/one", 0, 0)]);
    }
    for _ in 0..5 {
        world.pass(&[("north/one", 0, 0)]);
    }
    let window = world.window();
    assert_eq!(window.rates(limits::TRAFFIC_WINDOW_DEFAULT, |_| true), None);
    let all = window.rates_by(limits::TRAFFIC_WINDOW_DEFAULT, |flow| Some(flow.from.clone()));
    assert_eq!(all.into_iter().collect::<Vec<_>>(), [("east".parse().expect("valid"), None)]);
    assert_eq!(newest(&window.series(|_| true), 7), "5.0 5.0 - - - - -");
    let gap = "gateway one of east has not reported its traffic for 10 s";
    assert_eq!(texts(window.gaps()), [gap]);
    assert_eq!(window.gaps()[0].silent_ms, Some(10_000));
    // Traffic that only north could carry is known to be zero.
    let north = |flow: &FlowSelector<'_>| flow.from.as_str() == "north";
    let rates = window.rates(limits::TRAFFIC_WINDOW_DEFAULT, north).expect("north reports");
    assert_eq!(rates.requests, 0);
    assert_eq!(newest(&window.series(north), 2), "0.0 0.0");
}

#[test]
fn one_of_two_gateways_not_reporting_leaves_a_sum_with_a_gap() {
    let mut world = World::new(&["east/one", "east/two"]);
    for _ in 0..20 {
        world.pass(&[("east/one", 10, 0), ("east/two", 10, 0)]);
    }
    for _ in 0..5 {
        world.pass(&[("east/two", 14, 0)]);
    }
    let window = world.window();
    let rates = window.rates(Duration::from_secs(10), |_| true).expect("two reports");
    assert!((rates.requests_per_second - 7.0).abs() < 1e-9);
    assert_eq!(newest(&window.series(|_| true), 6), "10.0 7.0 7.0 7.0 7.0 7.0");
    assert_eq!(window.gaps().len(), 1);
}

#[test]
fn a_gateway_that_was_removed_is_no_gap() {
    let mut world = World::new(&["east/two"]);
    for _ in 0..5 {
        world.pass(&[("east/one", 10, 0), ("east/two", 0, 0)]);
    }
    for _ in 0..5 {
        world.pass(&[("east/two", 0, 0)]);
    }
    let window = world.window();
    let rates = window.rates(Duration::from_secs(4), |_| true).expect("two reports");
    assert_eq!(rates.requests, 0);
    assert_eq!(newest(&window.series(|_| true), 6), "5.0 0.0 0.0 0.0 0.0 0.0");
    assert!(window.gaps().is_empty());
}

#[test]
fn without_reports_traffic_is_unknown() {
    let mut world = World::new(&["east/one"]);
    let since = Some(Duration::from_secs(9));
    world.silent = vec![UnreachableNode { node: "b".parse().expect("valid"), silent_for: since }];
    let window = world.window();
    assert_eq!(window.rates(limits::TRAFFIC_WINDOW_DEFAULT, |_| true), None);
    assert!(window.series(|_| true).requests_per_second.iter().all(Option::is_none));
    let gaps = [
        "node b has not responded for 9 s: metrics of its gateways are missing",
        "gateway one of east has not reported its traffic",
    ];
    assert_eq!(texts(window.gaps()), gaps);
}

#[test]
fn a_restart_is_a_gap_between_two_report_sequences() {
    let mut world = World::new(&["east/one"]);
    for _ in 0..3 {
        world.pass(&[("east/one", 10, 0)]);
    }
    world.step += 3;
    for number in 1..=3 {
        world.step += 1;
        let report = report(2, number, vec![(key("reviews", "west"), counts(4, 0))]);
        world.rings.push(gateway("east/one"), report, world.now()).expect("a new numbering");
    }
    let window = world.window();
    assert_eq!(newest(&window.series(|_| true), 10), "- 5.0 5.0 5.0 - - - 2.0 2.0 2.0");
    let late = report(1, 9, Vec::new());
    let refused = world.rings.push(gateway("east/one"), late, world.now());
    assert_eq!(refused, Err(ReportRejected::OutOfOrder));
}

#[test]
fn a_duplicate_or_late_report_is_rejected() {
    let mut world = World::new(&[]);
    world.pass(&[("east/one", 10, 0)]);
    world.pass(&[("east/one", 10, 0)]);
    for number in [1, 2] {
        let again = report(1, number, Vec::new());
        let refused = world.rings.push(gateway("east/one"), again, world.now());
        assert_eq!(refused, Err(ReportRejected::OutOfOrder));
    }
}

#[test]
fn retention_is_five_minutes() {
    let mut world = World::new(&["east/one"]);
    for _ in 0..400 {
        world.pass(&[("east/one", 2, 0)]);
    }
    let page = world.rings.reports_since(0, usize::MAX, world.now());
    assert!((150..=152).contains(&page.reports.len()), "{}", page.reports.len());
    let series = world.window().series(|_| true);
    assert_eq!(series.requests_per_second.len(), limits::TRAFFIC_STEPS);
    assert!(series.requests_per_second.iter().all(|value| *value == Some(1.0)));
}

#[test]
fn retention_shrinks_when_the_size_limit_is_exceeded() {
    let start = some_time();
    let mut rings = MetricsStore::new(start);
    let mut now = start;
    for number in 1..=150 {
        now = start + STEP * number;
        let entries = (0..1_024).map(|n| (key(&format!("s{n}"), "west"), counts(1, 0)));
        rings.push(gateway("east/one"), report(1, number, entries.collect()), now).expect("taken");
    }
    let page = rings.reports_since(0, usize::MAX, now);
    assert_eq!(page.reports.len(), limits::TRAFFIC_RING_ENTRIES_MAX / 1_024);
    assert_eq!(page.reports.last().map(|reported| parsed(reported).end_ms), Some(300_000));
}

#[test]
fn hours_of_clock_drift_do_not_mark_a_gateway_as_not_reporting() {
    let mut world = World::new(&["east/one"]);
    for number in 1..=10_000_u64 {
        world.step += 1;
        // The clock is 0.1 % slow: ten of these 20,000 seconds are lost by the end.
        let slow = TrafficReport { end_ms: number * 1_998, ..report(1, 0, Vec::new()) };
        world.rings.push(gateway("east/one"), slow, world.now()).expect("in order");
    }
    let window = world.window();
    assert_eq!(texts(window.gaps()), Vec::<&str>::new());
    assert_eq!(newest(&window.series(|_| true), 3), "0.0 0.0 0.0");
}

#[test]
fn a_link_keeps_its_packets_when_other_links_come_and_go() {
    let mut world = World::new(&["east/one"]);
    let link = |&(peer, packets_sent): &(&str, u64)| LinkReport {
        cluster: "west".parse().expect("valid"),
        gateway: peer.parse().expect("valid"),
        connections: 1,
        round_trip_us: 1,
        packets_sent,
        packets_lost: 0,
        carried: None,
        relay: None,
    };
    for links in [[("a", 600), ("b", 6)], [("b", 12), ("c", 60)], [("b", 24), ("c", 120)]] {
        world.step += 1;
        let links = links.iter().map(link).collect();
        let report = TrafficReport { links, ..report(1, world.step, Vec::new()) };
        world.rings.push(gateway("east/one"), report, world.now()).expect("in order");
    }
    let links = world.window().links(limits::TRAFFIC_WINDOW_DEFAULT);
    let rates = links.iter().map(|it| (it.to_gateway.as_str(), it.packets_per_second));
    assert_eq!(rates.collect::<Vec<_>>(), [("b", 7.0), ("c", 30.0)]);
}

#[test]
fn links_report_round_trip_time_and_loss() {
    let mut world = World::new(&["east/one"]);
    let link = |sent, lost, connections| LinkReport {
        cluster: "west".parse().expect("valid"),
        gateway: "far".parse().expect("valid"),
        connections,
        round_trip_us: 42_000,
        packets_sent: sent,
        packets_lost: lost,
        relay: None,
        carried: Some(TransportChoice {
            by: TunnelTransport::Tcp,
            because: TransportReason::UdpBlocked,
        }),
    };
    for (sent, lost) in [(100, 0), (300, 4)] {
        world.step += 1;
        let report =
            TrafficReport { links: vec![link(sent, lost, 2)], ..report(1, world.step, vec![]) };
        world.rings.push(gateway("east/one"), report, world.now()).expect("in order");
    }
    let links = world.window().links(limits::TRAFFIC_WINDOW_DEFAULT);
    let [link] = &links[..] else { panic!("{links:?}") };
    assert_eq!((link.to.as_str(), link.to_gateway.as_str()), ("west", "far"));
    assert_eq!((link.round_trip_ms, link.loss_share), (Some(42.0), Some(0.01)));
    assert!((link.packets_per_second - 100.0).abs() < 1e-9);
    assert_eq!(link.carried.map(|carried| carried.to_string()), Some("tcp (udp blocked)".into()));
}

#[test]
fn flows_are_sorted_with_unknown_ones_first_and_then_the_busiest() {
    let mut world = World::new(&["east/one", "north/one"]);
    let push = |world: &mut World, from: &str, entries| {
        let report = report(1, world.step, entries);
        world.rings.push(gateway(from), report, world.now()).expect("in order");
    };
    world.step += 1;
    push(&mut world, "north/one", vec![(key("ratings", "north"), counts(1, 1))]);
    for _ in 0..5 {
        world.step += 1;
        let entries =
            vec![(key("details", "east"), counts(2, 0)), (key("reviews", "west"), counts(8, 2))];
        push(&mut world, "east/one", entries);
    }
    let flows = |query: &TrafficQuery| {
        let answer = world.window().query(query, limits::TRAFFIC_WINDOW_DEFAULT);
        let flows = answer.flows.iter().map(|flow| {
            let service = flow.service.as_ref().map(|service| service.name.to_string());
            let to = flow.to.as_ref().map(ToString::to_string);
            let requests = flow.rates.as_ref().map(|rates| (rates.requests, rates.errors));
            format!("{} {service:?} {to:?} {requests:?}", flow.from)
        });
        flows.collect::<Vec<_>>()
    };
    assert_eq!(
        flows(&TrafficQuery::default()),
        [
            r#"north Some("ratings") Some("north") None"#,
            r#"east Some("reviews") Some("west") Some((40, 10))"#,
            r#"east Some("details") Some("east") Some((10, 0))"#,
        ]
    );
    let west = TrafficQuery { to: Some("west".parse().expect("valid")), ..TrafficQuery::default() };
    assert_eq!(flows(&west), [r#"east Some("reviews") Some("west") Some((40, 10))"#]);
    let details = TrafficQuery { service: Some(service("details")), ..TrafficQuery::default() };
    assert_eq!(flows(&details), [r#"east Some("details") Some("east") Some((10, 0))"#]);
}

proptest! {
    /// Reports arrive with random delays, which do not shift the times that they describe.
    #[test]
    fn delivery_delays_do_not_shift_the_series(delays in prop::collection::vec(0u64..1_900, 40)) {
        let start = some_time();
        let mut rings = MetricsStore::new(start);
        let mut now = start;
        for (number, delay) in (1..).zip(&delays) {
            let delay = if number == 1 { 0 } else { *delay };
            now = now.max(start + STEP * number + Duration::from_millis(delay));
            let entries = vec![(key("reviews", "west"), counts(10, 0))];
            rings.push(gateway("east/one"), report(1, number, entries), now).expect("in order");
        }
        let sources = WindowSources {
            stores: &[&rings],
            expected: BTreeSet::from([gateway("east/one")]),
            unreachable: Vec::new(),
        };
        let series = MetricsWindow::merge(&sources, now).series(|_| true);
        prop_assert_eq!(newest(&series, 38), vec!["5.0"; 38].join(" "));
    }

    /// A node that fetches pages of any size from two others has the same data as one that received
    /// all reports.
    #[test]
    fn data_merged_from_several_nodes_equals_that_of_a_single_node(
        homes in prop::collection::vec(0usize..2, 30),
        bytes_max in 1usize..20_000,
    ) {
        let start = some_time();
        let mut alone = MetricsStore::new(start);
        let mut members = [MetricsStore::new(start), MetricsStore::new(start)];
        let mut mirrors = [MetricsStore::new(start), MetricsStore::new(start)];
        let mut positions = [0, 0];
        let mut now = start;
        for (number, home) in (1..).zip(&homes) {
            now = start + STEP * number;
            let entries = vec![(key("reviews", "west"), counts(u64::from(number), 0))];
            let report = report(1, number, entries);
            alone.push(gateway("east/one"), report.clone(), now).expect("in order");
            members[*home].push(gateway("east/one"), report, now).expect("in order");
            for index in [0, 1] {
                let mut more = true;
                while more {
                    let page = members[index].reports_since(positions[index], bytes_max, now);
                    positions[index] = page.position;
                    more = page.more;
                    for reported in page.reports {
                        let report = parsed(&reported);
                        mirrors[index].push_forwarded(reported.gateway, report, reported.age, now).expect("in order");
                    }
                }
            }
        }
        let expected = BTreeSet::from([gateway("east/one")]);
        let window = |rings: &[&MetricsStore]| {
            let sources = WindowSources { stores: rings, expected: expected.clone(), unreachable: Vec::new() };
            let window = MetricsWindow::merge(&sources, now);
            (window.series(|_| true), window.rates(limits::TRAFFIC_WINDOW_DEFAULT, |_| true))
        };
        let [one, two] = &mirrors;
        prop_assert_eq!(window(&[one, two]), window(&[&alone]));
        // A gateway that sent the same report to both nodes is counted once.
        prop_assert_eq!(window(&[one, two, &alone]), window(&[&alone]));
    }

    /// A series counts every request once, however a gateway's intervals align with the steps.
    #[test]
    fn a_series_has_every_request_once(
        phase in 0u64..2_000,
        requests in prop::collection::vec(0u64..50, 20),
    ) {
        let start = some_time();
        let mut rings = MetricsStore::new(start);
        let mut now = start;
        // Idle intervals on both sides: no request lies in a step that is not wholly covered.
        let all = [&[0, 0][..], &requests, &[0, 0]].concat();
        for (number, requests) in (1..).zip(&all) {
            now = start + STEP * number + Duration::from_millis(phase);
            let entries = vec![(key("reviews", "west"), counts(*requests, 0))];
            rings.push(gateway("east/one"), report(1, number, entries), now).expect("in order");
        }
        let sources = WindowSources { stores: &[&rings], expected: BTreeSet::new(), unreachable: Vec::new() };
        let series = MetricsWindow::merge(&sources, now).series(|_| true);
        let sum: f64 = series.requests_per_second.iter().flatten().map(|rate| rate * 2.0).sum();
        let true_sum: u64 = requests.iter().sum();
        // Each of the 150 rates is rounded to a thousandth.
        prop_assert!((sum - true_sum as f64).abs() < 150.0 * 2.0 * 0.0005, "{sum} for {true_sum}");
    }
}

#[test]
fn history_is_queried_in_equal_steps_and_gaps_are_preserved() {
    let over = Duration::from_secs(3600);
    let query = TrafficHistoryQuery { service: Some(service("reviews")), to: None, over };
    let now_ms = 1_700_000_012_345;
    let questions = RangeQueries::new(&query, None, now_ms);
    assert_eq!(
        questions.errors,
        "sum(rate(rialto_gateway_requests_total{service=\"books/reviews\",result=\"error\"}[180s]))"
    );
    assert_eq!((questions.step, questions.end % 30), (30, 0));

    let time = |steps: u64| (questions.start + steps * questions.step) as f64;
    let requests = [(time(0), 5.0), (time(2), f64::NAN), (time(119), 7.0), (time(120), 9.0)];
    let TrafficHistory { over_ms, series } = questions.to_series([&requests, &[], &[]], now_ms);
    assert_eq!((over_ms, series.step_ms), (3_600_000, 30_000));
    assert_eq!(series.requests_per_second.len(), 120);
    let known = |it: &[Option<f64>]| it.iter().flatten().copied().collect::<Vec<f64>>();
    assert_eq!(known(&series.requests_per_second), [5.0, 7.0]);
    assert_eq!(series.requests_per_second[119], Some(7.0));
    assert_eq!(known(&series.p95_ms), [0.0; 0]);
    assert!(series.end_age_ms < 30_000);
}

#[test]
fn a_restricted_window_has_only_the_calls_to_its_namespaces() {
    let mut world = World::new(&["east/one", "north/one"]);
    world.step += 1;
    let ledger = "bank/ledger".parse().expect("valid");
    let foreign = TrafficKey { service: ledger, backend: None, ..key("reviews", "west") };
    let entries = vec![(key("reviews", "west"), counts(3, 0)), (foreign, counts(50, 0))];
    let report = TrafficReport { other: counts(700, 0), ..report(1, 1, entries) };
    world.rings.push(gateway("east/one"), report, world.now()).expect("in order");
    let sources = WindowSources {
        stores: &[&world.rings],
        expected: world.expected.clone(),
        unreachable: vec![],
    };
    let whole = MetricsWindow::merge(&sources, world.now());
    let requests = |window: &MetricsWindow| window.rates(STEP, |_| true).map(|it| it.requests);
    assert_eq!((requests(&whole), whole.gaps().len()), (Some(753), 1));

    let namespaces = [service("reviews").namespace].into();
    let own = whole.restricted(&namespaces, &[&gateway("east/one").cluster].into());
    assert_eq!((requests(&own), own.gaps().len()), (Some(3), 0));
    assert!(own.hides_overflow(STEP) && !whole.hides_overflow(STEP));
}

#[test]
fn history_can_be_limited_to_namespaces() {
    let query = TrafficHistoryQuery { service: None, to: None, over: Duration::from_secs(3600) };
    let requests = |names: &[&str]| {
        let namespaces = names.iter().map(|name| name.parse().expect("valid")).collect();
        RangeQueries::new(&query, Some(&namespaces), 1_700_000_012_345).requests
    };
    assert!(requests(&["books", "toys"]).contains("{service=~\"(books|toys)/.+\"}"));
    assert!(requests(&[]).contains("{service=~\"()/.+\"}"), "no service matches");
}

#[test]
fn the_total_series_equals_the_series_of_all_flows() {
    let mut world = World::new(&["east/one", "east/two", "north/one"]);
    for step in 0..20 {
        world.pass(&[("east/one", 10, 1), ("east/two", step, 0), ("north/one", 3, 0)]);
    }
    for _ in 0..5 {
        world.pass(&[("east/one", 20, 2), ("east/two", 14, 0)]);
    }
    let window = world.window();
    assert_eq!(window.total_series(), window.series(|_| true));
}

#[test]
fn flows_are_summed_by_their_labels_when_reports_list_them_in_other_places() {
    let mut world = World::new(&["east/one"]);
    let reports: [&[(&str, u64)]; 4] = [
        &[("a", 1), ("b", 10), ("skipped", 7)],
        &[("a", 2), ("b", 20), ("skipped", 7)],
        &[("skipped", 7), ("b", 30), ("a", 3)],
        &[("b", 40)],
    ];
    for entries in reports {
        world.step += 1;
        let entries = entries.iter().map(|(name, count)| (key(name, "west"), counts(*count, 0)));
        let report = report(1, world.step, entries.collect());
        world.rings.push(gateway("east/one"), report, world.now()).expect("in order");
    }
    let all = world.window().rates_by(limits::TRAFFIC_WINDOW_DEFAULT, |flow| {
        flow.service.filter(|name| **name != service("skipped")).cloned()
    });
    let found: Vec<_> = all.values().flatten().map(|it| it.requests_per_second).collect();
    assert_eq!(found, [6.0 / 8.0, 100.0 / 8.0]);
}

#[test]
fn a_full_store_evicts_from_the_gateways_with_the_most_entries() {
    let mut world = World::new(&[]);
    let wide: Vec<_> = (0..500).map(|at| (key(&format!("s{at}"), "west"), counts(1, 0))).collect();
    for _ in 0..52 {
        world.pass(&[("north/small", 1, 0)]);
        for number in 0..20 {
            let report = report(1, world.step, wide.clone());
            let from = gateway(&format!("east/g{number}"));
            world.rings.push(from, report, world.now()).expect("in order");
        }
    }
    let all = world.window().rates_by(limits::TRAFFIC_WINDOW_MAX, |flow| Some(flow.from.clone()));
    let kept: Vec<_> = all.values().flatten().map(|it| it.requests as usize).collect();
    let limit = limits::TRAFFIC_MEMBER_ENTRIES_MAX;
    assert!((limit * 99 / 100..limit).contains(&kept[0]), "{kept:?}");
    assert_eq!(kept[1], 52);
}
