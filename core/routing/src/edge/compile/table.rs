//! Builds a Gateway's table from its accepted listeners and the routes attached to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use rialto_types::edge::{EdgeListener, EdgeRule, EdgeSettings, EdgeTable, ObjectName};
use rialto_types::id::ServiceName;
use rialto_types::resource::service::{AppProtocol, ServicePort};

use super::attach::{Attachments, served_hostnames};
use super::backends::ResolvedRoute;
use super::listeners::CheckedListener;
use crate::rules::precedence;

/// `routes` are in order of age.
pub(super) fn build(
    gateway: ObjectName,
    settings: EdgeSettings,
    listeners: &[CheckedListener<'_>],
    attachments: &Attachments,
    routes: &[&ResolvedRoute],
) -> EdgeTable {
    let mut services = BTreeMap::new();
    let mut rules: Vec<(&Arc<EdgeRule>, usize)> = Vec::new();
    for (&index, attached_to) in &attachments.routes {
        if attached_to.iter().any(|at| listeners[*at].is_accepted()) {
            rules.extend(routes[index].rules.iter().map(|rule| (rule, index)));
            add_ports(&mut services, &routes[index].local_ports);
        }
    }
    // The sort is stable, so the older route wins a tie.
    rules.sort_by_cached_key(|(rule, _)| precedence(&rule.rule));
    let mut compiled: Vec<Option<EdgeListener>> = listeners.iter().map(without_hosts).collect();
    for (position, (_, index)) in rules.iter().enumerate() {
        for &at in &attachments.routes[index] {
            let Some(listener) = &mut compiled[at] else { continue };
            for name in served_hostnames(&routes[*index].route, &listeners[at]) {
                let positions = listener.hosts.entry(name.into()).or_default();
                // A route may list a hostname twice.
                if positions.last() != Some(&position) {
                    positions.push(position);
                }
            }
        }
    }
    EdgeTable {
        gateway,
        settings,
        listeners: compiled.into_iter().flatten().collect(),
        rules: rules.into_iter().map(|(rule, _)| Arc::clone(rule)).collect(),
        services,
        client_certificate: None,
    }
}

fn without_hosts(listener: &CheckedListener<'_>) -> Option<EdgeListener> {
    let protocol = listener.protocol.filter(|_| listener.is_accepted())?;
    Some(EdgeListener {
        name: listener.name_in_table(),
        port: listener.spec.port.get(),
        protocol,
        hostname: listener.hostname.clone(),
        certificates: listener.certificates.clone(),
        hosts: BTreeMap::new(),
        client_validation: listener.client_validation.clone(),
    })
}

/// A port has one protocol. If routes differ, HTTP wins over TCP. With both versions of HTTP, each
/// request decides.
fn add_ports(
    services: &mut BTreeMap<ServiceName, Vec<ServicePort>>,
    used: &[(ServiceName, ServicePort)],
) {
    for (service, port) in used {
        let ports = services.entry(service.clone()).or_default();
        let key = |it: &ServicePort| (it.port, it.app_protocol.transport());
        match ports.binary_search_by_key(&key(port), key) {
            Ok(at) => {
                ports[at].app_protocol = match (ports[at].app_protocol, port.app_protocol) {
                    (AppProtocol::Tcp, other) | (other, AppProtocol::Tcp) => other,
                    (one, other) if one == other => one,
                    _ => AppProtocol::Auto,
                }
            }
            Err(at) => ports.insert(at, port.clone()),
        }
    }
}
