//! The task that batches records and sends them to the collector.

use prost::Message;
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::generated::opentelemetry::proto;
use super::record::OtlpResource;
use super::send::{ExportFailure, ExportRetry, LOGS, OtlpTransport, Signal, TRACES};
use super::{ExportMetrics, OtlpCollector, Records, convert};
use crate::limits;

use proto::collector::logs::v1::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use proto::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use proto::common::v1::InstrumentationScope;
use proto::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use proto::resource::v1::Resource;
use proto::trace::v1::{ResourceSpans, ScopeSpans, Span};

pub(super) struct ExportTask {
    address: String,
    transport: OtlpTransport,
    resource: Resource,
    scope: InstrumentationScope,
    exported: ExportMetrics,
    /// Whether the last export succeeded. Only changes are logged.
    is_healthy: bool,
}

/// Records to export together.
#[derive(Default)]
struct ExportBatch {
    spans: Vec<Span>,
    logs: Vec<LogRecord>,
}

impl ExportBatch {
    fn add(&mut self, records: Records) {
        match records {
            Records::Spans(spans) => self.spans.extend(spans.into_iter().map(convert::span)),
            Records::Logs(logs) => self.logs.extend(logs.into_iter().map(convert::log)),
        }
    }

    fn is_full(&self) -> bool {
        self.spans.len().max(self.logs.len()) >= limits::OTLP_BATCH_MAX
    }

    /// Fills the batch until it is full or its delay has passed. Returns `true` if the queue has
    /// closed.
    async fn fill(&mut self, queue: &mut Receiver<Records>) -> bool {
        let Some(first) = queue.recv().await else { return true };
        self.add(first);
        let end = Instant::now() + limits::OTLP_DELAY_MAX;
        while !self.is_full() {
            match timeout_at(end, queue.recv()).await {
                Ok(Some(records)) => self.add(records),
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
        false
    }
}

impl ExportTask {
    pub(super) fn new(
        collector: &OtlpCollector,
        transport: OtlpTransport,
        source: &OtlpResource,
        exported: ExportMetrics,
    ) -> Self {
        Self {
            address: collector.endpoint.to_string(),
            transport,
            resource: convert::resource(source),
            scope: convert::scope(),
            exported,
            is_healthy: true,
        }
    }

    /// Runs until all senders are dropped or `end` is cancelled, then flushes the queue.
    pub(super) async fn run(mut self, mut queue: Receiver<Records>, end: CancellationToken) {
        let mut batch = ExportBatch::default();
        loop {
            let is_last = tokio::select! {
                is_last = batch.fill(&mut queue) => is_last,
                () = end.cancelled(), if !queue.is_closed() => {
                    queue.close();
                    continue;
                }
            };
            let ExportBatch { spans, logs } = std::mem::take(&mut batch);
            if !spans.is_empty() {
                self.deliver_spans(spans, &end).await;
            }
            if !logs.is_empty() {
                self.deliver_logs(logs, &end).await;
            }
            if is_last {
                return;
            }
        }
    }

    async fn deliver_spans(&mut self, spans: Vec<Span>, end: &CancellationToken) {
        let count = spans.len();
        let scope = Some(self.scope.clone());
        let scope_spans = vec![ScopeSpans { scope, spans, ..ScopeSpans::default() }];
        let resource = Some(self.resource.clone());
        let all = ResourceSpans { resource, scope_spans, ..ResourceSpans::default() };
        let message = ExportTraceServiceRequest { resource_spans: vec![all] };
        let response = self.send_with_retry::<_, ExportTraceServiceResponse>(TRACES, message, end);
        let refused = response.await.map(|it| it.partial_success.map_or(0, |it| it.rejected_spans));
        self.record_result(TRACES.name, count, refused);
    }

    async fn deliver_logs(&mut self, log_records: Vec<LogRecord>, end: &CancellationToken) {
        let count = log_records.len();
        let scope = Some(self.scope.clone());
        let scope_logs = vec![ScopeLogs { scope, log_records, ..ScopeLogs::default() }];
        let resource = Some(self.resource.clone());
        let all = ResourceLogs { resource, scope_logs, ..ResourceLogs::default() };
        let message = ExportLogsServiceRequest { resource_logs: vec![all] };
        let response = self.send_with_retry::<_, ExportLogsServiceResponse>(LOGS, message, end);
        let refused = response.await;
        let refused = refused.map(|it| it.partial_success.map_or(0, |it| it.rejected_log_records));
        self.record_result(LOGS.name, count, refused);
    }

    /// Sends a message, retrying transient failures up to a time limit. Stops retrying at shutdown.
    async fn send_with_retry<M, R>(
        &self,
        signal: Signal,
        message: M,
        end: &CancellationToken,
    ) -> Result<R, ExportFailure>
    where
        M: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        let began = Instant::now();
        let mut backoff = limits::OTLP_BACKOFF_MIN;
        loop {
            let sent = self.transport.send(signal, message.clone());
            let failed = match timeout(limits::OTLP_REQUEST_TIMEOUT, sent).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(failed)) => failed,
                Err(_) => ExportFailure::unreachable("no response in time".into()),
            };
            let ExportRetry::After(retry_after) = failed.retry else { return Err(failed) };
            let pause = retry_after.max(backoff).min(limits::OTLP_RETRY_TIME_MAX);
            if end.is_cancelled() || began.elapsed() + backoff > limits::OTLP_RETRY_TIME_MAX {
                return Err(failed);
            }
            tokio::select! {
                () = sleep(pause) => {}
                () = end.cancelled() => {}
            }
            backoff *= 2;
        }
    }

    /// Counts and logs the result. `refused` is how many records of an accepted batch the collector
    /// rejected.
    fn record_result(
        &mut self,
        signal: &'static str,
        count: usize,
        refused: Result<i64, ExportFailure>,
    ) {
        let collector = &self.address;
        match &refused {
            Ok(refused) => {
                let refused = usize::try_from(*refused).unwrap_or(0).min(count);
                self.exported.add(signal, "sent", count - refused);
                self.exported.add(signal, "refused", refused);
                if !self.is_healthy {
                    tracing::info!(%collector, "the collector takes traces and logs again");
                }
            }
            Err(ExportFailure { error, retry }) => {
                let result = if *retry == ExportRetry::Never { "refused" } else { "unreachable" };
                self.exported.add(signal, result, count);
                if self.is_healthy {
                    tracing::warn!(%collector, %error, "the collector does not take {signal}");
                }
            }
        }
        self.is_healthy = refused.is_ok();
    }
}
