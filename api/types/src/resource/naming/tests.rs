use serde_json::{Value, json};

use super::*;

fn with(mut spec: Value, field: &str, value: Value) -> Value {
    spec[field] = value;
    spec
}

#[test]
fn a_host_name_is_normalized_or_rejected() {
    assert_eq!("DB.Example.com.".parse::<Hostname>().expect("a name").as_str(), "db.example.com");
    let long = format!("{}com", "a.".repeat(126));
    for text in
        ["", "db", "*.example.com", "db.example.com:5432", "10.0.0.1", "a..b", "a'.b", &long]
    {
        assert!(text.parse::<Hostname>().is_err(), "{text}");
    }
}

#[test]
fn an_invalid_alias_names_its_field() {
    for (hostnames, field) in [
        (json!([]), "spec.hostnames"),
        (json!(["a.example.com", "A.example.com"]), "spec.hostnames[1]"),
        (json!(["a.b.svc.clusterset.local"]), "spec.hostnames[0]"),
        (json!(["kubernetes.default.svc.cluster.local"]), "spec.hostnames[0]"),
    ] {
        let spec = with(json!({"service": "books/reviews"}), "hostnames", hostnames);
        let spec: ServiceAliasSpec = serde_json::from_value(spec).expect("a spec");
        assert_eq!(spec.check().expect_err("invalid").field, field);
    }
}

#[test]
fn an_invalid_external_service_names_its_field() {
    let valid = json!({
        "service": "books/db", "host": "db.example.com", "ports": [{"port": 5432}],
        "clusters": ["east"], "addresses": ["192.0.2.1"],
    });
    for (name, value, field) in [
        ("ports", json!([]), "spec.ports"),
        ("ports", json!([{"name": "a", "port": 1}, {"port": 2}]), "spec.ports[1].name"),
        ("ports", json!([{"name": "a", "port": 1}, {"name": "b", "port": 1}]), "spec.ports[1]"),
        ("clusters", json!([]), "spec.clusters"),
        ("nameServers", json!(["192.0.2.53"]), "spec.nameServers"),
        ("host", json!("db.localhost"), "spec.host"),
    ] {
        let spec = serde_json::from_value::<ExternalServiceSpec>(with(valid.clone(), name, value));
        assert_eq!(spec.expect("a spec").check().expect_err("invalid").field, field);
    }
}
