//! Measures values as they are stored and sent.

use serde::Serialize;

/// The length of a value as JSON.
pub(crate) fn json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).expect("text keys only").len()
}
