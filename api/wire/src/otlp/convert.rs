//! Converts records to OTLP messages.

use super::generated::opentelemetry::proto;
use super::record::{
    Attributes, OtlpLog, OtlpResource, OtlpSpan, OtlpSpanKind, Severity, Value, truncate,
};

use proto::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use proto::logs::v1::{LogRecord, SeverityNumber};
use proto::resource::v1::Resource;
use proto::trace::v1::{SpanFlags, Status, span, status};

pub(super) fn resource(source: &OtlpResource) -> Resource {
    let mut attributes: Attributes = vec![
        ("service.name", source.component.into()),
        ("service.namespace", "rialto".into()),
        ("service.instance.id", source.instance().into()),
        ("service.version", env!("CARGO_PKG_VERSION").into()),
    ];
    if let Some(cluster) = &source.cluster {
        attributes.push(("rialto.cluster", cluster.as_str().into()));
    }
    Resource { attributes: key_values(attributes), ..Resource::default() }
}

impl OtlpResource {
    /// Includes the cluster, because gateways of two clusters may have the same name.
    fn instance(&self) -> String {
        match &self.cluster {
            Some(cluster) => format!("{cluster}/{}", self.id),
            None => self.id.to_string(),
        }
    }
}

pub(super) fn scope() -> InstrumentationScope {
    let version = env!("CARGO_PKG_VERSION").into();
    InstrumentationScope { name: "rialto".into(), version, ..InstrumentationScope::default() }
}

pub(super) fn span(span: OtlpSpan) -> proto::trace::v1::Span {
    let kind = match span.kind {
        OtlpSpanKind::Server => span::SpanKind::Server,
        OtlpSpanKind::Client => span::SpanKind::Client,
    };
    let status = span.failure.map(|message| Status {
        message: truncate(&message).into(),
        code: status::StatusCode::Error.into(),
    });
    // Only the parent of a server span is in another process.
    let is_remote = span.kind == OtlpSpanKind::Server && span.parent.is_some();
    let remote = if is_remote { SpanFlags::ContextIsRemoteMask as u32 } else { 0 };
    proto::trace::v1::Span {
        flags: u32::from(span.flags) | SpanFlags::ContextHasIsRemoteMask as u32 | remote,
        // Drop an oversized trace state, because truncating it would change its meaning.
        trace_state: if truncate(&span.state) == span.state { span.state } else { String::new() },
        trace_id: span.trace.to_be_bytes().into(),
        span_id: span.id.to_be_bytes().into(),
        parent_span_id: span.parent.map(|id| id.to_be_bytes().into()).unwrap_or_default(),
        name: truncate(&span.name).into(),
        kind: kind.into(),
        start_time_unix_nano: span.start_unix_ns,
        end_time_unix_nano: span.end_unix_ns,
        attributes: key_values(span.attributes),
        status,
        ..proto::trace::v1::Span::default()
    }
}

pub(super) fn log(log: OtlpLog) -> LogRecord {
    let (number, text) = match log.severity {
        Severity::Info => (SeverityNumber::Info, "INFO"),
        Severity::Warn => (SeverityNumber::Warn, "WARN"),
    };
    let (trace_id, span_id) = log.context.map_or_else(Default::default, |(trace, span)| {
        (trace.to_be_bytes().to_vec(), span.to_be_bytes().to_vec())
    });
    LogRecord {
        time_unix_nano: log.unix_ns,
        observed_time_unix_nano: log.unix_ns,
        severity_number: number.into(),
        severity_text: text.into(),
        event_name: log.event.into(),
        body: Some(any_value(log.text.into())),
        attributes: key_values(log.attributes),
        trace_id,
        span_id,
        ..LogRecord::default()
    }
}

fn key_values(attributes: Attributes) -> Vec<KeyValue> {
    let pair = |(key, value): (&str, Value)| KeyValue {
        key: key.into(),
        value: Some(any_value(value)),
        ..KeyValue::default()
    };
    attributes.into_iter().map(pair).collect()
}

fn any_value(value: Value) -> AnyValue {
    AnyValue {
        value: Some(match value {
            Value::Text(text) => any_value::Value::StringValue(text),
            Value::Number(number) => any_value::Value::IntValue(number),
        }),
    }
}
