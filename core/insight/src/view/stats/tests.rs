use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rialto_control::testing::session::StateFixture;
use rialto_control::traffic::{GatewayKey, MetricsStore, WindowSources};
use rialto_types::id::Timestamp;
use rialto_types::traffic::{Histogram, TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};
use rialto_types::view::{Level, clusters, services, topology};

use super::*;
use crate::view::{FederationView, ViewLiveness};

fn gateway(cluster: &str) -> GatewayKey {
    GatewayKey { cluster: parse(cluster), id: parse("gw-1") }
}

fn parse<T: std::str::FromStr<Err = rialto_types::id::Error>>(text: &str) -> T {
    text.parse().expect("valid")
}

fn entry(service: &str, backend: &str, to: &str, requests: u64, errors: u64) -> TrafficRecord {
    let mut latency = Histogram::default();
    (0..requests).for_each(|_| latency.record(Duration::from_millis(20)));
    let key = TrafficKey {
        service: parse(service),
        backend: Some(parse(backend)),
        cluster: Some(parse(to)),
        caller: Some(parse("spiffe://east.rialto/ns/books/sa/productpage")),
    };
    TrafficRecord {
        key,
        counts: TrafficCounts { requests, errors, latency, ..TrafficCounts::default() },
    }
}

fn view_metrics() -> ViewMetrics {
    let (window, catalog) = window(&["east", "west"]);
    ViewMetrics::new(window, &catalog)
}

fn window(gateways_of: &[&str]) -> (Arc<MetricsWindow>, Catalog) {
    window_with(gateways_of, TrafficCounts::default())
}

/// `other` is the unattributed traffic that east's gateway counted in each interval.
#[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
fn window_with(gateways_of: &[&str], other: TrafficCounts) -> (Arc<MetricsWindow>, Catalog) {
    let mut session = StateFixture::default();
    for line in [
        "bootstrap 1 demo",
        "put Cluster east {}",
        "put Cluster west {}",
        "report east 1.1 service books/productpage http:80 exported service books/idle http:80",
        "report west 1.1 service books/reviews http:80 exported service books/v1 http:80 exported",
    ] {
        session.run(line);
    }
    let start = Instant::now();
    let mut rings = MetricsStore::new(start);
    for number in 1..=5 {
        let report = TrafficReport {
            epoch: 1,
            end_ms: number * 2_000,
            span_ms: 2_000,
            entries: vec![
                entry("books/reviews", "books/v1", "west", 4, 1),
                entry("books/productpage", "books/productpage", "east", 6, 0),
                entry("gone/service", "gone/service", "west", 2, 0),
            ],
            other: other.clone(),
            ..TrafficReport::default()
        };
        let now = start + Duration::from_secs(number * 2);
        rings.push(gateway("east"), report, now).expect("in order");
    }
    let expected: BTreeSet<GatewayKey> =
        gateways_of.iter().map(|cluster| gateway(cluster)).collect();
    let sources = WindowSources { stores: &[&rings], expected, unreachable: Vec::new() };
    let window = MetricsWindow::merge(&sources, start + Duration::from_secs(10));
    (Arc::new(window), Catalog::new(&session.state, &Catalog::default()))
}

#[test]
fn a_different_time_window_changes_rates_but_not_health_levels() {
    let (window, catalog) = window(&["east", "west"]);
    let metrics = ViewMetrics::new(window, &catalog);
    let picture = FederationView::new(
        Arc::new(catalog),
        ViewLiveness::default(),
        metrics,
        Timestamp::default(),
    );
    let asked = |over: Option<u64>| services::ServicesQuery {
        over: over.map(Duration::from_secs),
        ..services::ServicesQuery::default()
    };
    let found = |over| picture.services(&asked(over)).expect("a list");
    let usual = found(None);
    let short = found(Some(4));
    assert_eq!((usual.over_ms, short.over_ms), (30_000, 4_000));
    let requests = |found: &services::ServicesView| -> Vec<u64> {
        found.items.iter().filter_map(|row| Some(row.rates.as_ref()?.requests)).collect()
    };
    assert_eq!((requests(&usual), requests(&short)), (vec![30, 20, 20], vec![12, 8, 8]));
    let levels = |found: &services::ServicesView| -> Vec<(Level, String)> {
        found.items.iter().map(|row| (row.level, row.text.clone())).collect()
    };
    assert_eq!(levels(&usual), levels(&short));
    let clusters =
        picture.clusters(&clusters::ClustersQuery { over: Some(Duration::from_secs(4)) });
    let clusters = clusters.expect("a list");
    let served: Vec<u64> =
        clusters.items.iter().filter_map(|card| Some(card.rates.as_ref()?.requests)).collect();
    assert_eq!((clusters.over_ms, served), (4_000, vec![12, 12]));
    let query =
        topology::TopologyQuery { over: Some(Duration::from_secs(4)), ..Default::default() };
    let topology = picture.topology(&query).expect("a map");
    let carried = topology.edges.iter().filter_map(|edge| Some(edge.rates.as_ref()?.requests));
    assert_eq!((topology.over_ms, carried.collect::<Vec<_>>()), (4_000, vec![12, 8]));
    let problem = picture.services(&asked(Some(301))).expect_err("figures do not go back as far");
    assert_eq!(problem.field.as_deref(), Some("over"));
}

