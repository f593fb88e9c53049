//! What clusters' parts found to be wrong about themselves, as `rialto check` tells it.

use std::time::Duration;

use crate::limits;
use rialto_types::finding::{Examined, Finding, FindingLevel};
use rialto_types::id::{ClusterName, ServiceName};

use super::{Picture, text};
use crate::heard::AgentReport;

/// What an agent found to be broken, and not only worth a look.
pub(super) fn broken(agent: &AgentReport) -> Vec<String> {
    let findings = examined(agent).map(|examined| examined.findings).unwrap_or_default();
    let is_broken = |finding: &Finding| finding.level == FindingLevel::Failed;
    let broken = findings.into_iter().filter(|found| is_broken(found) && !is_of_service(found));
    broken.map(|finding| finding.about).collect()
}

/// All that was looked at, with the clock, the worst first.
fn examined(agent: &AgentReport) -> Option<Examined> {
    let mut examined = agent.examined.clone()?;
    examined.findings.extend(clock(examined.clock_ahead_ms));
    examined.findings.sort_by_key(|finding| match finding.level {
        FindingLevel::Failed => 0,
        FindingLevel::Warning => 1,
        FindingLevel::Unknown => 2,
        FindingLevel::Good => 3,
    });
    Some(examined)
}

impl Picture {
    pub(super) fn examined(&self, cluster: &ClusterName) -> Option<Examined> {
        examined(self.agent(cluster)?)
    }

    /// What a person has to put right.
    pub(super) fn faults(&self, cluster: &ClusterName) -> Vec<Finding> {
        let findings = self.examined(cluster).map(|examined| examined.findings);
        let mut findings = findings.unwrap_or_default();
        let is_bad = |level| matches!(level, FindingLevel::Failed | FindingLevel::Warning);
        findings.retain(|finding| is_bad(finding.level) && !is_of_service(finding));
        findings
    }

    /// What the checks of a service's endpoints got, with their addresses.
    pub(super) fn why(&self, service: &ServiceName, cluster: &ClusterName) -> Option<&str> {
        let examined = self.agent(cluster)?.examined.as_ref()?;
        let about = format!("{OF_SERVICE}{service}");
        let found = examined.findings.iter().find(|finding| finding.about == about)?;
        Some(&found.text)
    }
}

/// How agents begin a finding about a service's endpoints.
const OF_SERVICE: &str = "service ";

/// Endpoints that fail belong to their service.
fn is_of_service(finding: &Finding) -> bool {
    finding.about.starts_with(OF_SERVICE)
}

/// How far an agent's clock is off, if that matters.
pub fn clock(ahead_ms: i64) -> Option<Finding> {
    let off = Duration::from_millis(ahead_ms.unsigned_abs());
    let level = match off {
        off if off > limits::CLOCK_SKEW_MAX => FindingLevel::Failed,
        off if off > limits::CLOCK_SKEW_WARNING => FindingLevel::Warning,
        _ => return None,
    };
    let way = if ahead_ms > 0 { "ahead of" } else { "behind" };
    let off = text::age(ahead_ms.unsigned_abs());
    let max = limits::CLOCK_SKEW_MAX.as_secs() / 60;
    let fix = format!("synchronise clocks: certificates are not renewed beyond {max} minutes");
    let finding = Finding::new("clock", level, format!("the agent's is {off} {way} the bridge's"));
    Some(finding.with_fix(fix))
}
