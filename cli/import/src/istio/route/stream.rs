//! A VirtualService's `tcp` and `tls` rules.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::parent::{Backends, Parent, UNUSED};
use super::source::{self, MESH};
use crate::input::Field;
use crate::istio::mesh::Mesh;
use crate::output::{Output, non_empty};

pub(super) fn write(parents: &[Parent<'_>], key: &str, mesh: &mut Mesh<'_>, output: &mut Output) {
    let Some(first) = parents.first() else { return };
    let mut taken = BTreeSet::new();
    for rule in first.object.spec().get(key).items() {
        let mut is_used = false;
        for parent in parents {
            is_used |= write_rule(parent, key, rule, &mut taken, mesh, output);
        }
        if !is_used {
            rule.refuse(UNUSED);
        }
    }
}

/// The name that a match's `gateways` has for a parent reference.
fn gateway_of(reference: &Value, mesh: &Mesh<'_>) -> String {
    let mut named = mesh.gateways.iter().filter(|it| reference["name"] == it.name);
    let gateway = named.find(|it| reference["namespace"] == it.object.namespace);
    gateway.map_or_else(|| MESH.into(), |it| source::key(it.object))
}

/// Returns whether the rule applies to the parent. `taken` has the listener or service, port and
/// server names of earlier matches.
fn write_rule(
    parent: &Parent<'_>,
    key: &str,
    rule: Field<'_>,
    taken: &mut BTreeSet<(String, Option<u64>, Vec<String>)>,
    mesh: &mut Mesh<'_>,
    output: &mut Output,
) -> bool {
    let (kind, protocol) = if key == "tls" { ("TLSRoute", "TLS") } else { ("TCPRoute", "TCP") };
    let conditions = rule.get("match").items();
    let mut matches = Vec::new();
    for condition in &conditions {
        let names = if key == "tls" { condition.get("sniHosts").texts() } else { Vec::new() };
        let mut refs = parent.refs.clone();
        refs.retain(|it| source::has_gateway(*condition, parent.object, &gateway_of(&it.0, mesh)));
        matches.push((refs, condition.get("port").number(), names));
    }
    if conditions.is_empty() {
        matches.push((parent.refs.clone(), None, Vec::new()));
    }
    matches.retain(|it| !it.0.is_empty());
    if matches.is_empty() {
        return false;
    }
    let namespace = &parent.object.namespace;
    let backends = Backends { parent, namespace, kind, mesh, output }.weighted(rule.get("route"));
    let Some(backends) = backends.filter(|_| rule.is_clean()) else {
        let field = if rule.get("route").is_clean() { rule.get("route") } else { rule };
        field.refuse("is not written, because the rule has refused fields or no destination");
        return true;
    };
    for (mut refs, port, names) in matches {
        refs.retain(|(reference, _)| {
            let place = format!("{:?} {reference}", parent.service);
            !taken.contains(&(place.clone(), None, names.clone()))
                && taken.insert((place, port, names.clone()))
        });
        let own = Parent { object: parent.object, service: None, hostnames: Vec::new(), refs };
        let refs = own.refs_for(&[protocol], port);
        if refs.is_empty() {
            rule.approximate("a match that no connection reaches is left out");
            continue;
        }
        let rules = [json!({ "backendRefs": backends })];
        let spec = json!({ "parentRefs": refs, "hostnames": non_empty(names), "rules": rules });
        if let Err(error) = output.add(&parent.draft(kind, spec)) {
            rule.refuse(error.to_string());
        }
    }
    true
}
