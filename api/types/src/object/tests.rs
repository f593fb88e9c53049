use super::*;

fn check(document: &str, expect: &str) {
    let result = Document::from_json(document.as_bytes()).and_then(Document::into_resource);
    let shown = match result {
        Ok(resource) => format!("ok {}", resource.key()),
        Err(error) => error.to_string(),
    };
    assert!(shown.starts_with(expect), "for {document}\n   got: {shown}\nexpect: {expect}");
}

const ROUTE: &str = r#"{"apiVersion":"gateway.networking.k8s.io/v1","kind":"HTTPRoute",
    "metadata":{"name":"reviews","namespace":"books"},
    "spec":{"parentRefs":[{"group":"multicluster.x-k8s.io","kind":"ServiceImport","name":"reviews"}],
            "rules":[{"backendRefs":[{"group":"multicluster.x-k8s.io","kind":"ServiceImport",
                                      "name":"reviews-v1","weight":90}]}]}}"#;

#[test]
fn a_valid_document_parses_as_a_resource() {
    check(ROUTE, "ok HTTPRoute books/reviews");
}

#[test]
fn every_error_names_object_and_field() {
    let route = |from: &str, to: &str| {
        assert!(ROUTE.contains(from), "the test changes something");
        ROUTE.replace(from, to)
    };
    let field = |name: &str| format!("HTTPRoute books/reviews: field `{name}`");
    check("{", "the document is not JSON");
    check("{}", "document: field `.`: missing field `apiVersion`");
    check(&route("\"kind\":\"HTTPRoute\"", "\"kind\":\"Teapot\""), "`Teapot` is not a kind");
    check(&route("/v1\"", "/v9\""), "apiVersion `gateway.networking.k8s.io/v9`");
    check(
        &route("\"namespace\":\"books\"", "\"namespase\":\"b\""),
        "document: field `metadata.namespase`",
    );
    check(&route("\"weight\":90", "\"weight\":-1"), &field("spec.rules[0].backendRefs[0].weight"));
    check(&route("\"weight\":90", "\"wight\":1"), &field("spec.rules[0].backendRefs[0].wight"));
    check(&route("\"weight\":90", "\"port\":0"), &field("spec.rules[0].backendRefs[0].port"));
    check(&route("\"weight\":90", "\"port\":65536"), &field("spec.rules[0].backendRefs[0].port"));
    check(
        &route("\"rules\":[{", "\"rules\":[{\"matches\":[{\"path\":{\"value\":\"a\"}}],"),
        &field("spec.rules[0].matches[0].path.value"),
    );
    check(
        &route("\"rules\":[{", "\"rules\":[{\"matches\":[{\"path\":{\"value\":\"/a/../b\"}}],"),
        &field("spec.rules[0].matches[0].path.value"),
    );
    check(
        &route("\"rules\":[{", "\"rules\":[{\"matches\":[{\"method\":\"get\"}],"),
        &field("spec.rules[0].matches[0].method"),
    );
}

#[test]
fn read_only_kinds_are_refused() {
    let service = r#"{"apiVersion":"rialto.dev/v1alpha1","kind":"Service",
        "metadata":{"name":"a","namespace":"b"}}"#;
    check(service, "a Service is read-only");
}

