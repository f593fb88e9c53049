//! A bound on requests that follows what the endpoints can bear, and who gives way first.

use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::limit::is_header;
use super::{AccessSource, SpecError, check_path};
use crate::format::Format;
use crate::limits;
use crate::route::{HeaderMatch, ValueMatchKind, check_count};

/// How many requests may wait for an answer at once, in each gateway that connects to the
/// endpoints: as many as they answer in about twice their usual time. `{}` turns it on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "Adaptive")]
pub struct AdaptiveConcurrency {
    /// It never goes below.
    pub min_requests: NonZeroU32,
    /// Nor beyond.
    pub max_requests: NonZeroU32,
}

impl Default for AdaptiveConcurrency {
    fn default() -> Self {
        Self {
            min_requests: limits::ADAPTIVE_MIN_DEFAULT,
            max_requests: limits::ADAPTIVE_MAX_DEFAULT,
        }
    }
}

/// Whose requests give way first where there is no room for all, and whose last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Importance {
    pub class: ImportanceClass,
    /// The callers whom it is about; all by default. One that fits is enough.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<AccessSource>,
    /// The paths that it is about, as in an AccessPolicy; all by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// What their headers must be, all of them; any by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderMatch>,
}

/// What no rule fits is between the two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Class")]
pub enum ImportanceClass {
    High,
    Low,
}

impl AdaptiveConcurrency {
    pub(super) fn check(&self) -> Result<(), SpecError> {
        if self.min_requests <= self.max_requests {
            return Ok(());
        }
        let reason = format!("{} is more than `maxRequests`", self.min_requests);
        Err(("spec.adaptive.minRequests".into(), reason))
    }
}

impl Importance {
    /// The least format that knows it.
    pub(super) fn format(&self) -> Format {
        if self.headers.is_empty() { Format::SIXTH } else { Format::SEVENTH }
    }

    pub(super) fn check(&self, field: &str) -> Result<(), SpecError> {
        let max = limits::POLICY_RULES_MAX;
        check_count(&format!("{field}.from"), self.from.len(), 0, max)?;
        check_count(&format!("{field}.paths"), self.paths.len(), 0, max)?;
        for (at, path) in self.paths.iter().enumerate() {
            check_path(path).map_err(|reason| (format!("{field}.paths[{at}]"), reason))?;
        }
        check_count(&format!("{field}.headers"), self.headers.len(), 0, max)?;
        let mut headers = self.headers.iter().enumerate();
        headers.try_for_each(|(at, header)| check_header(&format!("{field}.headers[{at}]"), header))
    }
}

fn check_header(field: &str, header: &HeaderMatch) -> Result<(), SpecError> {
    let HeaderMatch { kind, name, value: _ } = header;
    if !is_header(name) {
        return Err((format!("{field}.name"), format!("`{name}` is not the name of a header")));
    }
    match kind {
        ValueMatchKind::Exact => Ok(()),
        ValueMatchKind::RegularExpression => {
            let reason = "is not `Exact`, and importance goes by whole values alone";
            Err((format!("{field}.type"), reason.into()))
        }
    }
}
