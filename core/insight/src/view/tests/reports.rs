//! The traffic reports of one gateway in `east`, on their way through a control plane node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_control::testing::session::StateFixture;
use rialto_control::traffic::{GatewayKey, MetricsStore, MetricsWindow, WindowSources};
use rialto_routing::outcome::Outcome;
use rialto_types::error::Code;
use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};

use crate::view::{CallerHistory, Catalog, ViewMetrics};

#[derive(Default)]
pub(super) struct ReportFixture {
    store: Option<MetricsStore>,
    callers: CallerHistory,
    end_ms: u64,
}

impl ReportFixture {
    /// `calls SECONDS [ACCOUNT|- SERVICE[,BACKEND][>CLUSTER] COUNT OUTCOME]`: a report, that much
    /// later. An outcome is `STATUS[/CODE][@MS]`, or `served|failed|CODE` from an earlier release.
    #[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
    pub(super) fn add(
        &mut self,
        session: &mut StateFixture,
        seconds: &str,
        flows: &[&str],
    ) -> ViewMetrics {
        let passed_ms = seconds.parse::<u64>().expect("seconds") * 1000;
        self.end_ms += passed_ms;
        session.now.unix_ms += passed_ms;
        let store = self.store.get_or_insert_with(|| MetricsStore::new(Instant::now()));
        let now = store.origin + Duration::from_millis(self.end_ms);
        let (end_ms, entries) = (self.end_ms, flows.chunks(4).map(record).collect());
        let report = TrafficReport { end_ms, span_ms: 2_000, entries, ..TrafficReport::default() };
        let (cluster, id) = ("east".parse().expect("a name"), "gw-1".parse().expect("an id"));
        store.push(GatewayKey { cluster, id }, report, now).expect("in order");
        let sources = WindowSources { stores: &[store], expected: [].into(), unreachable: vec![] };
        let window = MetricsWindow::merge(&sources, now);
        let catalog = Catalog::new(&session.state, &Catalog::default());
        let refused = self.callers.observe(&window, &catalog, session.now);
        ViewMetrics { refused, ..ViewMetrics::new(Arc::new(window), &catalog) }
    }
}

fn record(words: &[&str]) -> TrafficRecord {
    let [account, service, count, outcome] = words[..] else { panic!("a flow: {words:?}") };
    let (requests, code) = (count.parse().expect("a count"), Code::from_text(outcome));
    let kind = if account == "edge" { "gateway" } else { "sa" };
    let caller = format!("spiffe://east.rialto/ns/books/{kind}/{account}");
    let (service, cluster) = service.split_once('>').unwrap_or((service, "east"));
    let (service, backend) =
        service.split_once(',').map_or((service, None), |it| (it.0, Some(it.1)));
    let key = TrafficKey {
        service: service.parse().expect("a service"),
        backend: backend.map(|name| name.parse().expect("a backend")),
        cluster: code.is_none().then(|| cluster.parse().expect("a name")),
        caller: (account != "-").then(|| caller.parse().expect("an identity")),
    };
    if let Some(counts) = with_status(requests, outcome) {
        return TrafficRecord { key, counts };
    }
    let counts = TrafficCounts {
        requests,
        errors: if outcome == "failed" { requests } else { 0 },
        refused: code.map_or(0, |_| requests),
        refused_by: code.map(|code| (code, requests)).into_iter().collect(),
        ..TrafficCounts::default()
    };
    TrafficRecord { key, counts }
}

fn with_status(requests: u64, word: &str) -> Option<TrafficCounts> {
    let (word, ms) = word.split_once('@').unwrap_or((word, "1"));
    let (http, code) = word.split_once('/').unwrap_or((word, ""));
    let (http, code): (u16, _) = (http.parse().ok()?, Code::from_text(code));
    let outcome = code.map_or(Outcome::from_response(http, None), Outcome::from_error);
    let mut counts = TrafficCounts { requests, ..TrafficCounts::default() };
    let latency = Duration::from_millis(ms.parse().expect("milliseconds"));
    (0..requests).for_each(|_| counts.latency.record(latency));
    match outcome {
        Outcome::Served => counts.client_errors = if http >= 400 { requests } else { 0 },
        Outcome::Failed(_) => counts.errors = requests,
        Outcome::Refused(code) => {
            (counts.refused, counts.refused_by) = (requests, [(code, requests)].into());
        }
    }
    if let Some(status) = outcome.status(code, Some((http, None))) {
        counts.statuses.add(status, requests);
    }
    Some(counts)
}
