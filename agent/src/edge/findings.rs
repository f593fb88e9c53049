//! What `rialto check` says about the cluster's Gateways and their routes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rialto_routing::edge::EdgeCompilation;
use rialto_types::edge::{Condition, ConditionKind};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::GatewayName;
use tokio::sync::watch;

use super::EdgeTables;
use crate::events::send_if_changed;
use crate::limits;

/// The Gateway of each edge that is connected to the agent, by stream id.
pub type ConnectedEdges = BTreeMap<u64, GatewayName>;

/// The conditions that report a problem.
pub(crate) fn status_findings(compilation: &EdgeCompilation) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut add = |about: fmt::Arguments<'_>, conditions: &[Condition]| {
        let failed = conditions.iter().find(|it| match it.kind {
            ConditionKind::Accepted | ConditionKind::ResolvedRefs => !it.is_true,
            ConditionKind::Conflicted => it.is_true,
            ConditionKind::Programmed | ConditionKind::OverlappingTLSConfig => false,
        });
        findings.extend(failed.map(|Condition { reason, message, .. }| {
            let text = format!("{}: {message}", reason.as_str());
            Finding::new(&about.to_string(), FindingLevel::Warning, text)
        }));
    };
    for (name, compiled) in &compilation.gateways {
        add(format_args!("Gateway {name}"), &compiled.status.conditions);
        for listener in &compiled.status.listeners {
            add(format_args!("Gateway {name}, listener {}", listener.name), &listener.conditions);
        }
    }
    for (key, parents) in &compilation.routes {
        for parent in parents {
            add(format_args!("{key}"), &parent.conditions);
        }
    }
    findings
}

/// Publishes the first findings, and logs those that are new.
pub(crate) fn publish_findings(findings: Vec<Finding>, sender: &watch::Sender<Vec<Finding>>) {
    let first = findings.into_iter().take(limits::EDGE_FINDINGS_MAX);
    let findings: Vec<Finding> = first.map(Finding::truncated).collect();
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
    };
    unserved.take(limits::EDGE_FINDINGS_MAX).map(|(name, _)| finding(name)).collect()
}
