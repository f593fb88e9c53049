//! Rejects a list that is written where an object belongs.
//!
//! serde fills a struct from a list by position: `budget: [5]` would set the first field, and `[]`
//! would leave every field at its default.

use std::fmt;

use serde_json::Value;

use crate::resource::validate::{FieldError, invalid};

/// Compares what was `written` with what was `read` from it, serialized again.
pub(super) fn check(
    field: fmt::Arguments<'_>,
    written: &Value,
    read: &Value,
) -> Result<(), FieldError> {
    match (written, read) {
        (Value::Array(_), Value::Object(_)) => {
            invalid(field.to_string(), "is a list; write an object, as `{FIELD: VALUE}` or `{}`")
        }
        (Value::Array(written), Value::Array(read)) => {
            let mut items = written.iter().zip(read).enumerate();
            items
                .try_for_each(|(at, (item, read))| check(format_args!("{field}[{at}]"), item, read))
        }
        (Value::Object(written), Value::Object(_)) => {
            written.iter().try_for_each(|(name, value)| {
                check(format_args!("{field}.{name}"), value, &read[name])
            })
        }
        _ => Ok(()),
    }
}
