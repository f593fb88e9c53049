//! Restricts what agents, gateways and DNS proxies report about themselves.
//!
//! Their findings and rejections are free text that can name any team's services. A user who may
//! not read all services reads the findings that their team owns, none of other teams', and of the
//! platform's only what fails.

use rialto_control::liveness::{AgentReport, LivenessReport};
use rialto_types::finding::{AgentDiagnostics, Finding};
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::local_rules::LocalRule;
use rialto_types::resource::cluster::SubscriberStatus;

use super::Visibility;

const HIDDEN: &str = "the details are for users who may read all services";

impl Visibility {
    pub fn liveness(&self, mut report: LivenessReport) -> LivenessReport {
        if self.namespaces.is_none() {
            return report;
        }
        report.agents = self.agents(&report.agents);
        report.subscribers = self.subscribers(&report.subscribers);
        report.fleets.retain(|fleet| self.sees_cluster(&fleet.cluster));
        report.left.retain(|left| self.sees_cluster(&left.part.cluster));
        report.standings.retain(|heartbeat| self.sees_cluster(&heartbeat.part.cluster));
        report
    }

    pub fn subscribers(&self, subscribers: &[SubscriberStatus]) -> Vec<SubscriberStatus> {
        let visible = subscribers.iter().filter(|part| self.sees_cluster(&part.cluster));
        let restrict = |part: &SubscriberStatus| {
            let refused = part.refused.as_deref().map(|text| self.free_text(text));
            let gateway = part.gateway.clone().filter(|it| self.reads_services_in(&it.namespace));
            SubscriberStatus { refused, gateway, ..part.clone() }
        };
        visible.map(restrict).collect()
    }

    pub fn agents(&self, agents: &[AgentReport]) -> Vec<AgentReport> {
        let restrict = |agent: &AgentReport| {
            let health = agent.health.iter();
            let health = health.filter(|summary| self.sees_services_in(&summary.service.namespace));
            let examined = agent.examined.as_ref().map(|examined| {
                let findings = examined.findings.iter().filter_map(|it| self.finding(it)).collect();
                let mut visible =
                    AgentDiagnostics { findings, inventory: None, ..examined.clone() };
                visible.local_rules.rules = examined
                    .local_rules
                    .rules
                    .iter()
                    .filter_map(|it| self.local_rule(it))
                    .collect();
                visible
                    .direct_access
                    .retain(|service, _| self.reads_services_in(&service.namespace));
                visible
            });
            AgentReport {
                cluster: agent.cluster.clone(),
                contact: agent.contact.clone(),
                health: health.cloned().collect(),
                health_age_ms: agent.health_age_ms,
                examined,
            }
        };
        agents.iter().filter(|agent| self.sees_cluster(&agent.cluster)).map(restrict).collect()
    }

    /// A team learns that another team's route leads to its service or asks it, and nothing else.
    pub(crate) fn local_rule(&self, rule: &LocalRule) -> Option<LocalRule> {
        let is_visible = |service: &&ServiceName| self.sees_services_in(&service.namespace);
        rule.services.iter().chain(&rule.authorizer).find(is_visible)?;
        let mut visible = rule.clone();
        visible.services.retain(|service| is_visible(&service));
        if !rule.namespace().is_some_and(|it| self.reads_services_in(&it)) {
            visible.object = "Another team's route".into();
            visible.text = "brings outside clients".into();
            visible.authorizer.take_if(|it| !is_visible(&&*it));
        }
        Some(visible)
    }

    fn finding(&self, finding: &Finding) -> Option<Finding> {
        if self.namespaces.is_none() {
            return Some(finding.clone());
        }
        match owning_namespace(finding) {
            Some(namespace) => self.reads_services_in(&namespace).then(|| finding.clone()),
            None => Some(Finding::new(&finding.about, finding.level, HIDDEN)),
        }
    }

    fn free_text(&self, text: &str) -> String {
        if self.namespaces.is_none() { text } else { HIDDEN }.to_owned()
    }
}

/// Agents of earlier releases set no owner, but name the object in the subject.
fn owning_namespace(finding: &Finding) -> Option<Namespace> {
    if let Some(owner) = &finding.owner {
        return Some(owner.namespace().clone());
    }
    let (kind, rest) = finding.about.split_once(' ')?;
    let namespace = rest.split_once('/')?.0.parse().ok()?;
    (matches!(kind, "service" | "Gateway") || kind.ends_with("Route")).then_some(namespace)
}
