//! Summarizes a cluster's BackendTLSPolicies and edge tables for the control plane. A Gateway may
//! be another team's, so the summary names the kinds of its restrictions and not their values.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::backend_tls::{TlsTable, Trust};
use rialto_types::edge::{BackendTarget, ClientRules, EdgeListener, EdgeRule, EdgeTable};
use rialto_types::id::ServiceName;
use rialto_types::local_rules::{LocalRule, LocalRuleKind, LocalRules};
use rialto_types::ordered::SharedSort as _;
use rialto_types::text::abbreviate;

use crate::limits;

/// Namespaces take turns, so that one cannot use up the limit. In each, policies and routes with an
/// authorizer come first, because plans depend on them.
pub fn summarize<'a>(tls: &TlsTable, edges: impl Iterator<Item = &'a EdgeTable>) -> LocalRules {
    let mut routes: Vec<LocalRule> = edges.flat_map(routes).collect();
    routes.shared_sort_by_key(|rule| rule.authorizer.is_none());
    let (mut counts, mut turns) = (BTreeMap::new(), BTreeMap::new());
    for rule in policies(tls).chain(routes) {
        let count: &mut usize = counts.entry(rule.namespace()).or_default();
        *count += 1;
        turns.insert((*count, rule.namespace()), rule);
    }
    LocalRules { rules: turns.into_values().collect(), is_truncated: false }.truncated(1)
}

fn policies(tls: &TlsTable) -> impl Iterator<Item = LocalRule> {
    let mut targets: BTreeMap<_, BTreeSet<ServiceName>> = BTreeMap::new();
    for (service, ports) in &tls.ports {
        for (number, port) in ports {
            targets
                .entry((port.policy, number, port.covers_connections))
                .or_default()
                .insert(service.clone());
        }
    }
    targets.into_iter().map(|((index, port, covers_connections), services)| {
        let policy = &tls.policies[index];
        let calls = if covers_connections { "calls" } else { "HTTP requests" };
        let text = match policy.trust {
            Trust::Nothing => format!("is invalid, so {calls} to port {port} fail"),
            Trust::System | Trust::Bundle(_) => {
                format!("encrypts {calls} to port {port}, with server name {}", policy.server_name)
            }
        };
        let object = format!("BackendTLSPolicy {}", policy.policy);
        LocalRule { kind: LocalRuleKind::BackendTls, object, text, services, authorizer: None }
    })
}

/// One entry for the rules and listeners of a route that have the same backends and demands.
fn routes(table: &EdgeTable) -> impl Iterator<Item = LocalRule> {
    let mut groups: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    let http3_ports = table.http3_ports();
    for listener in &table.listeners {
        let has_http3 = listener.protocol.is_http() && http3_ports.contains(&listener.port);
        let name = format!("{}{}", listener.name, if has_http3 { " with HTTP/3" } else { "" });
        for index in BTreeSet::from_iter(listener.hosts.values().flatten()) {
            let rule = &table.rules[*index];
            let route = rule.rule.source.split(" rule ").next().unwrap_or_default();
            let services =
                BTreeSet::from_iter(rule.backends.iter().filter_map(|it| service_of(&it.target)));
            let authorizer = rule.guards.authorizer.as_ref().and_then(|it| service_of(&it.target));
            if !services.is_empty() {
                let key = (route, services, demands(table, listener, rule), authorizer);
                groups.entry(key).or_default().insert(name.clone());
            }
        }
    }
    groups.into_iter().map(|((route, services, demands, authorizer), listeners)| {
        let listeners = abbreviate(&Vec::from_iter(listeners), limits::SUMMARY_LISTENERS_MAX);
        let text = format!("at Gateway {} ({listeners}) {demands}", table.gateway);
        LocalRule {
            kind: LocalRuleKind::EdgeRoute,
            object: route.into(),
            text,
            services,
            authorizer,
        }
    })
}

fn service_of(target: &BackendTarget) -> Option<ServiceName> {
    match target {
        BackendTarget::Import { service, .. } | BackendTarget::Local { service, .. } => {
            Some(service.clone())
        }
        BackendTarget::Invalid { .. } => None,
    }
}

fn demands(table: &EdgeTable, listener: &EdgeListener, rule: &EdgeRule) -> String {
    let settings = &table.settings;
    let rules =
        settings.client_rules(&listener.name).map(|(_, it)| it).chain([&rule.guards.clients]);
    let any = |holds: fn(&ClientRules) -> bool| rules.clone().any(holds);
    let (is_http, needs_token) = (listener.protocol.is_http(), any(|it| it.jwt.is_some()));
    if any(|it| it.is_closed) || (needs_token && !is_http) {
        return "refuses all clients".into();
    }
    let limits_rate =
        any(ClientRules::limits_rate) || settings.requests_per_second_per_address.is_some();
    let all = [
        (any(|it| !it.allowed.is_empty() || !it.denied.is_empty()), "has address rules"),
        (
            listener.protocol.terminates_tls() && settings.demands_tls13(&listener.name),
            "demands TLS 1.3",
        ),
        (
            listener.client_validation.as_ref().is_some_and(|it| !it.is_optional),
            "demands a client certificate",
        ),
        (needs_token, "demands a token"),
        (rule.guards.authorizer.is_some(), "asks an authorizer"),
        (any(|it| !it.wasm_filters.is_empty()), "runs a WebAssembly filter"),
        (settings.max_connections_per_address.is_some(), "limits connections"),
        (is_http && limits_rate, "limits the request rate"),
        (is_http && any(|it| it.max_body_bytes.is_some()), "limits the body size"),
    ];
    let found: Vec<&str> =
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect();
    if found.is_empty() { "admits every client".into() } else { found.join(", ") }
}
