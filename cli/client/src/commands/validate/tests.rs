use expect_test::{Expect, expect};

use super::{Reader, Validator, summary};

fn check(reader: Option<Reader>, files: &[&str], expect: Expect) {
    let mut validator = Validator { reader, ..Validator::default() };
    for (text, name) in files.iter().zip(["a.yaml", "b.yaml"]) {
        validator.add_file(name, text);
    }
    let report = validator.finish();
    let errors = report.errors.iter().map(|it| format!("error: {}\n", it.text));
    let warnings = report.warnings.iter().map(|it| format!("warning: {}\n", it.text));
    expect
        .assert_eq(&(errors.chain(warnings).collect::<String>() + &summary(&report, files.len())));
}

const GATEWAY: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: shop}
spec:
  gatewayClassName: rialto
  listeners:
  - {name: http, port: 80, protocol: HTTP}
";

const ROUTE: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: public}]
  rules:
  - backendRefs: [{name: web, port: 80}]
";

const TENANT: &str = "{apiVersion: rialto.dev/v1alpha1, kind: Tenant, metadata: {name: a}}\n";

#[test]
fn each_object_is_checked_by_the_parser_of_its_reader() {
    let both = format!("{ROUTE}---\n{TENANT}");
    check(
        None,
        &[GATEWAY, &both],
        expect![[r#"
            no errors in 2 files: 1 object for `rialto apply`, 2 for an edge
        "#]],
    );
    check(
        Some(Reader::Federation),
        &[GATEWAY],
        expect![[r#"
            error: a.yaml:2:7: a Gateway stays in its cluster: apply it with kubectl, or in a fleet put it into the directory that `edge.objects` of the agent's configuration names
            1 error in 1 file
        "#]],
    );
    check(
        Some(Reader::Edge),
        &[TENANT, ""],
        expect![[r#"
            error: a.yaml:1:41: Tenant default/a: `kind`: expected Gateway, HTTPRoute, GRPCRoute, TLSRoute, TCPRoute, UDPRoute, ListenerSet, ReferenceGrant, BackendTLSPolicy, Namespace or ConfigMap
            error: b.yaml: is empty, which an agent and `apply --prune` refuse; delete it
            2 errors in 2 files
        "#]],
    );
}

#[test]
fn errors_of_all_files_name_their_line() {
    let (gateway, route) = (GATEWAY.replace("80", "http"), ROUTE.replace("rules", "rule"));
    check(
        None,
        &[&gateway, &route],
        expect![[r#"
            error: a.yaml:7:24: Gateway shop/public: `spec.listeners[0].port`: expected a number, 1 to 65535, found "http"
            error: b.yaml:7:5: HTTPRoute shop/web: `spec.rule`: is not a field of a route; remove it
            2 errors in 2 files
        "#]],
    );
    check(
        None,
        &[TENANT, TENANT],
        expect![[r#"
            error: b.yaml:1:1: Tenant a is there already, at a.yaml:1:1; keep one
            1 error in 2 files
        "#]],
    );
}

#[test]
fn what_an_agent_would_not_serve_is_a_warning() {
    check(
        None,
        &[ROUTE],
        expect![[r#"
            warning: a.yaml:1:1: HTTPRoute shop/web: none of its parents is a Gateway in these files; a service as the parent needs `group: multicluster.x-k8s.io` and `kind: ServiceImport`
            no errors in 1 file: 0 objects for `rialto apply`, 1 for an edge
        "#]],
    );
    let conflict = format!("{GATEWAY}  - {{name: tcp, port: 80, protocol: TCP}}\n");
    check(
        None,
        &[&conflict],
        expect![[r#"
            warning: a.yaml:1:1: Gateway shop/public: listener http: ProtocolConflict: listener tcp uses port 80 for TCP; give one of them another port
            no errors in 1 file: 0 objects for `rialto apply`, 1 for an edge
        "#]],
    );
    check(
        None,
        &[GATEWAY, &ROUTE.replace("public", "public, sectionName: x")],
        expect![[r#"
            warning: b.yaml:1:1: HTTPRoute shop/web: NoMatchingParent: no listener of Gateway shop/public matches the parent reference; check its `sectionName` and `port`, and the parent's status
            no errors in 2 files: 0 objects for `rialto apply`, 2 for an edge
        "#]],
    );
}
