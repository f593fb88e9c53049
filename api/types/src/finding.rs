//! An agent's diagnostics of itself and its cluster.

use std::fmt;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{Namespace, ServiceName, Timestamp};
use crate::inventory::ClusterInventory;
use crate::limits;
use crate::local_rules::LocalRules;
use crate::resource::direct_access::DirectAccessResults;
use crate::resource::service::ServiceOrigin;

/// The result of one diagnostic check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// What was checked, such as `source addresses`.
    pub about: String,
    pub level: FindingLevel,
    /// What the check found.
    pub text: String,
    /// How to fix it; absent if no action is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
    /// Whose problem it is; absent if it is the platform's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<FindingOwner>,
}

/// Whose problem a finding is. Its team reads it in full, and other teams do not see it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum FindingOwner {
    Service(ServiceName),
    /// The namespace of another object, such as a Gateway, a route or a policy.
    Namespace(Namespace),
}

impl FindingOwner {
    pub fn namespace(&self) -> &Namespace {
        match self {
            FindingOwner::Service(service) => &service.namespace,
            FindingOwner::Namespace(namespace) => namespace,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FindingLevel {
    Good,
    Warning,
    Failed,
    /// The check could not run.
    Unknown,
}

impl Finding {
    pub fn new(about: &str, level: FindingLevel, text: impl Into<String>) -> Self {
        Self { about: about.to_owned(), level, text: text.into(), fix: None, owner: None }
    }

    /// A component is kept waiting for a CPU. The text is constant, so it is sent only once.
    pub fn starvation() -> Self {
        let text = "it is starved of CPU, which delays all that it does";
        Self::new("CPU", FindingLevel::Warning, text).with_fix(
            "raise its CPU limit and request, or move it to a less busy machine; the network is \
             not the cause",
        )
    }

    /// Truncates each text to [`limits::FINDING_TEXT_CHARS_MAX`].
    pub fn truncated(self) -> Self {
        let clip = |text: String| text.chars().take(limits::FINDING_TEXT_CHARS_MAX).collect();
        let Self { about, level, text, fix, owner } = self;
        Self { about: clip(about), level, text: clip(text), fix: fix.map(clip), owner }
    }

    pub fn with_fix(mut self, fix: impl Into<String>) -> Self {
        self.fix = Some(fix.into());
        self
    }

    pub fn with_owner(self, owner: FindingOwner) -> Self {
        Self { owner: Some(owner), ..self }
    }
}

/// What an edge's findings about the backends of its routes are about.
pub const ABOUT_EDGE_ROUTES: &str = "edge routes";
/// What an agent's finding is about if it cannot read its Gateway files.
pub const ABOUT_EDGE_OBJECTS: &str = "edge objects";

/// What a gateway's findings about slow paths are about.
pub const ABOUT_CONGESTION: &str = "congestion";
pub const ABOUT_THROTTLING: &str = "throttling";

/// The paths that a gateway's finding is about, as its text names them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathEnds<'a> {
    pub gateway: &'a str,
    /// Those of the peers.
    pub clusters: Vec<&'a str>,
}

impl<'a> PathEnds<'a> {
    /// Reads the text, because agents pass on only the fields of a finding that they know.
    pub fn of_slow_path(finding: &'a Finding) -> Option<Self> {
        if ![ABOUT_CONGESTION, ABOUT_THROTTLING].contains(&finding.about.as_str()) {
            return None;
        }
        let (_, ends) = finding.text.split_once("the path between ")?;
        let (gateway, rest) = ends.split_once(" and ")?;
        let mut clusters = Vec::new();
        for word in rest.split(' ') {
            clusters.push(word.trim_end_matches(','));
            if !word.ends_with(',') {
                break;
            }
        }
        Some(Self { gateway, clusters })
    }
}

impl fmt::Display for PathEnds<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the path between {} and {}", self.gateway, self.clusters.join(", "))
    }
}

/// The diagnostics that an agent sends to the control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiagnosticsReport {
    /// The agent's release.
    pub version: String,
    /// The agent's clock when it sent the report.
    pub at: Timestamp,
    /// In Kubernetes, the name of the agent's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    pub findings: Vec<Finding>,
    /// By service whose export denies direct calls.
    #[serde(default, skip_serializing_if = "DirectAccessResults::is_empty")]
    pub direct_access: DirectAccessResults,
    #[serde(default, skip_serializing_if = "LocalRules::is_empty")]
    pub local_rules: LocalRules,
    /// Absent from an agent of an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inventory: Option<ClusterInventory>,
}

/// An agent's latest diagnostics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Examined")]
pub struct AgentDiagnostics {
    /// The agent's release.
    pub version: String,
    /// How far the agent's clock is ahead of the control plane's; negative if it is behind.
    pub clock_ahead_ms: i64,
    /// Milliseconds since the agent sent the report.
    pub age_ms: u64,
    /// In Kubernetes, the name of the agent's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    pub findings: Vec<Finding>,
    /// By service whose export denies direct calls.
    #[serde(default, skip_serializing_if = "DirectAccessResults::is_empty")]
    pub direct_access: DirectAccessResults,
    #[serde(default, skip_serializing_if = "LocalRules::is_empty")]
    pub local_rules: LocalRules,
    /// Absent from an agent of an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub inventory: Option<Arc<ClusterInventory>>,
}

impl AgentDiagnostics {
    /// For lists of clusters, which the rules and the inventory would make many times larger.
    #[must_use]
    pub fn without_local_rules(&self) -> Self {
        Self { local_rules: LocalRules::default(), inventory: None, ..self.clone() }
    }

    /// Why the agent cannot read the source that a service came from.
    pub fn source_failure(&self, origin: &ServiceOrigin) -> Option<&str> {
        let about = ServiceOrigin::finding_subject(&origin.source);
        let finding = self.findings.iter().find(|finding| finding.about == about)?;
        (finding.level == FindingLevel::Failed).then_some(finding.text.as_str())
    }
}
