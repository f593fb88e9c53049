//! A summary of the rules that stay in a cluster: its BackendTLSPolicies, and what its edges demand
//! of clients. The web UI and plans show it; no call is decided by it.

use std::collections::BTreeSet;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{Namespace, ServiceName};
use crate::limits;

/// What one object of a cluster does to the calls of some services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalRule {
    pub kind: LocalRuleKind,
    /// Such as `HTTPRoute shop/web`.
    pub object: String,
    /// Continues a sentence that begins with the object.
    pub text: String,
    pub services: BTreeSet<ServiceName>,
    /// The service that approves each request of an edge's route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorizer: Option<ServiceName>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LocalRuleKind {
    BackendTls,
    EdgeRoute,
}

/// A cluster's BackendTLSPolicies and the routes of its edges.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalRules {
    pub rules: Arc<[LocalRule]>,
    /// Whether some are missing: there are too many, a Gateway is invalid, or the agent is gone.
    pub is_truncated: bool,
}

impl LocalRule {
    /// The object's namespace.
    pub fn namespace(&self) -> Option<Namespace> {
        self.object.split([' ', '/']).nth(1)?.parse().ok()
    }
}

impl LocalRules {
    /// Keeps the first rules, up to the share of one of so many `clusters`.
    #[must_use]
    pub fn truncated(self, clusters: usize) -> Self {
        let share = limits::LOCAL_RULES_TOTAL_BYTES_MAX / clusters.max(1);
        let mut bytes = 0;
        let fits = |rule: &&LocalRule| {
            bytes += serde_json::to_vec(rule).expect("a rule is JSON").len();
            bytes <= share.min(limits::LOCAL_RULES_BYTES_MAX)
        };
        let rules: Arc<[LocalRule]> = self.rules.iter().take_while(fits).cloned().collect();
        Self { is_truncated: self.is_truncated || rules.len() < self.rules.len(), rules }
    }

    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && !self.is_truncated
    }
}
