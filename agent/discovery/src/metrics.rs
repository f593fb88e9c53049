//! The metrics of a fleet's sources.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use rialto_types::id::ResourceName;

type Label = [(&'static str, String); 1];

/// Clones share their values.
#[derive(Debug, Clone, Default)]
pub struct DiscoveryMetrics {
    pub(crate) readable: SourceGauge,
    pub(crate) instances: SourceGauge,
    pub(crate) retained: SourceGauge,
    pub(crate) published: SourceGauge,
    publish_failures: Family<Label, Counter>,
    registration_requests: Family<Label, Counter>,
    pub(crate) unresolved_names: Gauge,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct SourceGauge(Family<Label, Gauge>);

impl SourceGauge {
    pub(crate) fn set(&self, source: &ResourceName, value: usize) {
        let value = i64::try_from(value).unwrap_or(i64::MAX);
        self.0.get_or_create(&[("source", source.to_string())]).set(value);
    }
}

impl DiscoveryMetrics {
    pub fn register(&self, registry: &mut Registry) {
        let text = "Whether a source can be read";
        registry.register("source_readable", text, self.readable.0.clone());
        registry.register("source_instances", "Instances of a source", self.instances.0.clone());
        let text = "Instances that are kept although a restarted source does not list them as up";
        registry.register("source_retained_instances", text, self.retained.0.clone());
        let text = "Entries that are published in a source";
        registry.register("source_published_entries", text, self.published.0.clone());
        let text = "Failed attempts to bring a source's published entries up to date";
        registry.register("source_publish_failures", text, self.publish_failures.clone());
        let text = "Requests to register or deregister, by result";
        registry.register("registration_requests", text, self.registration_requests.clone());
        let text = "Endpoint names whose last lookup gave no records";
        registry.register("unresolved_names", text, self.unresolved_names.clone());
    }

    pub(crate) fn count_publish_failure(&self, source: &ResourceName) {
        self.publish_failures.get_or_create(&[("source", source.to_string())]).inc();
    }

    pub(crate) fn count_registration(&self, result: &str) {
        self.registration_requests.get_or_create(&[("result", result.to_owned())]).inc();
    }
}
