use std::path::PathBuf;

use expect_test::{Expect, expect};
use rialto_types::id::Namespace;

use super::{DirectoryOptions, InputFiles, LoadedResource, parse};
use crate::failure::CliError;

fn read(paths: &[PathBuf], namespace: Option<&Namespace>) -> Result<Vec<LoadedResource>, CliError> {
    super::read(&InputFiles::find(paths, DirectoryOptions::default())?, namespace)
}

fn check(text: &str, expect: Expect) {
    expect.assert_eq(&match parse("a.yaml", text, None) {
        Ok(found) => {
            let lines =
                found.iter().map(|found| format!("{} {}", found.origin, found.resource.key()));
            lines.collect::<Vec<_>>().join("\n")
        }
        Err(faults) => faults.join("\n"),
    });
}

const ROUTE: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: reviews, namespace: books}
spec:
  parentRefs:
  - group: multicluster.x-k8s.io
    kind: ServiceImport
    name: reviews
  rules:
  - backendRefs:
    - group: multicluster.x-k8s.io
      kind: ServiceImport
      name: reviews-v1
      weight: 90
";

const WORKSPACE: &str = "\
apiVersion: rialto.dev/v1alpha1
kind: Workspace
metadata: {name: shop}
spec: {namespaces: [books]}
";

