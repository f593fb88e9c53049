//! Rejects fields of routes and policies that have a key and no value, such as `adaptive:`.

use serde_json::Value;

use super::Kind;

/// The field that is `null`, and what to do about it.
pub(super) fn check(kind: Kind, spec: &Value) -> Result<(), (String, String)> {
    let policies = [Kind::FailoverPolicy, Kind::AccessPolicy, Kind::TrafficPolicy];
    let treats_calls = Kind::ROUTES.contains(&kind) || policies.contains(&kind);
    let Some(field) = empty_field(spec).filter(|_| treats_calls) else { return Ok(()) };
    let reason = "has no value, which would turn it off; write one (`{}` for the defaults of a \
                  section), or remove the field";
    Err((format!("spec{field}"), reason.into()))
}

/// The path of the first field that is `null`, as a key without a value is in YAML. Its author may
/// have meant "on, with the defaults". Fields that only name something may be `null`.
fn empty_field(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some(String::new()),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(at, item)| Some(format!("[{at}]{}", empty_field(item)?))),
        Value::Object(fields) => fields
            .iter()
            .filter(|(key, value)| {
                !value.is_null() || !["name", "namespace"].contains(&key.as_str())
            })
            .find_map(|(key, value)| Some(format!(".{key}{}", empty_field(value)?))),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
