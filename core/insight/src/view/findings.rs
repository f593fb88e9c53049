//! The agents' diagnostics for the views. `rialto check` shows the same findings.

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_control::liveness::AgentReport;
use rialto_types::finding::{AgentDiagnostics, Finding, FindingLevel, FindingOwner};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::SharedSort as _;

use super::level::is_connected;
use super::{FederationView, text};
use crate::limits;

/// The subjects of an agent's failed findings, other than those about services.
pub(super) fn failed_subjects(agent: &AgentReport) -> Vec<String> {
    let findings = diagnosis(agent).map(|examined| examined.findings).unwrap_or_default();
    let is_failed = |finding: &Finding| finding.level == FindingLevel::Failed;
    let failed = findings.into_iter().filter(|found| is_failed(found) && !is_about_service(found));
    failed.map(|finding| finding.about).collect()
}

/// For each service that owns a failed finding of a connected agent, the first one.
pub(super) fn service_failures(agents: &[AgentReport]) -> BTreeMap<&ServiceName, String> {
    let mut failures = BTreeMap::new();
    for agent in agents.iter().filter(|agent| is_connected(&agent.contact)) {
        let findings = agent.examined.iter().flat_map(|examined| &examined.findings);
        for finding in findings.filter(|finding| finding.level == FindingLevel::Failed) {
            if let Some(FindingOwner::Service(service)) = &finding.owner {
                let text = || format!("{}: {}", agent.cluster, finding.text);
                failures.entry(service).or_insert_with(text);
            }
        }
    }
    failures
}

/// All of an agent's findings, including clock skew, worst first.
fn diagnosis(agent: &AgentReport) -> Option<AgentDiagnostics> {
    let mut diagnosis = agent.examined.as_ref()?.without_local_rules();
    diagnosis.findings.extend(clock_skew(diagnosis.clock_ahead_ms));
    diagnosis.findings.shared_sort_by_key(|finding| match finding.level {
        FindingLevel::Failed => 0,
        FindingLevel::Warning => 1,
        FindingLevel::Unknown => 2,
        FindingLevel::Good => 3,
    });
    Some(diagnosis)
}

impl FederationView {
    pub fn diagnosis(&self, cluster: &ClusterName) -> Option<AgentDiagnostics> {
        diagnosis(self.agent(cluster)?)
    }

    /// The warnings and failures that an operator must fix, other than those about services.
    pub(super) fn cluster_problems(&self, cluster: &ClusterName) -> Vec<Finding> {
        let findings = self.diagnosis(cluster).map(|diagnosis| diagnosis.findings);
        let mut findings = findings.unwrap_or_default();
        let is_bad = |level| matches!(level, FindingLevel::Failed | FindingLevel::Warning);
        findings.retain(|finding| is_bad(finding.level) && !is_about_service(finding));
        findings
    }

    /// The results of a service's failing health checks, with the endpoints' addresses.
    pub(super) fn unhealthy_reason(
        &self,
        service: &ServiceName,
        cluster: &ClusterName,
    ) -> Option<&str> {
        let diagnosis = self.agent(cluster)?.examined.as_ref()?;
        let about = format!("{SERVICE_PREFIX}{service}");
        let found = diagnosis.findings.iter().find(|finding| finding.about == about)?;
        Some(&found.text)
    }
}

/// The prefix of the subject of an agent's finding about a service's endpoints.
const SERVICE_PREFIX: &str = "service ";

/// Such findings are shown with their service rather than with the cluster.
fn is_about_service(finding: &Finding) -> bool {
    finding.about.starts_with(SERVICE_PREFIX)
}

/// A finding about an agent's clock skew, if that is large enough to matter.
pub fn clock_skew(ahead_ms: i64) -> Option<Finding> {
    let skew = Duration::from_millis(ahead_ms.unsigned_abs());
    let level = match skew {
        skew if skew > limits::CLOCK_SKEW_MAX => FindingLevel::Failed,
        skew if skew > limits::CLOCK_SKEW_WARNING => FindingLevel::Warning,
        _ => return None,
    };
    let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
    let skew = text::format_age_ms(ahead_ms.unsigned_abs());
    let max = limits::CLOCK_SKEW_MAX.as_secs() / 60;
    let fix = format!(
        "synchronise the clocks: certificates are not renewed if they differ by more than {max} \
         minutes"
    );
    let text = format!("the agent's is {skew} {direction} the control plane's");
    Some(Finding::new("clock", level, text).with_fix(fix))
}
