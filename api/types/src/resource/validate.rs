//! The error of a failed validation, and the checks that several specs share.

use std::time::Duration;

use crate::duration;

/// What is wrong with one field of a document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{field}`: {reason}")]
pub struct FieldError {
    /// The field's path, such as `spec.rules[0].weight`.
    pub field: String,
    pub reason: String,
}

pub(crate) fn invalid(
    field: impl Into<String>,
    reason: impl Into<String>,
) -> Result<(), FieldError> {
    Err(FieldError { field: field.into(), reason: reason.into() })
}

/// Checks that a list's length is in range.
pub(crate) fn check_count(
    field: &str,
    count: usize,
    min: usize,
    max: usize,
) -> Result<(), FieldError> {
    if (min..=max).contains(&count) {
        return Ok(());
    }
    invalid(field, format!("has {count} items, expected {min} to {max}"))
}

/// Checks that a list has at most `max` items, and checks each item with its field path.
pub(crate) fn check_list<T>(
    field: &str,
    items: &[T],
    max: usize,
    check: impl Fn(&T, &str) -> Result<(), FieldError>,
) -> Result<(), FieldError> {
    check_count(field, items.len(), 0, max)?;
    items.iter().enumerate().try_for_each(|(at, item)| check(item, &format!("{field}[{at}]")))
}

pub(crate) fn check_number(field: &str, number: u32, min: u32, max: u32) -> Result<(), FieldError> {
    if (min..=max).contains(&number) {
        return Ok(());
    }
    invalid(field, format!("{number} is not between {min} and {max}"))
}

/// Checks that a duration is above zero and at most `max`.
pub(crate) fn check_duration(field: &str, time: Duration, max: Duration) -> Result<(), FieldError> {
    if !time.is_zero() && time <= max {
        return Ok(());
    }
    let max = duration::format(max);
    invalid(field, format!("{} is not between 1ms and {max}", duration::format(time)))
}

/// Checks that a duration, which may be zero, is at most `max`.
pub(crate) fn check_max_duration(
    field: &str,
    time: Duration,
    max: Duration,
) -> Result<(), FieldError> {
    if time <= max {
        return Ok(());
    }
    invalid(field, format!("{} is longer than {}", duration::format(time), duration::format(max)))
}

/// Whether the text can be the name of a header or cookie (RFC 9110, section 5.6.2).
pub(crate) fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}
