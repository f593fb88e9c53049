//! Tracing: one span for each request, and at the source gateway one for each attempt.
//!
//! ```text
//!   client span --> outbound request --> attempt --> inbound request --> service span
//!                                    \--> attempt --> service span
//! ```
//!
//! Each worker batches its spans, and the exporter's task sends them to the collector.

use std::cell::RefCell;
use std::time::{SystemTime, UNIX_EPOCH};

use rialto_routing::trace::{SampleRate, TraceContext};
use rialto_wire::otlp::{Attributes, OtlpSender, OtlpSpan, OtlpSpanKind, Records};
use tokio::time::Instant;

use crate::access_log::AccessRecord;
use crate::limits;

mod attributes;

pub use attributes::{endpoint_attributes, peer_attributes};

/// One worker's span buffer and sampling rate.
#[derive(Debug)]
pub struct Tracer {
    sampling: SampleRate,
    sender: OtlpSender,
    spans: RefCell<Vec<OtlpSpan>>,
}

impl Tracer {
    pub fn new(sampling: SampleRate, sender: OtlpSender) -> Self {
        Self { sampling, sender, spans: RefCell::default() }
    }

    /// Creates a tracer with the same configuration for another worker.
    pub fn for_worker(&self) -> Self {
        Self::new(self.sampling, self.sender.clone())
    }

    /// Sends the buffered spans to the exporter.
    pub fn flush(&self) {
        self.sender.send(Records::Spans(self.spans.take()));
    }

    /// Ends a request's trace. Returns the trace id if any span is exported.
    pub fn end(&self, trace: RequestTrace, record: &AccessRecord<'_>) -> Option<u128> {
        let mut spans = self.spans.borrow_mut();
        let id = trace.context.trace_id;
        let before = spans.len();
        trace.end(record, &mut spans);
        let is_exported = spans.len() > before;
        let is_full = spans.len() >= limits::SPAN_BATCH_MAX;
        drop(spans);
        if is_full {
            self.flush();
        }
        is_exported.then_some(id)
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        self.flush();
    }
}

/// The tracing state of one request.
#[derive(Debug)]
pub struct RequestTrace {
    context: TraceContext,
    /// The caller's `tracestate`, which is also forwarded unchanged.
    tracestate: String,
    span: u64,
    began: Instant,
    began_unix_ns: u64,
    /// The gRPC method, if any.
    rpc_method: Option<String>,
    host: Option<String>,
    attempts: Vec<AttemptSpan>,
}

/// One attempt by the source gateway.
#[derive(Debug)]
struct AttemptSpan {
    span: u64,
    began: Instant,
    ended: Option<Instant>,
    /// The attempt's target, and why it was chosen.
    attributes: Attributes,
    status: Option<u16>,
    failure: Option<&'static str>,
}

