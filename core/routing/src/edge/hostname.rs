//! Hostname patterns: a name, `*.SUFFIX` for one or more labels before the suffix, or `*` for all.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::normalize;

/// The pattern of a listener or route that names no hostname.
pub(super) const ANY: &str = "*";

/// Whether some name matches both patterns.
pub(super) fn intersects(a: &str, b: &str) -> bool {
    covers(a, b) || covers(b, a)
}

/// Whether `wide` matches every name that `narrow` matches.
fn covers(wide: &str, narrow: &str) -> bool {
    wide.strip_prefix('*').map_or(wide == narrow, |suffix| narrow.ends_with(suffix))
}

/// The name in a `Host` header or SNI: in lower case, without port and trailing dot.
pub(super) fn canonical(authority: &str) -> Cow<'_, str> {
    let name = &authority[..normalize::split_host(authority.as_bytes()).0.len()];
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Cow::Owned(name.to_ascii_lowercase());
    }
    Cow::Borrowed(name)
}

/// Values by hostname pattern. If there are wildcards, a lookup costs one search for each label of
/// the name.
#[derive(Debug)]
pub(super) struct HostMap<T> {
    names: BTreeMap<String, T>,
    /// A key lacks the `*`, so that it is a suffix of the names that it matches.
    wildcards: BTreeMap<String, T>,
    /// Not an empty key: on some processors, `memcmp` is very slow with an empty string.
    any: Option<T>,
}

impl<T> Default for HostMap<T> {
    fn default() -> Self {
        Self { names: BTreeMap::new(), wildcards: BTreeMap::new(), any: None }
    }
}

impl<T> HostMap<T> {
    pub(super) fn insert(&mut self, pattern: &str, value: T) {
        match pattern.strip_prefix('*').unwrap_or(pattern) {
            "" => self.any.replace(value),
            suffix if suffix.starts_with('.') => self.wildcards.insert(suffix.into(), value),
            name => self.names.insert(name.into(), value),
        };
    }

    pub(super) fn get(&self, pattern: &str) -> Option<&T> {
        match pattern.strip_prefix('*').unwrap_or(pattern) {
            "" => self.any.as_ref(),
            suffix if suffix.starts_with('.') => self.wildcards.get(suffix),
            name => self.names.get(name),
        }
    }

    /// The values whose pattern matches a [`canonical`] name, the most specific first.
    pub(super) fn matching<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a T> + Clone {
        let labels = if self.wildcards.is_empty() { "" } else { name };
        let dots = labels.match_indices('.').filter(|(at, _)| *at > 0);
        let wildcards = dots.filter_map(move |(at, _)| self.wildcards.get(&name[at..]));
        self.names.get(name).into_iter().chain(wildcards).chain(&self.any)
    }
}
