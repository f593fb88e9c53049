//! Request matches, and how to keep "the first match wins" where the most specific one wins.
//!
//! If a later match outranks an earlier one that overlaps it, the earlier rule also gets their
//! intersection. That ranks no lower than the later match, and a tie goes to the earlier rule.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use regex::bytes::RegexBuilder;
use serde_json::{Value, json};

use crate::limits;
use crate::output::{Draft, non_empty};

/// A condition on a path, header or query parameter.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Pattern {
    #[default]
    Any,
    Exact(String),
    /// A prefix of characters.
    Prefix(String),
    /// A prefix of whole path segments, without a final slash.
    Segments(String),
    Regex(String),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RequestMatch {
    pub(crate) path: Pattern,
    pub(crate) method: Option<String>,
    pub(crate) headers: BTreeMap<String, Pattern>,
    pub(crate) query: BTreeMap<String, Pattern>,
}

/// Why two conditions have no intersection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoIntersection {
    Disjoint,
    /// They may overlap, but one match cannot say where.
    Inexpressible,
}

impl Pattern {
    fn intersect(&self, other: &Self) -> Result<Self, NoIntersection> {
        if self.contains(other) {
            return Ok(other.clone());
        }
        if other.contains(self) {
            return Ok(self.clone());
        }
        let (one, two) = (self.literal_prefix(), other.literal_prefix());
        let is_decided = matches!(
            (self, other),
            (Self::Exact(_), _) | (_, Self::Exact(_)) | (Self::Segments(_), Self::Segments(_))
        );
        if is_decided || !(one.starts_with(two) || two.starts_with(one)) {
            return Err(NoIntersection::Disjoint);
        }
        Err(NoIntersection::Inexpressible)
    }

    fn contains(&self, other: &Self) -> bool {
        let start = other.literal_prefix();
        match (self, other) {
            (Self::Any, _) => true,
            (Self::Prefix(prefix), _) => start.starts_with(prefix),
            (Self::Segments(prefix), _) => start.strip_prefix(prefix).is_some_and(|rest| {
                let is_whole = matches!(other, Self::Exact(_) | Self::Segments(_));
                rest.starts_with('/') || (rest.is_empty() && is_whole)
            }),
            (Self::Regex(pattern), Self::Exact(text)) => {
                let mut builder = RegexBuilder::new(&format!("^(?:{pattern})$"));
                let regex = builder.unicode(false).size_limit(limits::ROUTE_PATTERN_BYTES_MAX);
                regex.build().is_ok_and(|regex| regex.is_match(text.as_bytes()))
            }
            (Self::Exact(_) | Self::Regex(_), _) => self == other,
        }
    }

    /// What every matching text begins with.
    pub(crate) fn literal_prefix(&self) -> &str {
        match self {
            Self::Any => "",
            Self::Exact(text) | Self::Prefix(text) | Self::Segments(text) => text,
            Self::Regex(pattern) if pattern.contains('|') => "",
            Self::Regex(pattern) => {
                let pattern = pattern.trim_start_matches('^');
                let is_plain = |it: &u8| it.is_ascii_alphanumeric() || b"/-_".contains(it);
                let length = pattern.bytes().take_while(is_plain).count();
                let is_optional = pattern[length..].starts_with(['?', '*', '{']);
                &pattern[..length.saturating_sub(usize::from(is_optional))]
            }
        }
    }

    fn to_json(&self) -> Value {
        let (kind, value) = match self {
            Self::Any => ("RegularExpression", ".*".to_owned()),
            Self::Exact(text) => ("Exact", text.clone()),
            Self::Prefix(text) => ("RegularExpression", format!("{}.*", regex::escape(text))),
            Self::Segments(text) => ("PathPrefix", text.clone()),
            Self::Regex(pattern) => ("RegularExpression", pattern.clone()),
        };
        json!({ "type": kind, "value": value })
    }
}

type Rank = (u8, Reverse<usize>, bool, Reverse<usize>, Reverse<usize>);

impl RequestMatch {
    pub(crate) fn of_path(path: Pattern) -> Self {
        Self { path, ..Self::default() }
    }