impl RequestTrace {
    /// `new_trace_id` is used if the request has no trace context.
    pub fn begin<'a>(
        tracer: &Tracer,
        headers: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        new_trace_id: u128,
    ) -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mut states = Vec::new();
        let headers = headers.inspect(|(name, value)| {
            states.extend(name.eq_ignore_ascii_case(b"tracestate").then_some(*value));
        });
        let context = TraceContext::extract(headers, tracer.sampling, new_trace_id);
        let state =
            String::from_utf8(states.join(&b',')).ok().filter(|_| context.parent_span_id.is_some());
        Self {
            context,
            tracestate: state.unwrap_or_default(),
            span: new_span_id(),
            began: Instant::now(),
            began_unix_ns: u64::try_from(since.as_nanos()).unwrap_or(u64::MAX),
            rpc_method: None,
            host: None,
            attempts: Vec::new(),
        }
    }

    /// Records the request's host and gRPC method as span attributes.
    pub fn set_host_and_rpc(&mut self, host: Option<&[u8]>, rpc: Option<&str>) {
        self.host = host.map(|host| String::from_utf8_lossy(host).into_owned());
        self.rpc_method = rpc.map(str::to_owned);
    }

    /// Whether [`Self::next_hop_headers`] replace the request's header of this name.
    pub fn replaces_header(&self, name: &[u8]) -> bool {
        self.context.replaces_header(name)
    }

    /// The trace headers for the next hop, as `name: value` lines.
    pub fn next_hop_headers(&self) -> String {
        let (span, parent) = match self.attempts.last() {
            Some(attempt) => (attempt.span, Some(self.span)),
            None => (self.span, self.context.parent_span_id),
        };
        let mut headers = String::new();
        self.context.inject(span, parent, &mut headers);
        headers
    }

    /// Whether the trace is exported regardless of its outcome. Only then is it worth explaining
    /// routing decisions.
    pub fn is_sampled(&self) -> bool {
        self.context.is_sampled
    }

    /// For the access log.
    pub fn traceparent(&self) -> String {
        self.context.traceparent(self.span)
    }

    /// `attributes` describe the attempt's target.
    pub fn begin_attempt(&mut self, attributes: Attributes) {
        let span = new_span_id();
        let began = Instant::now();
        let ended = None;
        let status = None;
        let failure = None;
        self.attempts.push(AttemptSpan { span, began, ended, attributes, status, failure });
    }

    /// Records why the current attempt's target was chosen.
    pub fn record_decision(&mut self, reasons: String) {
        if let Some(attempt) = self.attempts.last_mut() {
            attempt.attributes.push(("rialto.decision", reasons.into()));
        }
    }

    /// Ends the current attempt with its response status, its failure reason, or both.
    pub fn end_attempt(&mut self, status: Option<u16>, failure: Option<&'static str>) {
        if let Some(attempt) = self.attempts.last_mut().filter(|it| it.ended.is_none()) {
            attempt.ended = Some(Instant::now());
            (attempt.status, attempt.failure) = (status, failure);
        }
    }

    /// Appends the spans if the request is sampled, failed, or had a failed attempt.
    fn end(mut self, record: &AccessRecord<'_>, spans: &mut Vec<OtlpSpan>) {
        let error = attributes::span_error(record);
        let is_wanted = self.context.is_sampled
            || error.is_some()
            || record.code.is_some()
            || self.attempts.iter().any(|attempt| attempt.failure.is_some());
        if !is_wanted {
            return;
        }
        let attempts = std::mem::take(&mut self.attempts);
        let mut reason = None;
        for (index, attempt) in attempts.into_iter().enumerate() {
            let failure = attempt.failure;
            spans.push(self.attempt_span(attempt, (index, reason), record));
            reason = failure;
        }
        spans.push(OtlpSpan {
            trace: self.context.trace_id,
            id: self.span,
            parent: self.context.parent_span_id,
            flags: self.context.flags(),
            state: self.tracestate.clone(),
            name: attributes::span_name(record, self.rpc_method.as_deref()),
            kind: OtlpSpanKind::Server,
            start_unix_ns: self.began_unix_ns,
            end_unix_ns: self.unix_ns(Instant::now()),
            attributes: attributes::for_request(
                record,
                self.host.as_deref(),
                self.rpc_method.as_deref(),
            ),
            failure: error,
        });
    }

    /// `reason` is why the previous attempt failed.
    fn attempt_span(
        &self,
        attempt: AttemptSpan,
        (index, reason): (usize, Option<&'static str>),
        record: &AccessRecord<'_>,
    ) -> OtlpSpan {
        let AttemptSpan { span, began, ended, mut attributes, status, failure } = attempt;
        let host = self.host.as_deref();
        let rpc = self.rpc_method.as_deref();
        attributes.extend(attributes::for_attempt(record, (host, rpc), status));
        if index > 0 {
            let count = u32::try_from(index).unwrap_or(u32::MAX);
            attributes.push(("http.request.resend_count", count.into()));
        }
        if let Some(reason) = reason {
            attributes.push(("rialto.retry_reason", reason.into()));
        }
        let failure = failure.map(str::to_owned);
        // Client spans count 4xx as errors too.
        let refused = status.filter(|status| *status >= 400).map(|status| status.to_string());
        let failure = failure.or(refused);
        if let Some(failure) = &failure {
            attributes.push(("error.type", failure.as_str().into()));
        }
        OtlpSpan {
            trace: self.context.trace_id,
            id: span,
            parent: Some(self.span),
            flags: self.context.flags(),
            state: self.tracestate.clone(),
            name: attributes::span_name(record, rpc),
            kind: OtlpSpanKind::Client,
            start_unix_ns: self.unix_ns(began),
            end_unix_ns: self.unix_ns(ended.unwrap_or_else(Instant::now)),
            attributes,
            failure,
        }
    }

    fn unix_ns(&self, at: Instant) -> u64 {
        let since = at.saturating_duration_since(self.began).as_nanos();
        self.began_unix_ns.saturating_add(u64::try_from(since).unwrap_or(u64::MAX))
    }
}

fn new_span_id() -> u64 {
    rand::random::<u64>().max(1)
}

#[cfg(test)]
mod tests;
