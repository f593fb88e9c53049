//! Converts JSON Schema, as `schemars` writes it, to a structural schema of Kubernetes.
//!
//! A structural schema has no references, one type for each value, and no types inside `oneOf` or
//! `anyOf`. Defaults are left out: the agent fills them in, so they are the same in all clusters
//! whichever version of the CRD is installed.

use rialto_types::object::is_selector;
use serde_json::{Map, Value, json};

/// The keywords that mean the same in both.
const COPIED: [&str; 10] = [
    "description",
    "maxItems",
    "maxLength",
    "maxProperties",
    "maximum",
    "minItems",
    "minLength",
    "minimum",
    "pattern",
    "required",
];

/// `definitions` holds the targets of `$ref`, none of which may contain itself.
pub(super) fn to_structural(schema: &Value, definitions: &Map<String, Value>) -> Value {
    let alternatives = schema["oneOf"].as_array().or(schema["anyOf"].as_array());
    let mut result = if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap_or_default();
        to_structural(&definitions[name], definitions)
    } else if let Some(alternatives) = alternatives {
        union(alternatives, definitions)
    } else if let Some(types) = schema["type"].as_array() {
        let with_type = |name: &Value| {
            let mut single = schema.clone();
            single["type"] = name.clone();
            single
        };
        union(&types.iter().map(with_type).collect::<Vec<_>>(), definitions)
    } else {
        single_type(schema, definitions)
    };
    for keyword in COPIED {
        if let Some(value) = schema.get(keyword) {
            result[keyword] = value.clone();
        }
    }
    if let Some(text) = result["description"].as_str() {
        result["description"] = json!(text.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    result
}

fn union(alternatives: &[Value], definitions: &Map<String, Value>) -> Value {
    let others = alternatives.iter().filter(|it| it["type"] != "null");
    let others: Vec<Value> = others.map(|it| to_structural(it, definitions)).collect();
    let all_are = |types: &[&str]| others.iter().all(|it| types.iter().any(|t| it["type"] == *t));
    let mut result = if let [only] = &others[..] {
        only.clone()
    } else if all_are(&["string"]) && others.iter().all(|it| it["enum"].is_array()) {
        let values = others.iter().filter_map(|it| it["enum"].as_array()).flatten();
        json!({"type": "string", "enum": values.collect::<Vec<_>>()})
    } else if all_are(&["string"]) {
        json!({"type": "string"})
    } else if all_are(&["string", "integer"]) {
        json!({"x-kubernetes-int-or-string": true})
    } else {
        any_value()
    };
    // An `enum` would reject null. Without `nullable` the API server drops it, to the same effect.
    if others.len() < alternatives.len() && result["enum"].is_null() {
        result["nullable"] = json!(true);
    }
    result
}

fn single_type(schema: &Value, definitions: &Map<String, Value>) -> Value {
    let Some(name) = schema["type"].as_str() else { return any_value() };
    let mut result = json!({"type": name});
    if let Some(value) = schema.get("const") {
        result["enum"] = json!([value]);
    } else if let Some(values) = schema["enum"].as_array() {
        result["enum"] = values.iter().filter(|it| !it.is_null()).cloned().collect();
    }
    match name {
        "integer" => {
            result["format"] = json!("int64");
            if schema["format"] == "uint32" {
                result["maximum"] = json!(u32::MAX);
            }
        }
        "array" => result["items"] = to_structural(&schema["items"], definitions),
        "object" => match schema["properties"].as_object() {
            Some(fields) => result["properties"] = properties(fields, definitions),
            None => {
                let patterns = schema["patternProperties"].as_object();
                let values = patterns.and_then(|it| it.values().next());
                let values = values.unwrap_or(&schema["additionalProperties"]);
                result["additionalProperties"] = to_structural(values, definitions);
            }
        },
        _ => {}
    }
    result
}

fn properties(fields: &Map<String, Value>, definitions: &Map<String, Value>) -> Value {
    let mut result = Map::new();
    for (name, schema) in fields {
        let mut schema = to_structural(schema, definitions);
        if is_selector(name) && schema["type"] == "array" {
            schema["minItems"] = json!(1);
            // An absent selector matches everything, so the API server must not drop a null. The
            // agent rejects it.
            schema["nullable"] = json!(true);
        }
        result.insert(name.clone(), schema);
    }
    Value::Object(result)
}

/// Leaves the validation to the agent.
fn any_value() -> Value {
    json!({"x-kubernetes-preserve-unknown-fields": true})
}
