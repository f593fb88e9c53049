//! Exports traces and logs to an OpenTelemetry collector, by OTLP over gRPC or HTTP.
//!
//! ```text
//!   OtlpSender ──> bounded queue ──> batch ──> collector
//!      \__ full: dropped, counted                \__ down: retried, then dropped, counted
//! ```
//!
//! Senders never block, and memory stays bounded when the collector is down or slow.

mod collector;
mod convert;
mod deliver;
#[doc(hidden)]
pub mod receiver;
mod record;
mod send;

#[allow(
    clippy::all,
    clippy::wildcard_enum_match_arm,
    clippy::unused_async,
    dead_code,
    missing_debug_implementations,
    unreachable_pub,
    reason = "generated code, of which some is for others"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/opentelemetry.rs"));
}

use std::sync::Arc;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{limits, web};

pub use collector::{
    CollectorAddress, Compression, InvalidCollectorAddress, OtlpCollector, OtlpProtocol,
};
pub use record::{
    Attributes, OtlpLog, OtlpResource, OtlpSpan, OtlpSpanKind, Records, Severity, Value, truncate,
};

/// Counts exported records by `signal` and `result`.
#[derive(Debug, Clone, Default)]
pub struct ExportMetrics(Arc<Family<ExportLabels, Counter>>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ExportLabels {
    /// `traces` or `logs`.
    signal: &'static str,
    /// `sent`, or why not.
    result: &'static str,
}

impl ExportMetrics {
    pub fn register(&self, registry: &mut Registry) {
        let help = "spans and log records exported to the collector, by result";
        registry.register("exported", help, Family::clone(&self.0));
    }

    /// The number of records of one signal with this result.
    pub fn count(&self, signal: &'static str, result: &'static str) -> u64 {
        self.0.get_or_create(&ExportLabels { signal, result }).get()
    }

    fn add(&self, signal: &'static str, result: &'static str, count: usize) {
        if count > 0 {
            self.0.get_or_create(&ExportLabels { signal, result }).inc_by(count as u64);
        }
    }
}

/// Sends records to one collector, in a task on the runtime that started it.
#[derive(Debug)]
pub struct Exporter {
    sender: OtlpSender,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
}

impl Exporter {
    /// Starts the exporter for the component `source`. Fails only if a configured file is unusable;
    /// the collector may come up later.
    pub fn start(
        collector: &OtlpCollector,
        source: &OtlpResource,
        exported: ExportMetrics,
    ) -> Result<Self, web::Error> {
        let transport = send::OtlpTransport::new(collector)?;
        let (queue, received) = mpsc::channel(limits::OTLP_QUEUE_MAX);
        let delivery = deliver::ExportTask::new(collector, transport, source, exported.clone());
        let end = CancellationToken::new();
        let task = tokio::spawn(delivery.run(received, end.clone()));
        Ok(Self { sender: OtlpSender { queue, exported }, shutdown: end, task })
    }

    pub fn sender(&self) -> OtlpSender {
        self.sender.clone()
    }

    /// Flushes the remaining records, with a short timeout.
    pub async fn flush_and_stop(self) {
        let Self { shutdown: end, mut task, .. } = self;
        end.cancel();
        if timeout(limits::OTLP_FLUSH_TIMEOUT, &mut task).await.is_err() {
            tracing::warn!("the collector is down or slow; the last traces and logs are lost");
            task.abort();
        }
    }
}

/// Queues records from any thread without blocking.
#[derive(Debug, Clone)]
pub struct OtlpSender {
    queue: mpsc::Sender<Records>,
    exported: ExportMetrics,
}

impl OtlpSender {
    pub fn send(&self, records: Records) {
        if records.is_empty() {
            return;
        }
        if let Err(error) = self.queue.try_send(records) {
            let lost = error.into_inner();
            self.exported.add(lost.signal(), "queue_full", lost.len());
        }
    }
}

#[cfg(test)]
mod tests;
