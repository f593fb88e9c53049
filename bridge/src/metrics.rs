//! The Prometheus metrics of a control plane node.

use std::sync::Mutex;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use rialto_types::api::check::{CheckLevel, CheckOutcome};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::resource::rollout::RolloutPhase;
use rialto_wire::admin::{IdentityMetrics, encode_metrics};
use rialto_wire::identity::Identity;
use rialto_wire::otlp::ExportMetrics;
use rialto_wire::starvation::StarvationMetrics;

use crate::limits;
use crate::mutex::lock;
use crate::raft::{RaftRole, RaftStatus};
use crate::watch_permits::WatchPermits;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabel {
    result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PhaseLabel {
    phase: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CheckLabels {
    group: String,
    level: &'static str,
    subject: String,
}

/// The metrics, and the permits that limit open watches.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Mutex<Registry>,
    proposals: Family<ResultLabel, Counter>,
    proposal_seconds: Histogram,
    pub(crate) watch_permits: WatchPermits,
    watches_open: Gauge,
    term: Gauge,
    applied: Gauge,
    commit: Gauge,
    is_leader: Gauge,
    traffic_reports: Family<ResultLabel, Counter>,
    rollouts: Family<PhaseLabel, Gauge>,
    checks: Family<CheckLabels, Gauge>,
    pub(crate) otlp_export: ExportMetrics,
}

fn gauge(registry: &mut Registry, name: &str, help: &str) -> Gauge {
    let gauge = Gauge::default();
    registry.register(name, help, gauge.clone());
    gauge
}

impl Metrics {
    pub(crate) fn new(identity: &Identity) -> Self {
        let mut registry = Registry::with_prefix("rialto");
        registry.register_collector(Box::new(IdentityMetrics(identity.clone())));
        registry.register_collector(Box::new(StarvationMetrics));
        let exported = ExportMetrics::default();
        exported.register(&mut registry);
        let proposals = Family::<ResultLabel, Counter>::default();
        registry.register("raft_proposals", "Changes proposed by this node", proposals.clone());
        let buckets = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0];
        let proposal_seconds = Histogram::new(buckets);
        let help = "Time from proposing a change to its result";
        let histogram = proposal_seconds.clone();
        registry.register_with_unit("raft_proposal_duration", help, Unit::Seconds, histogram);
        let traffic_reports = Family::<ResultLabel, Counter>::default();
        let help = "Traffic reports that gateways sent to this node";
        registry.register("traffic_reports", help, traffic_reports.clone());
        let rollouts = Family::<PhaseLabel, Gauge>::default();
        let help = "Rollouts and staged changes by their phase";
        registry.register("rollouts", help, rollouts.clone());
        let checks = Family::<CheckLabels, Gauge>::default();
        let help = "Failures and warnings of `rialto check`, by subject";
        registry.register("check_problems", help, checks.clone());
        Self {
            checks,
            otlp_export: exported,
            proposals,
            proposal_seconds,
            watch_permits: WatchPermits::default(),
            watches_open: gauge(&mut registry, "api_watchers", "Watches open"),
            term: gauge(&mut registry, "raft_term", "The current term"),
            applied: gauge(&mut registry, "raft_applied_index", "The last applied entry"),
            commit: gauge(&mut registry, "raft_commit_index", "The last committed entry"),
            is_leader: gauge(
                &mut registry,
                "raft_leader",
                "Whether this node is the leader (0 or 1)",
            ),
            traffic_reports,
            rollouts,
            registry: Mutex::new(registry),
        }
    }

    pub(crate) fn record_proposal(&self, is_ok: bool, took: Duration) {
        let result = if is_ok { "ok" } else { "error" };
        self.proposals.get_or_create(&ResultLabel { result }).inc();
        self.proposal_seconds.observe(took.as_secs_f64());
    }

    pub(crate) fn record_traffic_report(&self, result: &'static str) {
        self.traffic_reports.get_or_create(&ResultLabel { result }).inc();
    }

    pub(crate) fn watch_limit_finding(&self) -> Option<Finding> {
        let open = self.watch_permits.open();
        (open >= limits::REST_WATCHES_MAX - limits::REST_WATCHES_RESERVED).then(|| {
            let text =
                format!("{open} are open, so new ones are refused for teams, also the web UI's");
            Finding::new("watches", FindingLevel::Warning, text)
                .with_fix("close unused watches, or spread their clients over the nodes")
        })
    }

    pub(crate) fn render(
        &self,
        raft: &RaftStatus,
        rollouts: &[RolloutPhase],
        problems: &[CheckOutcome],
    ) -> String {
        // Hold the lock so that a concurrent scrape cannot see half-rebuilt labels.
        let registry = lock(&self.registry);
        self.checks.clear();
        for check in problems {
            let level = if check.level == CheckLevel::Failed { "failed" } else { "warning" };
            let subject = check.subject.as_ref().unwrap_or(&check.group);
            // The encoder does not escape label values, and agents choose part of a subject.
            let subject = subject.replace(|c: char| c == '"' || c == '\\' || c.is_control(), "?");
            let labels = CheckLabels { group: check.group.clone(), level, subject };
            self.checks.get_or_create(&labels).inc();
        }
        let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.term.set(number(raft.term));
        self.applied.set(number(raft.applied));
        self.commit.set(number(raft.commit));
        self.is_leader.set(i64::from(raft.role == RaftRole::Leader));
        for phase in RolloutPhase::ALL {
            let count = rollouts.iter().filter(|other| **other == phase).count();
            let label = PhaseLabel { phase: phase.as_str() };
            self.rollouts.get_or_create(&label).set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        let open = self.watch_permits.open();
        self.watches_open.set(i64::try_from(open).unwrap_or(i64::MAX));
        encode_metrics(&registry)
    }
}
