use serde_json::Map;

use super::*;

/// `UPDATE_EXPECT=1` rewrites the chart's file, which `rialto generate crds` prints.
#[test]
fn the_chart_has_the_generated_crds() {
    let mut text = "# Written by `rialto generate crds`.\n".to_owned();
    for definition in definitions() {
        text.push_str("---\n");
        text.push_str(&serde_saphyr::to_string(&definition).expect("JSON is valid YAML"));
    }
    expect_test::expect_file!["../../../../deploy/helm/rialto/files/policy-crds.yaml"]
        .assert_eq(&text);
}

#[test]
fn every_schema_is_structural_and_every_rule_is_inside_bounded_lists() {
    let all = definitions();
    assert_eq!(all.len(), 6);
    for definition in all {
        let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        check(schema, &definition["metadata"]["name"].to_string(), true);
    }
}

#[test]
fn unions_become_one_type() {
    let text = |value: &str| json!({"type": "string", "const": value});
    let cases = [
        (json!({"type": ["string", "null"]}), json!({"type": "string", "nullable": true})),
        (json!({"type": ["integer", "string"]}), json!({"x-kubernetes-int-or-string": true})),
        (json!({"oneOf": [text("A"), text("B")]}), json!({"type": "string", "enum": ["A", "B"]})),
        (json!({"anyOf": [text("A"), {"type": "null"}]}), json!({"type": "string", "enum": ["A"]})),
        (
            json!({"anyOf": [{"type": "boolean"}, {"type": "string"}]}),
            json!({"x-kubernetes-preserve-unknown-fields": true}),
        ),
    ];
    for (schema, expected) in cases {
        assert_eq!(to_structural(&schema, &Map::new()), expected, "{schema}");
    }
}

#[test]
fn a_selector_may_not_be_empty_and_keeps_a_null() {
    let schema = object_schema(Kind::AccessPolicy);
    let from = &schema["properties"]["spec"]["properties"]["rules"]["items"]["properties"]["from"];
    assert_eq!((&from["minItems"], &from["nullable"]), (&json!(1), &json!(true)));
}

#[test]
fn the_api_server_drops_no_field_of_an_access_policy() {
    let mut pruned = Vec::new();
    find_pruned(&object_schema(Kind::AccessPolicy), "", &mut pruned);
    pruned.sort();
    assert_eq!(pruned, [".metadata", ".status", ".status.conditions"]);
}

#[test]
fn the_api_server_drops_no_misspelled_boundary() {
    let schema = object_schema(Kind::FailoverPolicy);
    assert_eq!(schema[KEEP_UNKNOWN_FIELDS], json!(true));
    assert_eq!(schema["properties"]["spec"][KEEP_UNKNOWN_FIELDS], json!(true));
}

/// Collects the objects whose unknown fields the API server drops.
fn find_pruned(schema: &Value, path: &str, pruned: &mut Vec<String>) {
    let schema = schema.get("items").unwrap_or(schema);
    if schema["type"] == "object" && schema.get(KEEP_UNKNOWN_FIELDS).is_none() {
        pruned.push(path.to_owned());
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        find_pruned(field, &format!("{path}.{name}"), pruned);
    }
}

fn check(schema: &Value, path: &str, is_bounded: bool) {
    let has = |keyword: &str| schema.get(keyword).is_some();
    for keyword in ["$ref", "oneOf", "anyOf", "allOf", "const", "patternProperties"] {
        assert!(!has(keyword), "{path} has {keyword}");
    }
    let is_untyped =
        has("x-kubernetes-int-or-string") || (has(KEEP_UNKNOWN_FIELDS) && !has("properties"));
    assert!(schema["type"].is_string() != is_untyped, "{path} needs one type");
    assert!(!(has("properties") && has("additionalProperties")), "{path} has both");
    assert!(is_bounded || !has("x-kubernetes-validations"), "{path} is in an unbounded list");
    let format = schema["format"].as_str();
    assert!(matches!(format, None | Some("int64" | "date-time")), "{path} has {format:?}");
    let pattern = schema["pattern"].as_str().unwrap_or_default();
    assert!(!["(?=", "(?!", "(?<"].iter().any(|it| pattern.contains(it)), "{path} is not RE2");
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        check(field, &format!("{path}.{name}"), is_bounded);
    }
    if let Some(items) = schema.get("items") {
        check(items, &format!("{path}.*"), is_bounded && has("maxItems"));
    }
    if let Some(values) = schema.get("additionalProperties") {
        check(values, &format!("{path}.*"), is_bounded && has("maxProperties"));
    }
}
