//! Roles, whose rules name kinds.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Kind;
use crate::format::Format;
use crate::id::{self, serde_as_text};
use crate::limits;
use crate::rbac::Verb;
use crate::resource::spec::{References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, check_list};

/// A named set of permissions. A RoleBinding or an API token grants it within a scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RoleSpec {
    pub rules: Vec<RoleRule>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// Allows each of the verbs on each of the kinds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RoleRule {
    pub kinds: Vec<RoleKind>,
    pub verbs: Vec<Verb>,
}

/// What a permission concerns: a kind of resource, `Federation` or `AuditLog`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub enum RoleKind {
    Object(Kind),
    /// The control plane itself: its checks, nodes, keys, upgrades and backups.
    Federation,
    /// The history entries that change no object, such as sign-ins and refused writes.
    AuditLog,
}

impl RoleKind {
    pub fn all() -> impl Iterator<Item = RoleKind> {
        Kind::ALL
            .into_iter()
            .filter(|kind| *kind != Kind::Host)
            .map(Self::Object)
            .chain([Self::Federation, Self::AuditLog])
    }
}

impl From<Kind> for RoleKind {
    /// Whoever may admit hosts may list and revoke them.
    fn from(kind: Kind) -> Self {
        Self::Object(if kind == Kind::Host { Kind::JoinToken } else { kind })
    }
}

impl fmt::Display for RoleKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RoleKind::Object(kind) => kind.fmt(f),
            RoleKind::Federation => f.write_str("Federation"),
            RoleKind::AuditLog => f.write_str("AuditLog"),
        }
    }
}

impl FromStr for RoleKind {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        let is_named = |kind: &RoleKind| kind.to_string().eq_ignore_ascii_case(text);
        if matches!(text.parse(), Ok(Kind::Host)) {
            return Err(id::invalid("kind", text, "`JoinToken`, whose permissions cover hosts"));
        }
        let kind = text.parse().ok().map(Self::Object).or_else(|| Self::all().find(is_named));
        let expected = "a kind that `rialto get --help` lists, `Federation` or `AuditLog`";
        kind.ok_or_else(|| id::invalid("kind", text, expected))
    }
}

serde_as_text!(RoleKind);

/// A verb on a kind, with the place left open.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct Permission {
    pub verb: Verb,
    pub kind: RoleKind,
}

impl Permission {
    pub fn new(verb: Verb, kind: impl Into<RoleKind>) -> Self {
        Self { verb, kind: kind.into() }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.kind)
    }
}

impl RoleSpec {
    /// What the rules allow, including the `read` that every verb implies. May repeat itself.
    pub fn permissions(&self) -> impl Iterator<Item = Permission> {
        self.rules.iter().flat_map(|rule| {
            let verbs = rule.verbs.iter().flat_map(|verb| [*verb, Verb::Read]);
            verbs.flat_map(|verb| rule.kinds.iter().map(move |kind| Permission::new(verb, *kind)))
        })
    }
}

impl ResourceSpec for RoleSpec {
    fn check(&self) -> Result<(), FieldError> {
        let max = limits::POLICY_RULES_MAX;
        check_count("spec.rules", self.rules.len(), 1, max)?;
        check_list("spec.rules", &self.rules, max, |rule, field| {
            check_count(&format!("{field}.kinds"), rule.kinds.len(), 1, max)?;
            check_count(&format!("{field}.verbs"), rule.verbs.len(), 1, Verb::ALL.len())
        })
    }

    fn format(&self) -> Format {
        Format::EIGHTH
    }

    fn references(&self, _: &mut References<'_>) {}
}
