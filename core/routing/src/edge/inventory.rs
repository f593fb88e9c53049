//! The statuses of Gateways and their routes, as `rialto get gateways` lists them.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::edge::{
    Condition, ConditionKind, EdgeListener, ListenerProtocol, ListenerSet, ObjectName,
};
use rialto_types::inventory::{EdgeStatus, GatewayRouteSummary, GatewaySummary};
use rialto_types::limits::FINDING_TEXT_CHARS_MAX;
use rialto_types::ordered::{CollectTree as _, SharedSort as _};

use super::compile::{CompiledGateway, EdgeCompilation};

impl EdgeCompilation {
    pub fn gateway_summaries(&self) -> Vec<GatewaySummary> {
        self.gateways.iter().filter_map(|(name, it)| summarize_gateway(name, it)).collect()
    }

    /// One for each parent of each route. Those with a problem come first.
    pub fn route_summaries(&self) -> Vec<GatewayRouteSummary> {
        let mut owners: BTreeMap<&ObjectName, &ObjectName> = BTreeMap::new();
        for (gateway, compiled) in &self.gateways {
            owners.extend(compiled.listener_sets.keys().map(|set| (set, gateway)));
        }
        let mut summaries = Vec::new();
        for (key, parents) in &self.routes {
            for status in parents {
                let parent = status.parent.target(&key.name.namespace);
                let gateway = match status.parent.kind == ListenerSet::KIND {
                    true => owners.get(&parent).copied(),
                    false => Some(&parent),
                };
                let Some(gateway) = gateway.and_then(ObjectName::as_gateway) else { continue };
                let is_accepted = |it: &Condition| it.kind == ConditionKind::Accepted && it.is_true;
                let problem = first_problem("", &status.conditions);
                summaries.push(GatewayRouteSummary {
                    kind: key.kind.as_str().into(),
                    namespace: key.name.namespace.clone(),
                    name: key.name.name.clone(),
                    gateway,
                    listener: status.parent.section_name.clone(),
                    status: status_of(status.conditions.iter().any(is_accepted), problem.as_ref()),
                    problem,
                });
            }
        }
        summaries.shared_sort_by_key(|route| route.status == EdgeStatus::Accepted);
        summaries
    }
}

fn summarize_gateway(name: &ObjectName, compiled: &CompiledGateway) -> Option<GatewaySummary> {
    let status = &compiled.status;
    let mut listeners = status.listeners.iter();
    // A listener's condition is more specific than the Gateway's `ListenersNotValid`.
    let problem = listeners
        .find_map(|it| first_problem(&format!("listener {}: ", it.name), &it.conditions))
        .or_else(|| first_problem("", &status.conditions));
    let served = compiled.table.iter().flat_map(|table| &table.listeners);
    let ports: BTreeSet<_> = served.map(|it| (it.port, protocol_name(it))).collect_tree();
    Some(GatewaySummary {
        name: name.as_gateway()?,
        listeners: ports.into_iter().map(|(port, name)| format!("{name}:{port}")).collect(),
        status: status_of(status.is_accepted(), problem.as_ref()),
        problem,
    })
}

fn protocol_name(listener: &EdgeListener) -> &'static str {
    match listener.protocol {
        ListenerProtocol::Http => "HTTP",
        ListenerProtocol::Https => "HTTPS",
        ListenerProtocol::TlsPassthrough | ListenerProtocol::TlsTerminate => "TLS",
        ListenerProtocol::Tcp => "TCP",
        ListenerProtocol::Udp => "UDP",
    }
}

fn first_problem(prefix: &str, conditions: &[Condition]) -> Option<String> {
    let Condition { reason, message, .. } = conditions.iter().find(|it| it.is_problem())?;
    let text = format!("{prefix}{}: {message}", reason.as_str());
    Some(text.chars().take(FINDING_TEXT_CHARS_MAX).collect())
}

fn status_of(is_accepted: bool, problem: Option<&String>) -> EdgeStatus {
    match (is_accepted, problem) {
        (false, _) => EdgeStatus::Rejected,
        (true, Some(_)) => EdgeStatus::Degraded,
        (true, None) => EdgeStatus::Accepted,
    }
}
