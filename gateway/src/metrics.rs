//! The gateway's Prometheus metrics.

mod local_counter;
mod recent_failures;
mod worker_stats;

use rialto_wire::starvation::StarvationMetrics;
use std::sync::Arc;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use rialto_gateway_io::memory::MemoryBudget;
pub use rialto_gateway_stores::ReasonLabel;
use rialto_gateway_stores::filters::FilterStore;
pub use rialto_gateway_telemetry::side::Side;
use rialto_gateway_tunnel::quic::StrayDatagrams;
use rialto_routing::admission::AuditDenial;
use rialto_types::finding::Finding;
use rialto_wire::admin::IdentityMetrics;
use rialto_wire::endpoint_tls::EndpointConnector;
use rialto_wire::identity::Identity;
use rialto_wire::otlp::ExportMetrics;
use tokio::sync::watch;

use crate::traffic::Totals;
use local_counter::LocalCounter;
pub use worker_stats::{PeerStats, WorkerStats, WorkerStatsMap};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct FlowLabels {
    pub side: Side,
    pub protocol: &'static str,
    /// `ok` or the error code.
    pub code: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct SideReason {
    pub side: Side,
    pub reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct SideLabel {
    pub side: Side,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct SideDirection {
    pub side: Side,
    /// `to_service` or `to_caller`.
    pub direction: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, EncodeLabelSet)]
pub struct PeerLabel {
    pub cluster: String,
    pub gateway: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct PeerEvent {
    pub event: &'static str,
    pub reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct AuditDenialLabels {
    pub service: String,
    pub policy: String,
    pub reason: &'static str,
}

/// Shared by all workers.
#[derive(Debug, Default)]
pub struct Metrics {
    pub flows: Family<FlowLabels, Counter>,
    pub refusals: Family<SideReason, Counter>,
    pub audit_denials: Family<AuditDenialLabels, Counter>,
    pub retries: Family<ReasonLabel, Counter>,
    pub mirrored: Family<ReasonLabel, Counter>,
    pub jwks_fetches: Family<ReasonLabel, Counter>,
    pub bytes: Family<SideDirection, Counter>,
    pub open_flows: Family<SideLabel, Gauge>,
    pub peer_events: Family<PeerEvent, Counter>,
    pub ejections: Counter,
    pub transit_bytes: Counter,
    pub throttled_bytes: Counter,
    pub(crate) endpoint_tls: EndpointConnector,
    pub(crate) filters: Arc<FilterStore>,
    pub(crate) recent_failures: recent_failures::RecentFailures,
    pub uninspected_connections: Counter,
    pub udp_evictions: Counter,
    pub listener_failures: Counter,
    pub panics: Counter,
    pub snapshot_index: Gauge,
    pub callers_expired: Gauge,
    /// Each worker's current gauges.
    pub workers: Arc<WorkerStatsMap>,
    /// Problems that an operator must fix. They are text, so they cannot be metrics.
    pub findings: watch::Sender<Vec<Finding>>,
    /// One of them, which is computed away from the workers.
    pub(crate) shared_addresses: watch::Sender<Option<Finding>>,
    pub stray_datagrams: Arc<StrayDatagrams>,
    pub(crate) arrivals: crate::handover::ArrivalFlag,
    pub memory: MemoryBudget,
    /// Counters of the spans and log records exported to the collector.
    pub exported: ExportMetrics,
    /// Per-service totals, which the workers update every two seconds.
    pub traffic: Arc<Totals>,
}

/// The counters that nearly every flow of one side updates, cached to avoid label lookups.
#[derive(Debug)]
pub(crate) struct SideCounters {
    pub(crate) tcp_served: LocalCounter,
    pub(crate) udp_served: LocalCounter,
    pub(crate) http_served: LocalCounter,
    pub(crate) bytes_to_service: LocalCounter,
    pub(crate) bytes_to_caller: LocalCounter,
}

impl SideCounters {
    pub(crate) fn new(metrics: &Metrics, side: Side) -> Self {
        let served = |protocol| {
            let labels = FlowLabels { side, protocol, code: "ok".into() };
            LocalCounter::new(metrics.flows.get_or_create(&labels).clone())
        };
        let bytes = |direction| {
            let labels = SideDirection { side, direction };
            LocalCounter::new(metrics.bytes.get_or_create(&labels).clone())
        };
        Self {
            tcp_served: served("tcp"),
            udp_served: served("udp"),
            http_served: served("http"),
            bytes_to_service: bytes("to_service"),
            bytes_to_caller: bytes("to_caller"),
        }
    }

    /// Adds the counts since the last flush to the gateway's counters.
    pub(crate) fn flush(&self) {
        let served = [&self.tcp_served, &self.udp_served, &self.http_served];
        let bytes = [&self.bytes_to_service, &self.bytes_to_caller];
        served.into_iter().chain(bytes).for_each(LocalCounter::flush);
    }
}

impl Metrics {
    pub(crate) fn count_refusal(&self, side: Side, reason: &'static str) {
        self.refusals.get_or_create(&SideReason { side, reason }).inc();
    }

    pub(crate) fn count_audit_denial(&self, denial: &AuditDenial) {
        let labels = AuditDenialLabels {
            service: denial.service.to_string(),
            policy: denial.policy.as_ref().map(ToString::to_string).unwrap_or_default(),
            reason: denial.reason.label(),
        };
        self.audit_denials.get_or_create(&labels).inc();
    }

    pub(crate) fn count_retry(&self, reason: &'static str) {
        self.retries.get_or_create(&ReasonLabel { reason }).inc();
    }

    pub(crate) fn set_findings(&self, findings: Vec<Finding>) {
        self.findings.send_if_modified(|current| {
            let is_new = *current != findings;
            *current = findings;
            is_new
        });
    }

    pub fn register(&self, identity: &Identity, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("rialto_gateway");
        registry.register("flows", "completed flows and requests", self.flows.clone());
        registry.register("refusals", "refused flows, by reason", self.refusals.clone());
        let help = "allowed calls that an AccessPolicy in audit mode would deny";
        registry.register("audit_denials", help, self.audit_denials.clone());
        registry.register("retries", "retry attempts, by reason", self.retries.clone());
        let mirrored = self.mirrored.clone();
        registry.register("mirrored", "mirrored requests, by outcome", mirrored);
        let help = "fetches of the key sets of JWT issuers, by outcome";
        registry.register("jwks_fetches", help, self.jwks_fetches.clone());
        registry.register("relayed_bytes", "payload bytes relayed", self.bytes.clone());
        registry.register("open_flows", "currently open flows", self.open_flows.clone());
        let help = "bytes delayed by a rate limit, or dropped by one as datagrams";
        registry.register("throttled_bytes", help, self.throttled_bytes.clone());
        let help = "connections carried as TCP although a route or policy needs their requests";
        registry.register("uninspected_connections", help, self.uninspected_connections.clone());
        let help = "idle UDP flows closed to make room for new ones";
        registry.register("udp_evictions", help, self.udp_evictions.clone());
        let help = "bytes relayed between gateways of other clusters";
        registry.register("transit_bytes", help, self.transit_bytes.clone());
        let help = "endpoints ejected by outlier detection";
        registry.register("ejections", help, self.ejections.clone());
        let failures = self.listener_failures.clone();
        registry.register("listener_failures", "listeners that could not be opened", failures);
        registry.register("panics", "tasks that panicked", self.panics.clone());
        let help = "1 while new connections have no identity, because no agent confirms them";
        registry.register("callers_expired", help, self.callers_expired.clone());
        let index = self.snapshot_index.clone();
        registry.register("snapshot_index", "index of the current snapshot's revision", index);
        self.exported.register(registry);
        registry.register_collector(Box::new(Arc::clone(&self.filters)));
        registry.register_collector(Box::new(IdentityMetrics(identity.clone())));
        registry.register_collector(Box::new(StarvationMetrics));
        let events = self.peer_events.clone();
        let help = "tunnel connections established, closed or failed";
        registry.register("peer_events", help, events);
        registry.register_collector(Box::new(Arc::clone(&self.workers)));
        registry.register_collector(Box::new(Arc::clone(&self.stray_datagrams)));
        registry.register_collector(Box::new(self.memory.clone()));
        registry.register_collector(Box::new(Arc::clone(&self.traffic)));
    }
}
