use rialto_types::backend_tls::{BackendTlsPolicy, Trust};
use rialto_types::edge::MULTICLUSTER_GROUP;

use super::*;
use crate::edge::TlsPolicies;

/// The policies are called `p0`, `p1` and so on, and `p0` is the oldest.
fn compiled(policies: &[(Value, &str)]) -> TlsPolicies {
    let parsed = Vec::from_iter(policies.iter().zip(0..).map(|((target, ca), age)| {
        let references = json!([{ "group": "", "kind": "ConfigMap", "name": ca }]);
        let validation = json!({ "hostname": "web.test", "caCertificateRefs": references });
        let spec = json!({ "targetRefs": [target], "validation": validation });
        BackendTlsPolicy::parse(meta(&format!("apps/p{age}"), age), &spec).expect("a target")
    }));
    let bundles = Arc::new([(object("apps/ca"), "PEM".into())].into());
    TlsPolicies::compile(parsed.iter().rev().collect(), &bundles)
}

fn ports(_: &ServiceName) -> Vec<ServicePort> {
    let admin = ServicePort { name: "admin".parse().ok(), ..port(81, AppProtocol::Http) };
    vec![port(80, AppProtocol::Http), admin]
}

#[test]
fn a_named_port_and_then_the_oldest_policy_wins_even_if_it_is_invalid() {
    let whole = json!({ "kind": "Service", "name": "web" });
    let admin = json!({ "kind": "Service", "name": "web", "sectionName": "admin" });
    let policies = compiled(&[(whole.clone(), "missing"), (whole, "ca"), (admin, "ca")]);
    let table = policies.table(ports);
    let trust =
        [80, 81].map(|it| table.find(&service("apps/web"), it, true).map(|it| it.trust.clone()));
    assert_eq!(trust, [Some(Trust::Nothing), Some(Trust::Bundle("PEM".into()))]);
    let statuses = Vec::from_iter(policies.conditions.values().map(|it| summary(it)));
    assert_eq!(
        statuses,
        [
            "!Accepted:NoValidCACertificate !ResolvedRefs:InvalidCACertificateRef",
            "!Accepted:Conflicted ResolvedRefs",
            "Accepted ResolvedRefs",
        ]
    );
}

#[test]
fn only_a_policy_on_an_import_covers_tcp_connections() {
    for (group, kind, is_covered) in
        [("", "Service", false), (MULTICLUSTER_GROUP, "ServiceImport", true)]
    {
        let policies = compiled(&[(json!({ "group": group, "kind": kind, "name": "web" }), "ca")]);
        assert_eq!(
            policies.table(ports).find(&service("apps/web"), 80, false).is_some(),
            is_covered
        );
    }
}
