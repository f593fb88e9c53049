//! What `rialto check` says about the cluster's Gateways and their routes.

use std::collections::{BTreeMap, BTreeSet};

use rialto_routing::edge::EdgeCompilation;
use rialto_types::edge::{Condition, ConditionKind, ObjectName, Reason};
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::GatewayName;
use rialto_types::ordered::SharedSort as _;
use tokio::sync::watch;

use super::EdgeTables;
use crate::events::send_if_changed;
use crate::limits;

/// The Gateway of each edge that is connected to the agent, by stream id.
pub type ConnectedEdges = BTreeMap<u64, GatewayName>;

/// The conditions that report a problem. It is a failure if the object serves no client.
pub(crate) fn status_findings(compilation: &EdgeCompilation) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, compiled) in &compilation.gateways {
        let served = compiled.table.as_ref().map_or(&[][..], |table| &table.listeners);
        let usable =
            served.iter().filter(|it| !it.protocol.terminates_tls() || !it.certificates.is_empty());
        let usable: BTreeSet<&str> = usable.map(|it| it.name.as_str()).collect();
        let sets = compiled.listener_sets.iter();
        let sets = sets.map(|(set, status)| ("ListenerSet", set, format!("{set}/"), status));
        let own = ("Gateway", name, String::new(), &compiled.status);
        for (kind, name, prefix, status) in [own].into_iter().chain(sets) {
            let about = format!("{kind} {name}");
            let is_served = usable.iter().any(|it| it.starts_with(&prefix));
            findings.extend(problem(&about, name, &status.conditions, is_served));
            for listener in &status.listeners {
                let about = format!("{about}, listener {}", listener.name);
                let is_served = usable.contains(format!("{prefix}{}", listener.name).as_str());
                findings.extend(problem(&about, name, &listener.conditions, is_served));
            }
        }
    }
    for (key, parents) in &compilation.routes {
        let mut conditions = parents.iter().flat_map(|parent| &parent.conditions);
        let is_served = conditions.any(|it| it.kind == ConditionKind::Accepted && it.is_true)
            && !compilation.failing_routes.contains(key);
        findings.extend(
            parents.iter().filter_map(|it| problem(key, &key.name, &it.conditions, is_served)),
        );
    }
    findings
}

pub(crate) fn problem(
    about: &impl ToString,
    object: &ObjectName,
    conditions: &[Condition],
    is_served: bool,
) -> Option<Finding> {
    let Condition { reason, message, .. } = conditions.iter().find(|it| it.is_problem())?;
    // The rejected settings may be restrictions.
    let is_harmless = is_served && *reason != Reason::InvalidParameters;
    let level = if is_harmless { FindingLevel::Warning } else { FindingLevel::Failed };
    let text = format!("{}: {message}", reason.as_str());
    let owner = FindingOwner::Namespace(object.namespace.clone());
    Some(Finding::new(&about.to_string(), level, text).with_owner(owner))
}

/// Failures before warnings, and a limited number for each owner.
pub(crate) fn most_urgent(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.shared_sort_by_key(|finding| finding.level != FindingLevel::Failed);
    let mut counts = BTreeMap::new();
    findings.retain(|finding| {
        let count = counts.entry(finding.owner.clone()).or_insert(0);
        *count += 1;
        *count <= limits::EDGE_FINDINGS_MAX
    });
    findings.into_iter().take(limits::EDGE_FINDINGS_TOTAL_MAX).map(Finding::truncated).collect()
}

/// Publishes the most urgent findings, and logs those that are new.
pub(crate) fn publish_findings(findings: Vec<Finding>, sender: &watch::Sender<Vec<Finding>>) {
    let findings = most_urgent(findings);
    for finding in findings.iter().filter(|it| !sender.borrow().contains(it)) {
        tracing::warn!(about = finding.about, problem = finding.text, "edge configuration");
    }
    send_if_changed(sender, findings);
}

/// Publishes the findings of compilation, after those about Gateways that no edge serves. Runs
/// until dropped.
pub(crate) async fn report(
    mut compiled: watch::Receiver<Vec<Finding>>,
    mut tables: watch::Receiver<Option<EdgeTables>>,
    mut connected: watch::Receiver<ConnectedEdges>,
    sender: watch::Sender<Vec<Finding>>,
) {
    loop {
        let current = tables.borrow_and_update().clone().unwrap_or_default();
        let mut findings = unserved_gateways(&current, &connected.borrow_and_update());
        findings.extend(compiled.borrow_and_update().iter().cloned());
        send_if_changed(&sender, findings);
        tokio::select! {
            Ok(()) = compiled.changed() => {}
            Ok(()) = tables.changed() => {}
            Ok(()) = connected.changed() => {}
            else => std::future::pending().await,
        }
    }
}

fn unserved_gateways(tables: &EdgeTables, connected: &ConnectedEdges) -> Vec<Finding> {
    let served: BTreeSet<&GatewayName> = connected.values().collect();
    let unserved = tables.iter().filter(|(name, table)| {
        table.as_ref().is_some_and(|it| !it.listeners.is_empty()) && !served.contains(name)
    });
    let finding = |name: &GatewayName| {
        let text = format!("no edge of Gateway {name} is connected to the agent");
        Finding::new("edge gateways", FindingLevel::Failed, text)
            .with_fix("start `rialto edge`; in Kubernetes, look at the Gateway's status and pods")
            .with_owner(FindingOwner::Namespace(name.namespace.clone()))
    };
    most_urgent(unserved.map(|(name, _)| finding(name)).collect())
}
