//! What is sent, in our own terms.

use rialto_types::id::{ClusterName, InstanceId};

use crate::limits;

/// Names as OpenTelemetry's conventions have them, `rialto.*` for what those do not know.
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

/// What is kept of a text: many records may have to wait for a collector.
pub fn truncate(text: &str) -> &str {
    &text[..text.floor_char_boundary(limits::OTLP_TEXT_BYTES_MAX)]
}

/// Who sends.
#[derive(Debug, Clone)]
pub struct OtlpResource {
    /// `rialto-gateway`, for example.
    pub component: &'static str,
    pub id: InstanceId,
    /// None for members of the control plane.
    pub cluster: Option<ClusterName>,
}

/// Work with a beginning and an end.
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
    /// Serves who asked.
    Server,
    /// Asks somebody else.
    Client,
}

/// Something that happened.
#[derive(Debug, Clone, PartialEq)]
pub struct OtlpLog {
    pub unix_ns: u64,
    pub severity: Severity,
    /// Which kind of event; records of one have the same attributes.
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

/// What is queued at once.
#[derive(Debug, Clone, PartialEq)]
pub enum Records {
    Spans(Vec<OtlpSpan>),
    Logs(Vec<OtlpLog>),
}

impl Records {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Spans(spans) => spans.len(),
            Self::Logs(logs) => logs.len(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn signal(&self) -> &'static str {
        match self {
            Self::Spans(_) => "traces",
            Self::Logs(_) => "logs",
        }
    }
}
