//! The labels of an endpoint, and selectors for them.

use std::collections::BTreeMap;
use std::fmt;

use ecow::EcoString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::ordered::CollectTree as _;

/// Labels in Kubernetes' syntax. Stored as `key=value,key=value`, because a gateway holds those of
/// every endpoint in its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(try_from = "BTreeMap<String, String>")]
#[schemars(inline)]
pub struct Labels(#[schemars(with = "BTreeMap<String, String>")] EcoString);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLabels {
    #[error("has more than {} labels", limits::ENDPOINT_LABELS_MAX)]
    TooMany,
    #[error(
        "{0:?} is not a label: expected letters, digits, `-`, `_` and `.`, in a key also `/`, and \
         at most 63 of them in a value"
    )]
    Syntax(String),
}

impl Labels {
    /// Keeps those entries of a registry's metadata that are valid labels.
    pub fn from_metadata<'a>(entries: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let valid = entries.into_iter().filter(|(key, value)| is_label(key, value));
        let pairs = valid.take(limits::ENDPOINT_LABELS_MAX).map(|(key, it)| format!("{key}={it}"));
        Self(Vec::from_iter(pairs).join(",").into())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn to_map(&self) -> BTreeMap<String, String> {
        let pairs = self.0.split(',').filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.into(), value.into())).collect_tree()
    }

    /// Whether `labels` has all of these.
    pub fn selects(&self, labels: &Self) -> bool {
        self.0.split_terminator(',').all(|wanted| labels.0.split(',').any(|it| it == wanted))
    }
}

fn is_label(key: &str, value: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    // A prefix of 253 characters, a slash and a name of 63.
    (1..=317).contains(&key.len())
        && key.bytes().all(|byte| is_plain(byte) || byte == b'/')
        && value.len() <= 63
        && value.bytes().all(is_plain)
}

impl TryFrom<BTreeMap<String, String>> for Labels {
    type Error = InvalidLabels;

    fn try_from(labels: BTreeMap<String, String>) -> Result<Self, InvalidLabels> {
        if labels.len() > limits::ENDPOINT_LABELS_MAX {
            return Err(InvalidLabels::TooMany);
        }
        match labels.iter().find(|(key, value)| !is_label(key, value)) {
            Some((key, value)) => Err(InvalidLabels::Syntax(format!("{key:.80}: {value:.80}"))),
            None => Ok(Self::from_metadata(&labels)),
        }
    }
}

impl Serialize for Labels {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.split(',').filter_map(|pair| pair.split_once('=')))
    }
}

impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests;
