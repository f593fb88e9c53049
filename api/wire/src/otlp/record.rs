//! Rialto's own types for spans and log records.

use rialto_types::id::{ClusterName, InstanceId};

use crate::limits;

/// Keys follow OpenTelemetry's semantic conventions, with `rialto.*` for the rest.
pub type Attributes = Vec<(&'static str, Value)>;

#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Text(String),
    Number(i64),
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(truncate(text).to_owned())
    }
}

impl From<String> for Value {
    fn from(mut text: String) -> Self {
        text.truncate(truncate(&text).len());
        Self::Text(text)
    }
}

impl From<u16> for Value {
    fn from(number: u16) -> Self {
        Self::Number(number.into())
    }
}

impl From<u32> for Value {
    fn from(number: u32) -> Self {
        Self::Number(number.into())
    }
}

/// Truncates a text, because many records may be queued for the collector.
pub fn truncate(text: &str) -> &str {
    &text[..text.floor_char_boundary(limits::OTLP_TEXT_BYTES_MAX)]
}

/// The component that sends the records (the OpenTelemetry resource).
#[derive(Debug, Clone)]
pub struct OtlpResource {
    /// `rialto-gateway`, for example.
    pub component: &'static str,
    pub id: InstanceId,
    /// `None` for control plane nodes.
    pub cluster: Option<ClusterName>,
}

/// A finished span.
#[derive(Debug, Clone, PartialEq)]
pub struct OtlpSpan {
    pub trace: u128,
    pub id: u64,
    pub parent: Option<u64>,
    /// W3C's trace flags and trace state.
    pub flags: u8,
    pub state: String,
    pub name: String,
    pub kind: OtlpSpanKind,
    pub start_unix_ns: u64,
    pub end_unix_ns: u64,
    pub attributes: Attributes,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtlpSpanKind {
    /// Handles an incoming request.
    Server,
    /// Makes an outgoing request.
    Client,
}

/// A log record.
#[derive(Debug, Clone, PartialEq)]
pub struct OtlpLog {
    pub unix_ns: u64,
    pub severity: Severity,
    /// The event name. Records of one event have the same attributes.
    pub event: &'static str,
    pub text: String,
    pub attributes: Attributes,
    /// Trace and span in which it happened.
    pub context: Option<(u128, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    Info,
    Warn,
}

/// Records that are queued together.
#[derive(Debug, Clone, PartialEq)]
pub enum Records {
    Spans(Vec<OtlpSpan>),
    Logs(Vec<OtlpLog>),
}

impl Records {
    pub fn len(&self) -> usize {
        match self {
            Self::Spans(spans) => spans.len(),
            Self::Logs(logs) => logs.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn signal(&self) -> &'static str {
        match self {
            Self::Spans(_) => "traces",
            Self::Logs(_) => "logs",
        }
    }
}
