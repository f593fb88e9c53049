//! A VirtualService's `tcp` and `tls` rules.

use std::collections::BTreeSet;

use serde_json::json;

use super::parent::{Backends, Parent};
use crate::istio::mesh::Mesh;
use crate::output::{Output, non_empty};

pub(super) fn write(parent: &Parent<'_>, key: &str, mesh: &mut Mesh<'_>, output: &mut Output) {
    let (kind, protocol) = if key == "tls" { ("TLSRoute", "TLS") } else { ("TCPRoute", "TCP") };
    let mut taken = BTreeSet::new();
    for rule in parent.object.spec().get(key).items() {
        let namespace = &parent.object.namespace;
        let backends =
            Backends { parent, namespace, kind, mesh, output }.weighted(rule.get("route"));
        let conditions = rule.get("match").items();
        let mut matches = Vec::new();
        for condition in &conditions {
            let names = if key == "tls" { condition.get("sniHosts").texts() } else { Vec::new() };
            matches.push((condition.get("port").number(), names));
        }
        if conditions.is_empty() {
            matches.push((None, Vec::new()));
        }
        let Some(backends) = backends.filter(|_| rule.is_clean()) else {
            let field = if rule.get("route").is_clean() { rule.get("route") } else { rule };
            field.refuse("is not written, because the rule has refused fields or no destination");
            continue;
        };
        for (port, names) in matches {
            let refs = parent.refs_for(&[protocol], port);
            let is_shadowed = taken.contains(&(None, names.clone()));
            if refs.is_empty() || is_shadowed || !taken.insert((port, names.clone())) {
                rule.approximate("a match that no connection reaches is left out");
                continue;
            }
            let rules = [json!({ "backendRefs": backends })];
            let spec = json!({ "parentRefs": refs, "hostnames": non_empty(names), "rules": rules });
            if let Err(error) = output.add(&parent.draft(kind, spec)) {
                rule.refuse(error.to_string());
            }
        }
    }
}