    pub(crate) fn intersect(&self, other: &Self) -> Result<Self, NoIntersection> {
        if self.method.as_ref().zip(other.method.as_ref()).is_some_and(|(one, two)| one != two) {
            return Err(NoIntersection::Disjoint);
        }
        let mut both = self.clone();
        both.method = both.method.or_else(|| other.method.clone());
        let mut failures = Vec::new();
        let mut narrow = |own: &mut Pattern, other: &Pattern| match own.intersect(other) {
            Ok(pattern) => *own = pattern,
            Err(failure) => failures.push(failure),
        };
        narrow(&mut both.path, &other.path);
        for (own, other) in [(&mut both.headers, &other.headers), (&mut both.query, &other.query)] {
            for (name, pattern) in other {
                narrow(own.entry(name.clone()).or_default(), pattern);
            }
        }
        if failures.contains(&NoIntersection::Disjoint) {
            return Err(NoIntersection::Disjoint);
        }
        failures.first().map_or(Ok(both), |failure| Err(*failure))
    }

    pub(crate) fn is_valid(&self) -> bool {
        let spec = json!({ "rules": [{ "matches": [self.to_json()] }] });
        Draft::edge("HTTPRoute", "default", "match", spec).check().is_ok()
    }

    /// The precedence of routes; the smallest wins.
    fn rank(&self) -> Rank {
        let (place, length) = match &self.path {
            Pattern::Exact(path) => (0, path.len()),
            Pattern::Segments(path) => (1, path.len()),
            Pattern::Prefix(_) | Pattern::Regex(_) => (2, 0),
            Pattern::Any => (3, 0),
        };
        let (headers, query) = (Reverse(self.headers.len()), Reverse(self.query.len()));
        (place, Reverse(length), self.method.is_none(), headers, query)
    }

    pub(crate) fn to_json(&self) -> Value {
        let named = |patterns: &BTreeMap<String, Pattern>| {
            let entry = |(name, pattern): (&String, &Pattern)| {
                let mut entry = pattern.to_json();
                entry["name"] = name.as_str().into();
                entry
            };
            non_empty(patterns.iter().map(entry).collect())
        };
        json!({
            "path": (self.path != Pattern::Any).then(|| self.path.to_json()),
            "method": self.method,
            "headers": named(&self.headers),
            "queryParams": named(&self.query),
        })
    }
}

/// Whether `wide`, which may be `*` or begin with `*.`, matches every name that `host` does.
pub(crate) fn covers_host(wide: &str, host: &str) -> bool {
    wide == host || wide.strip_prefix('*').is_some_and(|end| host.ends_with(end))
}

/// A match of the rule with that number.
#[derive(Debug, Clone)]
pub(crate) struct RuleMatch {
    pub(crate) rule: usize,
    pub(crate) request: RequestMatch,
    /// The path of the input's match, which a rewrite replaces.
    pub(crate) written_path: Pattern,
}

/// Matches that select by precedence what the input's select by order.
#[derive(Debug, Default)]
pub(crate) struct Ordered {
    pub(crate) matches: Vec<RuleMatch>,
    /// Pairs of an earlier and a later rule where the later one may win.
    pub(crate) conflicts: Vec<(usize, usize)>,
}

/// `None` if that takes too many matches. Where the order cannot be kept and the earlier rule
/// `rejects` requests, the later match is left out.
pub(crate) fn keep_order(input: &[RuleMatch], rejects: impl Fn(usize) -> bool) -> Option<Ordered> {
    let mut ordered = Ordered::default();
    for earlier in input.iter().rev() {
        let mut own = vec![earlier.clone()];
        ordered.matches.retain(|later| {
            if later.rule == earlier.rule {
                return true;
            }
            let both = earlier.request.intersect(&later.request);
            if both.as_ref() == Ok(&later.request) {
                return false;
            }
            match both {
                _ if earlier.request.rank() <= later.request.rank() => true,
                Err(NoIntersection::Disjoint) => true,
                Ok(request) if request.rank() <= later.request.rank() => {
                    if own.iter().all(|it| it.request != request) {
                        own.push(RuleMatch { request, ..earlier.clone() });
                    }
                    true
                }
                Ok(_) | Err(NoIntersection::Inexpressible) => {
                    ordered.conflicts.push((earlier.rule, later.rule));
                    !rejects(earlier.rule)
                }
            }
        });
        ordered.matches.splice(0..0, own);
        if ordered.matches.len() > limits::MATCHES_MAX {
            return None;
        }
    }
    Some(ordered)
}
