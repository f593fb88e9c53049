//! Rejects a list that is written where an object belongs.
//!
//! serde fills a struct from a list by position: `budget: [5]` would set the first field, and `[]`
//! would leave every field at its default.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;

use crate::resource::validate::{FieldError, invalid};

/// Compares what was `written` with what was `read` from it, serialized again.
pub(crate) fn check(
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

/// For a field that is read directly from text, so that there is nothing to compare.
pub(super) fn only_object<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<T, D::Error> {
    struct ObjectVisitor<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map")
        }

        fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
            T::deserialize(MapAccessDeserializer::new(fields))
        }
    }

    from.deserialize_map(ObjectVisitor(PhantomData))
}
