//! What both sources of BackendTLSPolicies tell the agent's main loop.

use std::sync::Arc;

use rialto_routing::edge::TlsPolicies;
use rialto_types::edge::Reason;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};

use super::findings::{most_urgent, problem};
use crate::provider::Registry;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TlsUpdate {
    /// `None` while they are unknown. A local table without them would mean plain text.
    pub(crate) policies: Option<Arc<TlsPolicies>>,
    /// Why the source cannot be read.
    pub(crate) findings: Vec<Finding>,
}

impl TlsUpdate {
    pub(crate) fn without_policies() -> Self {
        Self { policies: Some(Arc::default()), findings: Vec::new() }
    }

    pub(crate) fn findings(&self, registry: &Registry) -> Vec<Finding> {
        let mut findings = self.findings.clone();
        let Some(policies) = &self.policies else { return findings };
        for (name, conditions @ [accepted, _]) in &policies.conditions {
            let is_served = accepted.is_true || accepted.reason == Reason::Conflicted;
            findings.extend(problem(
                &format!("BackendTLSPolicy {name}"),
                name,
                conditions,
                is_served,
            ));
        }
        for (name, service, port) in policies.unmatched(|it| registry.ports_of(it)) {
            let port = port.map(|name| format!(" with a port `{name}`")).unwrap_or_default();
            let text = format!("it encrypts nothing for {service}: no such service{port} is here");
            findings.push(
                Finding::new(&format!("BackendTLSPolicy {name}"), FindingLevel::Warning, text)
                    .with_fix("correct `spec.targetRefs`")
                    .with_owner(FindingOwner::Namespace(name.namespace.clone())),
            );
        }
        most_urgent(findings)
    }
}
