//! Rules in the form that requests read, and their index by path.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

use rialto_types::edge::{BackendTarget, EdgeBackend, EdgeMirror, EdgeRule, RuleGuards};
use rialto_types::id::ServiceName;
use rialto_types::resource::route::{Fraction, HttpFilter, PathMatchKind, Patterns};
use rialto_types::snapshot::{MirrorEntry, RouteRule};

/// A rule with its regular expressions compiled and its targets named as in the edge's view.
#[derive(Debug)]
pub(super) struct PreparedRule {
    pub(super) rule: RouteRule,
    pub(super) backends: Vec<PreparedBackend>,
    pub(super) guards: RuleGuards,
}

#[derive(Debug)]
pub(super) struct PreparedBackend {
    /// The service and port, or why the reference is invalid.
    pub(super) target: Result<(ServiceName, u16), InvalidBackend>,
    pub(super) weight: u32,
    /// The rule with the backend's filters merged in, if it has any.
    pub(super) filtered: Option<Box<RouteRule>>,
}

#[derive(Debug, thiserror::Error)]
#[error("invalid backend ({0})")]
pub(super) struct InvalidBackend(String);

impl Borrow<RouteRule> for PreparedRule {
    fn borrow(&self) -> &RouteRule {
        &self.rule
    }
}

impl PreparedRule {
    pub(super) fn new(compiled: &EdgeRule) -> Self {
        let mirror = |mirror: &EdgeMirror| {
            let (service, port) = target_in_view(&mirror.target).ok()?;
            let Fraction { numerator, denominator } = mirror.share;
            Some(MirrorEntry { service, port: Some(port), numerator, denominator })
        };
        let rule = RouteRule {
            patterns: compiled.rule.condition.as_ref().map(Patterns::compile).unwrap_or_default(),
            mirrors: compiled.mirrors.iter().filter_map(mirror).collect(),
            ..compiled.rule.clone()
        };
        let backend = |backend: &EdgeBackend| PreparedBackend {
            target: target_in_view(&backend.target),
            weight: backend.weight,
            filtered: (!backend.filters.is_empty())
                .then(|| Box::new(with_filters(&rule, &backend.filters))),
        };
        let backends = compiled.backends.iter().map(backend).collect();
        Self { rule, backends, guards: compiled.guards.clone() }
    }
}

fn target_in_view(target: &BackendTarget) -> Result<(ServiceName, u16), InvalidBackend> {
    match target {
        BackendTarget::Import { service, port } => Ok((service.clone(), *port)),
        BackendTarget::Local { service, port } => Ok((service.to_local(), *port)),
        BackendTarget::Invalid { reason } => Err(InvalidBackend(reason.clone())),
    }
}

/// A rule has at most one header modifier for each direction, so later ones are merged into it.
fn with_filters(rule: &RouteRule, later: &[HttpFilter]) -> RouteRule {
    let mut rule = rule.clone();
    for filter in later {
        let Some(own) = rule.filters.iter_mut().find(|own| own.kind == filter.kind) else {
            rule.filters.push(filter.clone());
            continue;
        };
        for pair in [
            (&mut own.request_header_modifier, &filter.request_header_modifier),
            (&mut own.response_header_modifier, &filter.response_header_modifier),
        ] {
            if let (Some(first), Some(second)) = pair {
                first.append(second);
            }
        }
    }
    rule
}

/// The rules of one hostname on one listener, in order of precedence.
#[derive(Debug, Default)]
pub(super) struct VirtualHost {
    rules: Vec<Arc<PreparedRule>>,
    /// Indexes of the exact and prefix matches, by their path without a trailing slash.
    by_path: BTreeMap<String, Vec<usize>>,
    /// Regular expressions, and rules for `/` or for all paths.
    without_key: Vec<usize>,
    key_bytes_max: usize,
}

impl VirtualHost {
    /// Returns `before` if it has the same rules, because open calls keep earlier routers alive.
    pub(super) fn shared(rules: Vec<Arc<PreparedRule>>, before: Option<&Arc<Self>>) -> Arc<Self> {
        let has_same_rules =
            |it: &&Arc<Self>| it.rules.iter().map(Arc::as_ptr).eq(rules.iter().map(Arc::as_ptr));
        before.filter(has_same_rules).cloned().unwrap_or_else(|| Arc::new(Self::new(rules)))
    }

    fn new(rules: Vec<Arc<PreparedRule>>) -> Self {
        let mut host = Self::default();
        for (index, prepared) in rules.iter().enumerate() {
            let path = prepared.rule.condition.as_ref().and_then(|it| it.path.as_ref());
            let path = path.filter(|path| path.kind != PathMatchKind::RegularExpression);
            let key = path.map_or("", |path| path.value.trim_end_matches('/'));
            match key {
                "" => host.without_key.push(index),
                key => host.by_path.entry(key.into()).or_default().push(index),
            }
            host.key_bytes_max = host.key_bytes_max.max(key.len());
        }
        Self { rules, ..host }
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = &PreparedRule> + Clone {
        self.rules.iter().map(Arc::as_ref)
    }

    /// The rules that may match the path as it was sent. Those that do are in order of precedence,
    /// because an exact match has the longest key and longer prefixes go first.
    pub(super) fn candidates(&self, path: &str) -> impl Iterator<Item = &PreparedRule> + Clone {
        let start = &path.as_bytes()[..path.len().min(self.key_bytes_max + 1)];
        let parents = (1..start.len()).rev().filter(move |at| start[*at] == b'/');
        let whole = Some(path.len()).filter(|end| (1..=self.key_bytes_max).contains(end));
        let keys = whole.into_iter().chain(parents).map(move |end| &path[..end]);
        let keyed = keys.filter_map(move |key| self.by_path.get(key)).flatten();
        keyed.chain(&self.without_key).map(|index| &*self.rules[*index])
    }
}

#[cfg(test)]
mod tests;