#[test]
fn an_uncalled_service_is_zero_if_all_gateways_report_and_otherwise_unknown() {
    let requests = |metrics: ViewMetrics| {
        let idle = metrics.service_rates(&parse("books/idle")).map(|rates| rates.requests);
        (idle, metrics.cluster_rates(&parse("elsewhere")).map(|rates| rates.requests))
    };
    let (all, catalog) = window(&["east"]);
    let metrics = ViewMetrics::new(all, &catalog);
    assert_eq!(requests(metrics.clone()), (Some(0), Some(0)));
    let catalog = Arc::new(catalog);
    let picture =
        FederationView::new(catalog, ViewLiveness::default(), metrics, Timestamp::default());
    let topology = picture.topology(&topology::TopologyQuery::default()).expect("a map");
    let idle = topology
        .clusters
        .iter()
        .flat_map(|area| &area.nodes)
        .find(|node| node.label.contains("idle"));
    let rates = idle.and_then(|node| node.rates.as_ref());
    assert_eq!(rates.map(|rates| rates.requests), Some(0), "{topology:?}");
    let (all, catalog) =
        window_with(&["east"], TrafficCounts { requests: 1, ..TrafficCounts::default() });
    assert_eq!(requests(ViewMetrics::new(all, &catalog)), (None, None), "one request is nobody's");
    let (one_silent, catalog) = window(&["east", "west"]);
    assert_eq!(requests(ViewMetrics::new(one_silent, &catalog)), (None, None));
    assert_eq!(requests(ViewMetrics::default()), (None, None), "nobody was asked");
}

#[test]
fn a_window_is_aggregated_by_the_dimensions_that_views_use() {
    let metrics = view_metrics();
    let requests = |service: &str| metrics.service_rates(&parse(service)).map(|r| r.requests);
    assert_eq!(requests("books/reviews"), Some(20), "dialled");
    assert_eq!(requests("books/v1"), Some(20), "by a route alone");
    assert_eq!(requests("books/productpage"), Some(30));
    assert_eq!(requests("gone/service"), None, "it is not in the catalog");
    assert_eq!(metrics.remote_share(&parse("books/reviews")), Some(1.0));
    assert_eq!(metrics.remote_share(&parse("books/productpage")), Some(0.0));
    assert_eq!(metrics.remote_share(&parse("books/v1")), None, "nobody dials it");
    let west = metrics.by_cluster[&parse::<ClusterName>("west")].as_ref().map(|r| r.requests);
    assert_eq!(west, Some(30), "what is gone was served, too");
    assert_eq!(metrics.total.as_ref().map(|rates| rates.requests), Some(60));
    let gaps: Vec<_> = metrics.gaps.iter().filter_map(|gap| gap.cluster.clone()).collect();
    assert_eq!(gaps, [parse::<ClusterName>("west")], "its gateway never reported");
}

#[test]
fn a_backend_has_only_the_calls_of_the_routed_service_in_its_cluster() {
    let metrics = view_metrics();
    let requests = |service: &str, cluster: Option<&str>| {
        let cluster = cluster.map(parse);
        let backend =
            WeightedBackend { service: parse("books/v1"), port: None, cluster, weight: 1 };
        metrics.backend_rates(&parse(service), &backend).map(|rates| rates.requests)
    };
    assert_eq!(requests("books/reviews", None), Some(20));
    assert_eq!(requests("books/reviews", Some("west")), Some(20));
    assert_eq!(requests("books/reviews", Some("east")), Some(0));
    assert_eq!(requests("books/productpage", None), Some(0));
}

#[test]
fn flows_are_grouped_by_the_serving_service() {
    let mut flows = view_metrics().flows;
    flows.sort_by(|a, b| a.service.cmp(&b.service));
    let reported: Vec<String> = flows
        .iter()
        .map(|flow| {
            let caller = flow.caller.as_ref().map_or("nobody", |caller| caller.path());
            let to = flow.to.as_ref().map_or("nowhere", ClusterName::as_str);
            let rates = flow.rates.as_ref().expect("its gateway reports");
            let requests = rates.requests;
            let errors = rates.errors;
            format!("{} {caller} {} {to} {requests}/{errors}", flow.from, flow.service)
        })
        .collect();
    assert_eq!(
        reported,
        [
            "east ns/books/sa/productpage books/productpage east 30/0",
            "east ns/books/sa/productpage books/v1 west 20/5",
        ]
    );
}