#[test]
fn a_file_may_hold_several_documents_and_empty_ones() {
    check(
        &format!("---\n{ROUTE}---\n# nothing\n---\n{WORKSPACE}"),
        expect![[r#"
            a.yaml:2:1 HTTPRoute books/reviews
            a.yaml:19:1 Workspace shop"#]],
    );
}

#[test]
fn json_and_lists_as_the_api_prints_them_are_read_too() {
    let one = r#"{"apiVersion":"rialto.dev/v1alpha1","kind":"Workspace","metadata":{"name":"a"},
        "spec":{"namespaces":["x"]}}"#;
    check(one, expect!["a.yaml:1:1 Workspace a"]);
    let list = format!(r#"{{"items": [{one}], "revision": "1.2", "remaining": 0}}"#);
    check(&list, expect!["a.yaml:1:12 Workspace a"]);
}

#[test]
fn every_error_names_its_line_and_field() {
    check(
        &ROUTE.replace("weight", "wieght"),
        expect![
            "a.yaml:14:7: HTTPRoute books/reviews: field `spec.rules[0].backendRefs[0].wieght`: unknown field `wieght`, expected one of `group`, `kind`, `name`, `namespace`, `port`, `cluster`, `weight`"
        ],
    );
    let lots = ROUTE.replace("weight: 90", "weight: lots");
    check(
        &format!("{lots}---\n{}", WORKSPACE.replace("[books]", "books")),
        expect![[r#"
            a.yaml:14:15: HTTPRoute books/reviews: field `spec.rules[0].backendRefs[0].weight`: expected a whole number, found "lots"
            a.yaml:19:20: Workspace shop: field `spec.namespaces`: expected a list: lines that start with `- `, or `[]`, found "books""#]],
    );
    check(
        &WORKSPACE.replace("Workspace", "Worksapce"),
        expect!["a.yaml:2:7: kind `Worksapce`: no such kind; did you mean `Workspace`?"],
    );
    let faults = [
        ROUTE.replace("weight: 90", "port: 0"),
        WORKSPACE.replace("v1alpha1", "v2"),
        WORKSPACE.replace("name: shop", "name: shop, namespace: x"),
    ];
    check(
        &faults.join("---\n"),
        expect![[r#"
            a.yaml:14:13: HTTPRoute books/reviews: field `spec.rules[0].backendRefs[0].port`: expected a number, 1 to 65535, found `0`
            a.yaml:16:13: apiVersion `rialto.dev/v2` of a Workspace is not `rialto.dev/v1alpha1`
            a.yaml:23:35: Workspace x/shop: field `metadata.namespace`: this kind has no namespace; remove it"#]],
    );
    check("a: b\n c: [d\n", expect!["a.yaml:2:3: mapping values are not allowed in this context"]);
}

#[test]
fn a_file_may_hold_thousands_of_documents() {
    let documents: Vec<String> =
        (0..3_000).map(|at| WORKSPACE.replace("shop", &format!("shop-{at}"))).collect();
    let found = parse("a.yaml", &documents.join("---\n"), None).expect("good documents");
    assert_eq!(found.len(), 3_000);
}

#[test]
fn errors_of_all_documents_are_reported_together() {
    let both = format!("{}---\n{}", ROUTE.replace("kind: HTTPRoute", "kind: Widget"), "a: 1\n");
    check(
        &both,
        expect![[r#"
            a.yaml:2:7: kind `Widget`: no such kind; there are clusters, jointokens, workspaces, services, serviceexports, httproutes, grpcroutes, tcproutes, tlsroutes, udproutes, failoverpolicies, accesspolicies, trafficpolicies, tenants, roles, rolebindings, apitokens, guardrails, servicealiases, externalservices, hosts, servicesubsets
            a.yaml:16:1: document: field `a`: unknown field `a`, expected one of `apiVersion`, `kind`, `metadata`, `spec`, `status`"#]],
    );
}

#[test]
fn a_document_that_is_not_an_object_is_reported() {
    for text in ["- a\n", "hello\n", "---\n[]\n"] {
        let faults = parse("a.yaml", text, None).expect_err("no object");
        assert!(faults[0].contains(": expected a resource, with `apiVersion`"), "{faults:?}");
    }
    check("kind: Workspace\n", expect!["a.yaml:1:1: document: missing field `apiVersion`"]);
    check(
        "apiVersion: rialto.dev/v1alpha1\nkind: Workspace\nspec: {}\n",
        expect!["a.yaml:1:1: document: missing field `metadata`"],
    );
}

#[test]
fn kubectl_output_is_accepted() {
    let export = "apiVersion: multicluster.x-k8s.io/v1beta1
  kind: ServiceExport
  metadata: {name: a, namespace: books, uid: 11-22, resourceVersion: \"123\", generation: 1,
    creationTimestamp: \"2026-01-02T03:04:05Z\", managedFields: [{manager: kubectl}]}
  status: {conditions: [{type: Valid}]}";
    check(
        &format!(
            "apiVersion: v1\nkind: List\nmetadata: {{resourceVersion: \"\"}}\nitems:\n- {export}\n"
        ),
        expect!["a.yaml:5:3 ServiceExport books/a"],
    );
}

#[test]
fn aliases_are_expanded_and_an_alias_bomb_is_rejected() {
    check(
        "apiVersion: &v rialto.dev/v1alpha1\nkind: Workspace\nmetadata: {name: a}\n\
         spec: {namespaces: &n [x]}\n---\napiVersion: rialto.dev/v1alpha1\nkind: Workspace\n\
         metadata: &m {name: b}\nspec: {namespaces: []}\n",
        expect![[r#"
            a.yaml:1:1 Workspace a
            a.yaml:6:1 Workspace b"#]],
    );
    let bomb: String = (1..9)
        .map(|at| format!("a{at}: &a{at} [{}]\n", format!("*a{}, ", at - 1).repeat(9)))
        .collect();
    check(
        &format!("a0: &a0 [x, x]\n{bomb}"),
        expect!["a.yaml:6:20: its aliases repeat too much; write the values out"],
    );
}

#[test]
fn directories_are_read_in_name_order_and_duplicates_are_rejected() -> std::io::Result<()> {
    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("b.yaml"), ROUTE)?;
    std::fs::write(dir.path().join("c.yml"), WORKSPACE)?;
    std::fs::write(dir.path().join("note.txt"), "not a resource")?;
    let paths = [dir.path().to_path_buf()];
    let found = read(&paths, None).expect("two resources");
    let keys: Vec<String> = found.iter().map(|found| found.resource.key().to_string()).collect();
    assert_eq!(keys, ["Workspace shop", "HTTPRoute books/reviews"], "referred to goes first");

    std::fs::write(dir.path().join("d.json"), WORKSPACE)?;
    let failure = read(&paths, None).expect_err("the workspace is there twice");
    assert!(
        failure.text.contains("d.json:1:1: Workspace shop is there already, at"),
        "{failure:?}"
    );
    Ok(())
}

#[test]
fn a_subset_goes_before_the_route_that_names_it() -> std::io::Result<()> {
    let dir = tempfile::tempdir()?;
    let subset = "{apiVersion: rialto.dev/v1alpha1, kind: ServiceSubset, metadata: {namespace: \
                  books, name: v1}, spec: {service: reviews, labels: {version: v1}}}";
    std::fs::write(dir.path().join("A.yaml"), ROUTE)?;
    std::fs::write(dir.path().join("B.YAML"), format!("---\n{subset}"))?;
    let found = read(&[dir.path().to_path_buf()], None).expect("two resources");
    let keys: Vec<String> = found.iter().map(|found| found.resource.key().to_string()).collect();
    assert_eq!(keys, ["ServiceSubset books/v1", "HTTPRoute books/reviews"]);
    Ok(())
}

#[test]
fn input_without_resources_is_an_error() -> std::io::Result<()> {
    let dir = tempfile::tempdir()?;
    let failure = read(&[dir.path().to_path_buf()], None).expect_err("the folder is empty");
    assert!(failure.text.starts_with("no resource in "), "{failure:?}");
    Ok(())
}

#[test]
fn a_section_that_defaults_would_enable_must_not_be_null() {
    let with = |key: &str| parse("a.yaml", &format!("{ROUTE}    {key}\n"), None).map(drop);
    for key in ["retry", "sessionPersistence"] {
        let faults = with(&format!("{key}:")).expect_err("no value");
        assert!(faults[0].contains(&format!("`spec.rules[0].{key}`: has no value")), "{faults:?}");
        assert_eq!(with(&format!("{key}: {{}}")), Ok(()));
    }
    assert_eq!(with("timeouts:"), Ok(()));
    let guardrail = "{apiVersion: rialto.dev/v1alpha1, kind: Guardrail, metadata: {name: a}, \
                     spec: {scope: federation, denyByDefault: true, isolation: null}}";
    let faults = parse("a.yaml", guardrail, None).map(drop).expect_err("no value");
    assert!(faults[0].contains("`spec.isolation`: has no value"), "{faults:?}");
}

#[test]
fn an_export_from_an_empty_list_of_clusters_is_rejected() {
    let export = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, \
                  metadata: {name: a, namespace: b}, spec: {clusters: []}}";
    let faults = parse("a.yaml", export, None).map(drop).expect_err("it would export from all");
    assert!(faults[0].contains("`spec.clusters`: is an empty list"), "{faults:?}");
}

#[test]
fn equivalent_notations_give_the_same_resource() {
    let policy = |namespace: &str, bytes: &str| {
        format!(
            "apiVersion: rialto.dev/v1alpha1\nkind: TrafficPolicy\nmetadata:\n  name: a\n{namespace}\
             spec:\n  targetRefs: [{{group: multicluster.x-k8s.io, kind: ServiceImport, name: a}}]\n  \
             limits:\n  - bytes: {bytes}\n"
        )
    };
    let other = "other".parse().expect("a namespace");
    let books = "books".parse().expect("a namespace");
    let read =
        |text: &str, namespace| parse("a.yaml", text, namespace).expect("read").remove(0).resource;
    let clean = policy("  namespace: books\n", "10000000");
    let expected = read(&clean, None);
    assert_eq!(read(&policy("", "10MB"), Some(&books)), expected);
    assert_eq!(read(&clean.replace(' ', "\u{a0}"), Some(&other)), expected);
}

#[test]
fn a_cluster_that_does_not_mention_its_drain_is_sent_without_it() {
    let sent = |spec: &str| {
        let text = format!(
            "apiVersion: rialto.dev/v1alpha1\nkind: Cluster\nmetadata: {{name: a}}\n{spec}"
        );
        parse("a.yaml", &text, None).expect("read")[0].document().spec.get("drained").cloned()
    };
    assert_eq!(sent(""), None);
    assert_eq!(sent("spec: {drained: false}"), Some(false.into()));
}

#[test]
fn excessive_nesting_is_reported() {
    let deep = format!("{}{}", "[".repeat(99), "]".repeat(99));
    let faults = parse("a.yaml", &deep, None).expect_err("too deep");
    assert!(faults[0].contains("nested more than 64 levels"), "{faults:?}");
}

#[test]
fn a_service_is_protected_before_it_is_exported() -> std::io::Result<()> {
    let dir = tempfile::tempdir()?;
    let export = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, \
                  metadata: {namespace: books, name: a}, spec: {}}";
    let guardrail = "{apiVersion: rialto.dev/v1alpha1, kind: Guardrail, metadata: {name: a}, \
                     spec: {scope: federation, denyByDefault: true}}";
    std::fs::write(dir.path().join("a.yaml"), [WORKSPACE, export, guardrail].join("\n---\n"))?;
    let found = read(&[dir.path().to_path_buf()], None).expect("three resources");
    let kinds: Vec<_> = found.iter().map(|found| found.resource.spec.kind().as_str()).collect();
    assert_eq!(kinds, ["Workspace", "Guardrail", "ServiceExport"]);
    Ok(())
}
