//! The wire form of a refusal between gateways.

use std::time::Duration;

use rialto_routing::failure::refusal::{RefusalCode, Rejection};

/// A refusal with a machine-readable code and a human-readable reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("refused ({code}): {reason}")]
pub struct StreamRefusal {
    pub code: RefusalCode,
    pub reason: String,
    /// Time until the rate limit allows another request. Gateways before format 8 ignore it.
    pub retry_after_ms: Option<u32>,
}

impl StreamRefusal {
    /// Carries a refusal in an HTTP response, for a request that was accepted to wait for an
    /// authorizer and then found no endpoint or capacity.
    pub const HEADER: &str = "rialto-refused";

    pub fn to_header(&self) -> String {
        format!("{} {}", self.code.number(), self.reason.replace(char::is_control, " "))
    }

    pub fn from_header(value: &[u8]) -> Option<Self> {
        let (number, reason) = str::from_utf8(value).ok()?.split_once(' ')?;
        Some(Self::new(RefusalCode::from_number(number.parse().ok()?), reason))
    }

    pub fn new(code: RefusalCode, reason: impl Into<String>) -> Self {
        Self { code, reason: reason.into(), retry_after_ms: None }
    }
}

impl From<Rejection> for StreamRefusal {
    fn from(rejection: Rejection) -> Self {
        let milliseconds = rejection.retry_after.map(|wait| wait.as_nanos().div_ceil(1_000_000));
        let retry_after_ms = milliseconds.map(|ms| u32::try_from(ms).unwrap_or(u32::MAX));
        Self { retry_after_ms, ..Self::new(rejection.refusal, rejection.text) }
    }
}

impl From<StreamRefusal> for Rejection {
    fn from(refusal: StreamRefusal) -> Self {
        let retry_after = refusal.retry_after_ms.map(|ms| Duration::from_millis(ms.into()));
        Self { retry_after, ..Self::from_refusal(refusal.code, refusal.reason) }
    }
}
