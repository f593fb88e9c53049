//! The DNS proxy's Prometheus metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use rialto_wire::starvation::StarvationMetrics;

/// One label's name and value.
type Label = [(&'static str, &'static str); 1];

/// Counters of one proxy.
#[derive(Debug)]
pub(crate) struct Metrics {
    queries: Family<Label, Counter>,
    answers: Family<Label, Counter>,
    refused: Family<Label, Counter>,
    upstream_errors: Family<Label, Counter>,
    pub(crate) forgeries: Counter,
    // Handles for the hot path, to avoid a label lookup per query.
    pub(crate) udp_queries: Counter,
    pub(crate) tcp_queries: Counter,
    pub(crate) zone_answers: Counter,
    pub(crate) cached_answers: Counter,
}

impl Default for Metrics {
    fn default() -> Self {
        let queries: Family<Label, Counter> = Family::default();
        let answers: Family<Label, Counter> = Family::default();
        let of = |transport| Counter::clone(&queries.get_or_create(&[("transport", transport)]));
        let from = |source| Counter::clone(&answers.get_or_create(&[("source", source)]));
        Self {
            udp_queries: of("udp"),
            tcp_queries: of("tcp"),
            zone_answers: from("federation"),
            cached_answers: from("cache"),
            queries,
            answers,
            refused: Family::default(),
            upstream_errors: Family::default(),
            forgeries: Counter::default(),
        }
    }
}

impl Metrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("rialto_dns");
        registry.register_collector(Box::new(StarvationMetrics));
        registry.register("queries", "Queries received", self.queries.clone());
        registry.register("answers", "Answers, by where they came from", self.answers.clone());
        registry.register("refused", "Queries not answered, by reason", self.refused.clone());
        let text = "Upstream resolvers that did not answer, by reason";
        registry.register("upstream_errors", text, self.upstream_errors.clone());
        let text = "Packets from upstream addresses with a wrong id or question";
        registry.register("upstream_forgeries", text, self.forgeries.clone());
    }

    pub(crate) fn queries(&self) -> u64 {
        self.udp_queries.get() + self.tcp_queries.get()
    }

    pub(crate) fn count_answer(&self, source: &'static str) {
        self.answers.get_or_create(&[("source", source)]).inc();
    }

    pub(crate) fn count_refused(&self, reason: &'static str) {
        self.refused.get_or_create(&[("reason", reason)]).inc();
    }

    pub(crate) fn count_upstream_error(&self, reason: &'static str) {
        self.upstream_errors.get_or_create(&[("reason", reason)]).inc();
    }

    #[cfg(test)]
    pub(crate) fn refused(&self, reason: &'static str) -> u64 {
        self.refused.get_or_create(&[("reason", reason)]).get()
    }
}
