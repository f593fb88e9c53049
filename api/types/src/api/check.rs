//! The result of checking the whole federation.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::Code;
use crate::finding::FindingOwner;

/// The results of all checks, in groups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Checks")]
pub struct CheckReport {
    pub items: Vec<CheckOutcome>,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Check")]
pub struct CheckOutcome {
    /// The heading under which it is shown, such as `control plane`.
    pub group: String,
    pub level: CheckLevel,
    pub text: String,
    /// The component or object that it is about, such as `gateway east/gateway-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// How to fix it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
    /// Whose problem it is; absent if it is the platform's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<FindingOwner>,
    /// What is wrong, without the subject. Checks with the same cause are shown together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum CheckLevel {
    Good,
    Warning,
    Failed,
    /// No component that could run the check is connected.
    Skipped,
}

impl CheckReport {
    /// The failures, then the warnings.
    pub fn problems(&self) -> impl Iterator<Item = &CheckOutcome> {
        let of = |level| self.items.iter().filter(move |check| check.level == level);
        of(CheckLevel::Failed).chain(of(CheckLevel::Warning))
    }
}

impl CheckOutcome {
    pub fn new(group: &str, level: CheckLevel, text: impl Into<String>) -> Self {
        let group = group.to_owned();
        let text = text.into();
        Self { group, level, text, subject: None, code: None, fix: None, owner: None, cause: None }
    }

    pub fn with_subject(self, subject: impl Into<String>) -> Self {
        Self { subject: Some(subject.into()), ..self }
    }

    pub fn with_owner(self, owner: FindingOwner) -> Self {
        Self { owner: Some(owner), ..self }
    }

    pub fn with_cause(self, cause: impl Into<String>) -> Self {
        Self { cause: Some(cause.into()), ..self }
    }

    pub fn with_code(self, code: Code) -> Self {
        Self { code: Some(code), ..self }
    }

    pub fn with_fix(self, fix: impl Into<String>) -> Self {
        Self { fix: Some(fix.into()), ..self }
    }
}
