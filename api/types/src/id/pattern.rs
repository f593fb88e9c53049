//! Matching namespaces against patterns.
//!
//! `*` sorts before every character of a name. Among patterns that do not overlap, the one that
//! matches a namespace is therefore its neighbour in a sorted map, and needs no scan.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::{Namespace, NamespacePattern, ResourceName};
use crate::format::Format;
use crate::ordered::CollectTree as _;

impl NamespacePattern {
    pub fn is_exact(&self) -> bool {
        !self.0.ends_with('*')
    }

    pub fn matches(&self, namespace: &str) -> bool {
        match self.0.strip_suffix('*') {
            Some(stem) => namespace.starts_with(stem),
            None => *self.0 == *namespace,
        }
    }

    /// Whether this matches every namespace that `other` matches. Two patterns overlap only if one
    /// contains the other.
    pub fn contains(&self, other: &Self) -> bool {
        self.matches(other.as_str())
    }

    /// The pattern without its `*`.
    pub fn stem(&self) -> &str {
        self.0.trim_end_matches('*')
    }

    /// Every pattern with a `*` that contains this one, the widest first.
    pub fn enclosing(&self) -> impl Iterator<Item = Self> {
        let stem = self.stem();
        (0..=stem.len()).filter_map(move |end| format!("{}*", &stem[..end]).parse().ok())
    }

    /// The oldest format that can represent this pattern.
    pub fn format(&self) -> Format {
        if self.is_exact() { Format::FIRST } else { Format::EIGHTH }
    }
}

impl From<&Namespace> for NamespacePattern {
    fn from(namespace: &Namespace) -> Self {
        Self(namespace.0.clone())
    }
}

/// The workspace that owns each namespace, by patterns that do not overlap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NamespaceOwners(BTreeMap<NamespacePattern, ResourceName>);

impl NamespaceOwners {
    pub fn get(&self, namespace: &str) -> Option<&ResourceName> {
        let mut lower = self.0.range::<str, _>((Bound::Unbounded, Bound::Included(namespace)));
        let mut higher = self.0.range::<str, _>((Bound::Excluded(namespace), Bound::Unbounded));
        let mut neighbours = lower.next_back().into_iter().chain(higher.next());
        neighbours.find(|(pattern, _)| pattern.matches(namespace)).map(|(_, owner)| owner)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn has_patterns(&self) -> bool {
        !self.0.keys().all(NamespacePattern::is_exact)
    }

    /// For an older reader, the namespaces that only a pattern matches have no owner.
    pub(crate) fn drop_patterns(&mut self) {
        self.0.retain(|pattern, _| pattern.is_exact());
    }
}

impl FromIterator<(NamespacePattern, ResourceName)> for NamespaceOwners {
    fn from_iter<I: IntoIterator<Item = (NamespacePattern, ResourceName)>>(owners: I) -> Self {
        Self(owners.into_iter().collect_tree())
    }
}

#[cfg(test)]
mod tests;
