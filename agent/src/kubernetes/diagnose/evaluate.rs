//! Turns the collected cluster facts into findings. Pure.

use std::net::SocketAddr;

use crate::limits;
use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::text::abbreviate;
use serde::Deserialize;

use super::SourceAddresses;
use super::names::ForwardingStatus;
use crate::kubernetes::AgentMode;
use crate::kubernetes::mcs::ImportHealth;

/// Why a fact could not be collected.
#[derive(Debug, Clone, thiserror::Error)]
#[error("could not be checked: {0}")]
pub(super) struct Unchecked(String);

impl Unchecked {
    pub(super) fn new(error: impl std::error::Error + 'static) -> Self {
        Self(Chain(&error).to_string())
    }
}

/// The results of one diagnostics run.
#[derive(Debug, Clone)]
pub(super) struct ClusterFacts {
    pub(super) mode: AgentMode,
    pub(super) secret: String,
    pub(super) lease: String,
    pub(super) rules: Result<Vec<RbacRule>, Unchecked>,
    pub(super) mcs_versions: Result<Vec<String>, Unchecked>,
    /// `None` if pods are not meant to reach other clusters by name.
    pub(super) dns_forwarding: Option<Result<ForwardingStatus, Unchecked>>,
    /// `None` if this cluster's traffic is not captured.
    pub(super) sources: Option<Result<Vec<SourceAddresses>, Unchecked>>,
    pub(super) unaddressed: Vec<InstanceId>,
    /// `None` if the agent writes no imports.
    pub(super) imports: Option<ImportHealth>,
    /// The clusters whose pods are unreachable, each with the pod that was probed.
    pub(super) unreached: Vec<(ClusterName, SocketAddr)>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct RbacRule {
    verbs: Vec<String>,
    api_groups: Vec<String>,
    resources: Vec<String>,
    resource_names: Vec<String>,
}

/// The permissions that the chart grants the agent. Only mode `Control` needs `WRITE_RULES`.
const READ_RULES: &[(&str, &str, &[&str])] = &[
    ("", "namespaces", &["list", "watch"]),
    ("", "services", &["list", "watch"]),
    ("", "pods", &["list", "watch"]),
    ("discovery.k8s.io", "endpointslices", &["list", "watch"]),
    ("multicluster.x-k8s.io", "serviceexports", &["list", "watch"]),
    ("authentication.k8s.io", "tokenreviews", &["create"]),
];
const WRITE_RULES: &[(&str, &str, &[&str])] = &[
    ("", "services", &["list", "create", "patch", "delete"]),
    ("", "events", &["create"]),
    ("discovery.k8s.io", "endpointslices", &["create", "patch", "delete"]),
    ("multicluster.x-k8s.io", "serviceimports", &["list", "create", "patch", "delete"]),
    ("multicluster.x-k8s.io", "serviceimports/status", &["patch"]),
    ("multicluster.x-k8s.io", "serviceexports/status", &["patch"]),
];

pub(super) fn evaluate(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings =
        vec![check_rbac(facts), check_export_crd(&facts.mcs_versions), check_gateways(facts)];
    findings.extend(facts.dns_forwarding.as_ref().map(check_dns));
    findings.extend(facts.sources.as_ref().map(check_source_nat));
    if let Some(status) = &facts.imports {
        findings.push(check_imports(status));
        findings.extend(check_headless(status, &facts.unreached));
    }
    findings
}

pub(super) fn check_standby(agent_pods: usize) -> Option<Finding> {
    let text = "there is none: if the agent is away for the gateways' `callerGrace`, policies that \
                name callers refuse new connections";
    let fix = "set the chart's value `agent.replicas` to 2";
    (agent_pods == 1)
        .then(|| Finding::new("standby agent", FindingLevel::Warning, text).with_fix(fix))
}

fn check_rbac(facts: &ClusterFacts) -> Finding {
    const ABOUT: &str = "permissions";
    let rules = match &facts.rules {
        Ok(rules) => rules,
        Err(why) => return unknown(ABOUT, why),
    };
    let controls = facts.mode == AgentMode::Control;
    let needs = READ_RULES.iter().chain(WRITE_RULES.iter().filter(|_| controls));
    let mut missing: Vec<String> = needs
        .filter_map(|(group, resource, verbs)| {
            let lacks = |verb: &&&str| !allows(rules, group, resource, "", verb);
            let lacking: Vec<&str> = verbs.iter().filter(lacks).copied().collect();
            (!lacking.is_empty()).then(|| format!("{} {resource}", lacking.join(", ")))
        })
        .collect();
    for (group, resource, name) in
        [("", "secrets", &facts.secret), ("coordination.k8s.io", "leases", &facts.lease)]
    {
        let lacks = |verb: &&str| !allows(rules, group, resource, name, verb);
        let lacking: Vec<&str> = ["get", "patch"].into_iter().filter(lacks).collect();
        if !lacking.is_empty() {
            missing.push(format!("{} {resource} `{name}`", lacking.join(", ")));
        }
    }
    if missing.is_empty() {
        return good(ABOUT, "the agent has all the permissions that it needs");
    }
    let text = format!("the agent may not {}", missing.join("; "));
    Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(
        "reinstall the chart, whose roles grant these permissions, and find out who changed them",
    )
}

fn allows(rules: &[RbacRule], group: &str, resource: &str, name: &str, verb: &str) -> bool {
    let has = |list: &[String], wanted: &str| list.iter().any(|it| it == wanted || it == "*");
    rules.iter().any(|rule| {
        has(&rule.verbs, verb)
            && has(&rule.api_groups, group)
            && has(&rule.resources, resource)
            && (rule.resource_names.is_empty() || rule.resource_names.iter().any(|it| it == name))
    })
}

fn check_export_crd(versions: &Result<Vec<String>, Unchecked>) -> Finding {
    const ABOUT: &str = "ServiceExports";
    let versions = match versions {
        Ok(versions) => versions,
        Err(why) => return unknown(ABOUT, why),
    };
    if versions.is_empty() {
        let text = "the cluster has no ServiceExport CRD, so it cannot export services";
        return Finding::new(ABOUT, FindingLevel::Warning, text).with_fix(
            "install the chart's `crds` directory: `kubectl apply -f deploy/helm/rialto/crds`",
        );
    }
    let served = versions.join(", ");
    if versions.iter().any(|version| matches!(version.as_str(), "v1beta1" | "v1alpha1")) {
        return good(ABOUT, &format!("the cluster serves the CRD in {served}"));
    }
    let text =
        format!("the cluster serves the CRD in {served}, which this release does not support");
    let fix = "serve v1beta1 or v1alpha1 as well, or upgrade Rialto";
    Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(fix)
}

fn check_imports(status: &ImportHealth) -> Finding {
    const ABOUT: &str = "ServiceImports";
    if let Some(why) = &status.stop_reason {
        let text = format!("{why}, so the agent writes none");
        return Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(
            "remove the other controller and its ServiceImports, or install the chart with `mode: \
             Observe`; where the kind is missing, `kubectl apply -f deploy/helm/rialto/crds`",
        );
    }
    if let Some(why) = &status.refused {
        let text = format!("the API server rejects some of them: {why}");
        let fix = "remove what rejects them, such as an admission policy, or grant the permission \
             to the agent's ClusterRole";
        return Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(fix);
    }
    if status.unsupported.is_empty() {
        return good(ABOUT, "all imported ports are supported");
    }
    let unsupported = abbreviate(&status.unsupported, limits::FINDING_ITEMS_MAX);
    let text = format!("gateways carry TCP and UDP only: {unsupported} are unreachable");
    let fix = "reach these services by a TCP port";
    Finding::new(ABOUT, FindingLevel::Warning, text).with_fix(fix)
}

/// Returns `None` if no other cluster has pods that are dialled directly.
fn check_headless(
    status: &ImportHealth,
    unreached: &[(ClusterName, SocketAddr)],
) -> Option<Finding> {
    const ABOUT: &str = "headless services";
    if status.sample_pods.is_empty() {
        return None;
    }
    if unreached.is_empty() {
        return Some(good(ABOUT, "pods of other clusters are reachable from this one"));
    }
    let of = |(cluster, address): &(ClusterName, SocketAddr)| format!("{cluster} ({address})");
    let clusters: Vec<String> = unreached.iter().map(of).collect();
    let text = format!(
        "pods of {} are unreachable from this cluster, and so are their headless services",
        abbreviate(&clusters, limits::FINDING_ITEMS_MAX)
    );
    Some(Finding::new(ABOUT, FindingLevel::Warning, text).with_fix(
        "route the clusters' pod networks to each other, or export a Service with a cluster IP",
    ))
}

fn check_gateways(facts: &ClusterFacts) -> Finding {
    const ABOUT: &str = "gateway addresses";
    if facts.unaddressed.is_empty() {
        return good(ABOUT, "every gateway has an address to advertise to other clusters");
    }
    let names: Vec<&str> = facts.unaddressed.iter().map(InstanceId::as_str).collect();
    let text = format!("the platform gave no address to the Service of {}", names.join(", "));
    Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(
        "check the events of the Service of that name; if there is no UDP load balancer, set \
         `gateway.advertise` in the chart's values; the one built into k3s supports one gateway: \
         `gateway.replicas=1`",
    )
}

fn check_dns(result: &Result<ForwardingStatus, Unchecked>) -> Finding {
    const ABOUT: &str = "names";
    let fix = "`rialto install dns` configures the cluster's DNS to forward them";
    match result {
        Ok(ForwardingStatus::Forwarded) => {
            good(ABOUT, "the cluster's DNS forwards clusterset.local to Rialto")
        }
        Ok(ForwardingStatus::NxDomain) => {
            let text = "the cluster's DNS does not forward clusterset.local: pods reach no service \
                        of another cluster by name";
            Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(fix)
        }
        Ok(ForwardingStatus::Refused(code)) => {
            let text =
                format!("the cluster's DNS answers for clusterset.local with response code {code}");
            Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(format!(
                "are the DNS proxies ready, and does their `dns.clients` include the pod range? \
                 {fix}"
            ))
        }
        Err(why) => unknown(ABOUT, why),
    }
}

fn check_source_nat(seen: &Result<Vec<SourceAddresses>, Unchecked>) -> Finding {
    const ABOUT: &str = "source addresses";
    let seen = match seen {
        Ok(seen) => seen,
        Err(why) => return unknown(ABOUT, why),
    };
    let Some(changed) = seen.iter().find(|seen| seen.own != seen.observed) else {
        return match seen.first() {
            Some(seen) => {
                good(ABOUT, &format!("gateways see the pods' own addresses, such as {}", seen.own))
            }
            None => unknown(ABOUT, &Unchecked("no gateway responded".into())),
        };
    };
    let SourceAddresses { own, observed: shown } = changed;
    let text = format!(
        "a gateway saw {shown} instead of {own}: callers are unknown, and no rule that allows by \
         identity matches them"
    );
    Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(
        "disable source NAT between pods and Services (kube-proxy's `masqueradeAll`, or your \
         network plugin's); until then write rules by cluster",
    )
}

fn good(about: &str, text: &str) -> Finding {
    Finding::new(about, FindingLevel::Good, text)
}

fn unknown(about: &str, why: &Unchecked) -> Finding {
    Finding::new(about, FindingLevel::Unknown, why.to_string())
}

#[cfg(test)]
mod tests;
