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
    check(None, &[GATEWAY, &both], expect![[r#""#]]);
    check(Some(Reader::Federation), &[GATEWAY], expect![[r#""#]]);
    check(Some(Reader::Edge), &[TENANT, ""], expect![[r#""#]]);
}

#[test]
fn errors_of_all_files_name_their_line() {
    let (gateway, route) = (GATEWAY.replace("80", "http"), ROUTE.replace("rules", "rule"));
    check(None, &[&gateway, &route], expect![[r#""#]]);
    check(None, &[TENANT, TENANT], expect![[r#""#]]);
    let long = TENANT.replace("}}", &format!("}}, spec: {{description: {}}}}}", "a".repeat(5_000)));
    check(None, &[&long], expect![[r#""#]]);
}

#[test]
fn what_an_agent_would_not_serve_is_a_warning() {
    check(None, &[ROUTE], expect![[r#""#]]);
    let conflict = format!("{GATEWAY}  - {{name: tcp, port: 80, protocol: TCP}}\n");
    check(None, &[&conflict], expect![[r#""#]]);
    check(None, &[GATEWAY, &ROUTE.replace("public", "public, sectionName: x")], expect![[r#""#]]);
}
