use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{EdgeRoute, EdgeSettings, LabelSelector, ObjectMeta, ObjectName, RouteKind};
use crate::id::Timestamp;

fn parse(kind: RouteKind, spec: &Value) -> EdgeRoute {
    let name = ObjectName { namespace: "shop".parse().expect("a namespace"), name: "a.b".into() };
    let meta = ObjectMeta { name, created_at: Timestamp::default(), annotations: BTreeMap::new() };
    EdgeRoute::parse(kind, meta, spec)
}

#[test]
fn an_invalid_route_keeps_its_gateways_and_names_the_field() {
    let import = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a" });
    let rewrite = json!({ "type": "URLRewrite", "urlRewrite": {} });
    let backend = |backend: Value| json!({ "rules": [{ "backendRefs": [backend] }] });
    for (kind, mut spec, field) in [
        (RouteKind::Http, json!({ "hostnames": ["192.0.2.1"] }), "spec.hostnames[0]"),
        (RouteKind::Tcp, json!({ "hostnames": ["a.org"] }), "spec.hostnames"),
        (RouteKind::Http, json!({ "rule": [] }), "spec.rule"),
        (RouteKind::Udp, json!({}), "spec.rules"),
        (RouteKind::Http, json!({ "rules": [{ "timeouts": [] }] }), "spec.rules[0].timeouts"),
        (
            RouteKind::Http,
            json!({ "rules": [{ "matches": [{ "path": ["Exact", "/x"] }] }] }),
            "spec.rules[0].matches[0].path",
        ),
        (RouteKind::Http, backend(json!(7)), "spec.rules[0].backendRefs[0]"),
        (
            RouteKind::Tls,
            backend(json!({ "name": "a", "weight": 1_000_001 })),
            "spec.rules[0].backendRefs[0].weight",
        ),
        (
            RouteKind::Http,
            backend(json!({ "name": "a", "filters": [rewrite] })),
            "spec.rules[0].backendRefs[0].filters",
        ),
        (
            RouteKind::Grpc,
            json!({ "rules": [{ "sessionPersistence": {} }] }),
            "spec.rules[0].sessionPersistence",
        ),
    ] {
        spec["parentRefs"] = json!([import, { "name": "public" }]);
        let route = parse(kind, &spec);
        let parents: Vec<&str> = route.parents.iter().map(|it| it.name.as_str()).collect();
        assert_eq!(parents, ["public"]);
        assert_eq!(route.rules.expect_err("an invalid route").field, field);
    }
}

#[test]
fn selectors_match_as_in_kubernetes() {
    let expression = |key: &str, operator: &str| {
        let requirement = json!({ "key": key, "operator": operator, "values": ["shop"] });
        json!({ "matchExpressions": [requirement] })
    };
    for (selector, expected) in [
        (json!({}), true),
        (json!({ "matchLabels": { "team": "shop" } }), true),
        (json!({ "matchLabels": { "team": "shop", "tier": "web" } }), false),
        (expression("team", "In"), true),
        (expression("tier", "In"), false),
        (expression("team", "NotIn"), false),
        (expression("tier", "NotIn"), true),
        (expression("team", "Exists"), true),
        (expression("team", "DoesNotExist"), false),
        (expression("team", "Misspelt"), false),
    ] {
        let parsed: LabelSelector = serde_json::from_value(selector.clone()).expect("a selector");
        assert_eq!(parsed.matches(|key| (key == "team").then_some("shop")), expected, "{selector}");
    }
}

#[test]
fn settings_that_are_invalid_or_have_no_effect_are_rejected() {
    for (name, value) in [
        ("proxy-protocol", "yes"),
        ("proxy-protocol", "true"),
        ("trusted-hops", "9"),
        ("trusted-hops", "1"),
        ("trusted-proxies", "10.0.0.0/33"),
        ("trusted-proxies", "10.0.0.0/8, ::1"),
        ("max-connections-per-address", "-1"),
        ("request-burst-per-address", "5"),
        ("health-path", "healthz"),
        ("healthpath", "/healthz"),
    ] {
        let mut settings = EdgeSettings::default();
        let result = settings
            .set(name, value)
            .and_then(|()| settings.check_proxies().and(settings.check_rates()));
        let result = result.map_err(|error| error.to_string());
        assert!(result.is_err(), "{name}: {value}");
    }
}
