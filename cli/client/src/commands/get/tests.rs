use expect_test::{Expect, expect};
use rialto_types::object::{Document, Kind};
use serde_json::{Value, json};

use super::{empty_message, render_rows};
use crate::print::{OutputFormat, Printer, Style};

fn document(kind: Kind, name: &str, spec: Value, status: Value) -> Document {
    let namespace = kind.is_namespaced().then_some("books");
    let value = json!({
        "apiVersion": kind.api_version(),
        "kind": kind,
        "metadata": { "name": name, "namespace": namespace },
        "spec": spec,
        "status": status,
    });
    serde_json::from_value(value).expect("a document")
}

fn printer(format: OutputFormat) -> Printer {
    let style = Style { colour: false };
    Printer { format, style, stdout_is_terminal: false, stderr_is_terminal: false }
}

fn check(kind: Kind, format: OutputFormat, items: &[Document], expect: Expect) {
    expect.assert_eq(&render_rows(kind, items, &printer(format)).0);
}

fn service() -> Document {
    let endpoints = json!([{ "port": 9080, "healthy": 1, "total": 2, "ageMs": 900 }]);
    let status = json!({
        "dnsName": "reviews.books.svc.clusterset.local",
        "ports": [{ "name": "http", "port": 9080, "appProtocol": "http" }],
        "headless": false,
        "clusters": {
            "east": { "exported": true, "exportedBy": "bridge", "endpoints": endpoints },
            "vms": { "exported": true },
            "west": { "exported": false },
        },
        "virtualIps": { "east": ["246.0.0.7"] },
    });
    document(Kind::Service, "reviews", json!({}), status)
}

#[test]
fn services_show_their_clusters_and_unknown_values() {
    check(
        Kind::Service,
        OutputFormat::Table,
        &[service()],
        expect![[r#"
            NAMESPACE  NAME     PORTS           CLUSTERS         ENDPOINTS  CONFLICTS
            books      reviews  http:9080/http  east,vms,(west)  1/2?       0
        "#]],
    );
    check(
        Kind::Service,
        OutputFormat::Wide,
        &[service()],
        expect![[r#"
            NAMESPACE  NAME     PORTS           CLUSTERS         ENDPOINTS  CONFLICTS  DNS NAME                            VIRTUAL IPS
            books      reviews  http:9080/http  east,vms,(west)  1/2?       0          reviews.books.svc.clusterset.local  east=246.0.0.7
        "#]],
    );
    check(
        Kind::Service,
        OutputFormat::Name,
        &[service()],
        expect![[r#"
        books/reviews
    "#]],
    );
}

#[test]
fn routes_show_their_weights_rule_by_rule() {
    let spec = json!({
        "parentRefs": [{ "name": "reviews" }],
        "rules": [
            { "backendRefs": [{ "name": "v1", "weight": 90 }, { "name": "v3", "weight": 10 }] },
            { "backendRefs": [{ "name": "v2" }, { "name": "reviews", "cluster": "east" }] },
        ],
    });
    check(
        Kind::HttpRoute,
        OutputFormat::Table,
        &[document(Kind::HttpRoute, "reviews", spec, Value::Null)],
        expect![[r#"
            NAMESPACE  NAME     PARENTS  RULES  BACKENDS                  AGE
            books      reviews  reviews  2      v1=90,v3=10; v2=1,east=1  –
        "#]],
    );
}

#[test]
fn the_wide_table_shows_the_clusters_that_state_an_object_only_if_there_are_any() {
    let stated_by = json!([
        { "cluster": "east", "generation": 2, "verdict": "Accepted" },
        { "cluster": "west", "generation": 1, "verdict": "Waiting", "unreachable": true },
    ]);
    let render = |status, format| {
        let item = document(Kind::AccessPolicy, "callers", json!({}), status);
        render_rows(Kind::AccessPolicy, &[item], &printer(format)).0
    };
    let stated = json!({ "problems": [], "statedBy": stated_by });
    let wide = render(stated.clone(), OutputFormat::Wide);
    assert!(wide.ends_with("east=Accepted,west=Waiting(unreachable)\n"), "{wide}");
    assert!(!render(stated, OutputFormat::Table).contains("STATED BY"));
    assert!(!render(Value::Null, OutputFormat::Wide).contains("STATED BY"));
}

#[test]
fn clusters_show_whether_they_are_connected() {
    let status = json!({
        "trustDomain": "east.rialto",
        "anchorFingerprint": null,
        "agent": { "state": "Silent", "ageMs": 134_000 },
        "gateways": [{ "id": "gw-1", "address": "10.0.0.1:7443" }],
        "subscribers": [],
        "services": 4,
        "exports": 2,
    });
    check(
        Kind::Cluster,
        OutputFormat::Table,
        &[document(Kind::Cluster, "east", json!({ "drained": true }), status)],
        expect![[r#"
            NAME  REGION  AGENT         GATEWAYS  SERVICES  EXPORTS  DRAINED  AGE
            east  –       Silent 2m14s  1         4         2        yes      –
        "#]],
    );
}

#[test]
fn every_kind_has_columns_and_a_hint_when_empty() {
    for kind in Kind::ALL {
        let item = document(kind, "x", Value::Null, Value::Null);
        assert_eq!(
            render_rows(kind, &[item], &printer(OutputFormat::Wide)).0.lines().count(),
            2,
            "{kind}"
        );
        assert!(empty_message(kind, None).contains("`rialto "), "{kind}");
    }
}

#[test]
fn a_service_without_a_reported_level_is_unknown() {
    let service = |name| {
        let metadata = json!({"namespace": "books", "name": name});
        let document =
            json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {}});
        serde_json::from_value(document).expect("a document")
    };
    let levels = [("books/a".to_owned(), super::Level::Failing)].into();
    let (items, printer) = (["a", "b"].map(service), printer(OutputFormat::Table));
    let (table, _) = super::render_table(Kind::Service, &items, Some(&levels), &printer);
    let last: Vec<_> = table.lines().filter_map(|line| line.split(' ').next_back()).collect();
    assert_eq!(last, ["HEALTH", "failing", "unknown"]);
}
