//! The hostnames that the routes of one kind serve on a listener.

use std::collections::BTreeSet;
use std::ops::Bound;

/// A set of hostname patterns that finds an overlap without visiting them all.
#[derive(Debug, Clone, Default)]
pub(super) struct HostClaims {
    /// Spelled backwards, so that all patterns under a wildcard share a prefix.
    reversed: BTreeSet<String>,
}

impl HostClaims {
    pub(super) fn insert(&mut self, pattern: &str) {
        self.reversed.insert(pattern.chars().rev().collect());
    }

    /// Whether some name matches both `pattern` and a pattern of the set.
    pub(super) fn overlaps(&self, pattern: &str) -> bool {
        if self.reversed.is_empty() {
            return false;
        }
        let reversed: String = pattern.chars().rev().collect();
        let mut wider = reversed.match_indices('.').map(|(at, _)| format!("{}*", &reversed[..=at]));
        let has_narrower = reversed.strip_suffix('*').is_some_and(|stem| {
            let mut later =
                self.reversed.range::<str, _>((Bound::Included(stem), Bound::Unbounded));
            later.next().is_some_and(|claim| claim.starts_with(stem))
        });
        has_narrower
            || self.reversed.contains("*")
            || self.reversed.contains(&reversed)
            || wider.any(|wildcard| self.reversed.contains(&wildcard))
    }
}