#[test]
fn an_empty_selector_is_rejected_in_policies() {
    let target = r#"[{"group":"multicluster.x-k8s.io","kind":"ServiceImport","name":"a"}]"#;
    for (kind, fields, field) in [
        (Kind::AccessPolicy, r#""rules":[{"from":[]}]"#, "rules[0].from"),
        (Kind::AccessPolicy, r#""rules":[{"to":[]}]"#, "rules[0].to"),
        (Kind::AccessPolicy, r#""rules":[[]]"#, "rules[0]"),
        (Kind::AccessPolicy, r#""rules":[{"from":[[]]}]"#, "rules[0].from[0]"),
        (Kind::AccessPolicy, r#""rules":[{"from":[{"identities":[]}]}]"#, "rules[0].from[0].id"),
        (Kind::AccessPolicy, r#""rules":[{"from":[{"identities":null}]}]"#, "rules[0].from[0].id"),
        (Kind::AccessPolicy, r#""rules":[{"from":[{"clusters":[]}]}]"#, "rules[0].from[0].cl"),
        (Kind::AccessPolicy, r#""rules":[{"from":[{"workspaces":[]}]}]"#, "rules[0].from[0].wo"),
        (Kind::AccessPolicy, r#""rules":[{"to":[{"methods":[]}]}]"#, "rules[0].to[0].methods"),
        (Kind::AccessPolicy, r#""rules":[{"to":[{"paths":[]}]}]"#, "rules[0].to[0].paths"),
        (Kind::TrafficPolicy, r#""limits":[{"requests":1,"from":[]}]"#, "limits[0].from"),
        (Kind::TrafficPolicy, r#""importance":[{"class":"High","paths":[]}]"#, "importance[0].pa"),
    ] {
        let required = match kind.as_str() {
            "AccessPolicy" => format!(r#""targetRefs":{target},"action":"ALLOW","#),
            _ => format!(r#""targetRefs":{target},"#),
        };
        let document = format!(
            r#"{{"apiVersion":"{}","kind":"{kind}","metadata":{{"name":"a","namespace":"b"}},
                "spec":{{{required}{fields}}}}}"#,
            kind.api_version()
        );
        check(&document, &format!("{kind} b/a: field `spec.{field}"));
    }
}

#[test]
fn a_list_is_not_read_as_an_object() {
    for (spec, field) in [(r#"{"namespaces": [], "budget": [5]}"#, "spec.budget"), ("[[]]", "spec")]
    {
        let head = r#""apiVersion": "rialto.dev/v1alpha1", "kind": "Workspace""#;
        let document = format!(r#"{{{head}, "metadata": {{"name": "a"}}, "spec": {spec}}}"#);
        check(&document, &format!("Workspace a: field `{field}"));
    }
    let document = r#"{"apiVersion": "v1", "kind": "Workspace", "metadata": ["a"]}"#;
    check(document, "document: field `metadata`: expected fields");
}

#[test]
fn a_route_may_have_empty_matches_as_the_gateway_api_allows() {
    let spec =
        serde_json::json!({ "rules": [{ "matches": [] }, { "matches": [{ "headers": [] }] }] });
    assert_eq!(selectors::check(format_args!("spec"), &spec), Ok(()));
}

#[test]
fn a_guardrail_that_could_not_apply_is_rejected() {
    for (spec, field) in [
        (r#"{"scope": "cluster:east", "denyByDefault": true}"#, "spec.scope"),
        (r#"{"scope": "federation", "denyByDefault": false}"#, "spec"),
        (r#"{"scope": "federation", "breaker": {}}"#, "spec.breaker"),
        (r#"{"scope": "federation", "limits": [{"per": "1s"}]}"#, "spec.limits[0]"),
        (r#"{"scope": "federation", "limits": [{"bytes": 1, "from": []}]}"#, "spec.limits[0].from"),
    ] {
        let head = r#""apiVersion": "rialto.dev/v1alpha1", "kind": "Guardrail""#;
        let text = format!(r#"{{{head}, "metadata": {{"name": "a"}}, "spec": {spec}}}"#);
        let parsed = Document::from_json(text.as_bytes()).and_then(Document::into_resource);
        assert_eq!(parsed.expect_err("invalid").field(), Some(field), "{spec}");
    }
}

#[test]
fn a_key_with_a_verb_reads_as_it_is_displayed() {
    for kind in Kind::ALL {
        for namespace in [None, "shop".parse().ok()] {
            let key = Key { kind, namespace, name: "cart".parse().expect("a name") };
            assert_eq!(key.with_verb("put"), format!("put {key}"));
        }
    }
}
