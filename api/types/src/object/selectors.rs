//! Rejects selector lists that are written empty.
//!
//! A selector that is absent matches everything. An empty one would be stored as absent, so
//! removing the last allowed caller would allow every caller. The typed spec cannot tell the two
//! apart, so this check reads the document.
//!
//! A route's `matches` is exempt: the Gateway API defines its empty lists as matching everything.

use std::fmt;

use serde_json::Value;

use crate::resource::validate::{FieldError, invalid};

/// Each list that selects callers, requests or clusters, and what its absence matches.
const SELECTORS: [(&str, &str); 10] = [
    ("from", "every caller"),
    ("identities", "every identity"),
    ("workspaces", "every workspace"),
    ("clusters", "every cluster"),
    ("only", "every cluster"),
    ("to", "every request"),
    ("methods", "every method"),
    ("paths", "every path"),
    ("headers", "any headers"),
    ("claims", "every valid token"),
];

/// Whether a list of this name matches everything when absent, and so must not be empty.
pub fn is_selector(name: &str) -> bool {
    SELECTORS.iter().any(|(selector, _)| *selector == name)
}

/// The field and reason of the first empty selector below `field`.
pub(super) fn check(field: fmt::Arguments<'_>, value: &Value) -> Result<(), FieldError> {
    match value {
        Value::Object(fields) => fields.iter().try_for_each(|(name, value)| {
            let field = format_args!("{field}.{name}");
            if name == "matches" {
                return Ok(());
            }
            if name == "from" {
                check_everybody(field, value)?;
            }
            match SELECTORS.iter().find(|(selector, _)| selector == name) {
                Some((_, all)) if value.as_array().is_some_and(Vec::is_empty) => {
                    let how = match name.as_str() {
                        "from" => "write `[{everybody: true}]`".to_owned(),
                        _ => format!("leave `{name}` out"),
                    };
                    let reason = format!(
                        "is an empty list; to match nothing, remove the rule or object that \
                         contains it; to match {all}, {how}"
                    );
                    invalid(field.to_string(), reason)
                }
                Some(_) | None => check(field, value),
            }
        }),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .try_for_each(|(at, item)| check(format_args!("{field}[{at}]"), item)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

/// `everybody: false` would be stored as an empty entry, which matches every caller too.
fn check_everybody(field: fmt::Arguments<'_>, from: &Value) -> Result<(), FieldError> {
    for (at, entry) in from.as_array().into_iter().flatten().enumerate() {
        let is_alone = entry.as_object().is_some_and(|fields| fields.len() == 1);
        if entry.get("everybody").is_some_and(|value| *value != true || !is_alone) {
            let reason = "must be `true` and the only field of its entry; to match fewer callers, \
                          replace it with `identities`, `workspaces` or `clusters`";
            return invalid(format!("{field}[{at}].everybody"), reason);
        }
    }
    Ok(())
}
