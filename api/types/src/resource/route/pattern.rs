//! Validates and compiles the regular expressions of route matches.
//!
//! As in Envoy, an expression must match the whole value and runs in linear time. Classes such as
//! `\d` and `\w` are ASCII-only, like paths and headers.

use std::sync::{Arc, Weak};

use regex::bytes::{Regex, RegexBuilder};

use super::{HeaderMatch, HttpMatch, HttpRule, PathMatch, PathMatchKind, ValueMatchKind};
use crate::limits;
use crate::map::Map;
use crate::resource::validate::{FieldError, invalid};

/// The compiled regular expressions of one match. They are derived from the match, so `PartialEq`
/// ignores them. The default matches nothing.
#[derive(Debug, Clone, Default)]
pub struct Patterns(Option<Arc<Compiled>>);

impl PartialEq for Patterns {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Patterns {}

/// `None` stands where the match has no regular expression.
#[derive(Debug, Clone)]
struct Compiled {
    path: Option<Arc<Regex>>,
    headers: Vec<Option<Arc<Regex>>>,
    query_params: Vec<Option<Arc<Regex>>>,
}

/// Compiles each expression once for all rules and revisions that use it. Ignored by `PartialEq`.
#[derive(Debug, Clone, Default)]
pub struct PatternCache {
    compiled: Map<String, Weak<Regex>>,
    /// The entries that were in use when the others were last dropped.
    used: usize,
}

impl PartialEq for PatternCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl PatternCache {
    pub fn compile(&mut self, condition: &HttpMatch) -> Patterns {
        if !condition.has_pattern() {
            return Patterns::default();
        }
        let mut values = |conditions: &[HeaderMatch]| {
            conditions.iter().map(|it| it.is_pattern().then(|| self.get(&it.value))?).collect()
        };
        let (headers, query_params) = (values(&condition.headers), values(&condition.query_params));
        let path = condition.path.as_ref().filter(|path| path.is_pattern());
        let path = path.and_then(|path| self.get(&path.value));
        Patterns(Some(Arc::new(Compiled { path, headers, query_params })))
    }

    fn get(&mut self, text: &str) -> Option<Arc<Regex>> {
        if let Some(shared) = self.compiled.get(text).and_then(Weak::upgrade) {
            return Some(shared);
        }
        if self.compiled.len() > 2 * self.used {
            self.compiled = self.compiled.filtered(|_, regex| regex.strong_count() > 0);
            self.used = self.compiled.len();
        }
        let regex = Arc::new(compile_anchored(text).ok()?);
        self.compiled.insert(text.into(), Arc::downgrade(&regex));
        Some(regex)
    }
}

impl Patterns {
    /// Compiles the regular expressions of `condition`, and shares them with no other.
    pub fn compile(condition: &HttpMatch) -> Self {
        PatternCache::default().compile(condition)
    }

    pub fn matches_path(&self, path: &[u8]) -> bool {
        self.0.as_ref().is_some_and(|compiled| is_match(compiled.path.as_ref(), path))
    }

    /// Whether `value` matches the header condition at index `number`.
    pub fn matches_header(&self, number: usize, value: &[u8]) -> bool {
        self.0.as_ref().is_some_and(|compiled| is_match(compiled.headers[number].as_ref(), value))
    }

    /// Whether `value` matches the query parameter condition at index `number`.
    pub fn matches_param(&self, number: usize, value: &[u8]) -> bool {
        let compiled = self.0.as_ref();
        compiled.is_some_and(|compiled| is_match(compiled.query_params[number].as_ref(), value))
    }
}

/// An expression that failed to compile despite validation matches nothing.
fn is_match(pattern: Option<&Arc<Regex>>, value: &[u8]) -> bool {
    pattern.is_some_and(|pattern| pattern.is_match(value))
}

fn compile_anchored(text: &str) -> Result<Regex, regex::Error> {
    build_regex(&format!(r"\A(?:{text})\z"))
}

fn build_regex(text: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(text)
        .unicode(false)
        .size_limit(limits::ROUTE_PATTERN_BYTES_MAX)
        .dfa_size_limit(limits::ROUTE_PATTERN_CACHE_BYTES_MAX)
        .build()
}

/// Validates an expression. It is also compiled unanchored: `a)(b` is valid only when wrapped.
pub(super) fn check(field: &str, text: &str) -> Result<(), FieldError> {
    let Err(error) = build_regex(text).and_then(|_| compile_anchored(text)) else { return Ok(()) };
    let reason = if matches!(error, regex::Error::CompiledTooBig(_)) {
        format!(
            "`{text}` is too large a regular expression: it takes more than {} KiB once compiled; \
             repeat fewer characters",
            limits::ROUTE_PATTERN_BYTES_MAX / 1024
        )
    } else {
        // The last line describes the error; the earlier ones point at its position.
        let message = error.to_string();
        let cause = message.lines().last().unwrap_or_default();
        let cause = cause.strip_prefix("error: ").unwrap_or(cause);
        format!("`{text}` is not a valid regular expression: {cause}")
    };
    invalid(field, reason)
}

/// Limits the number of expressions in a whole route.
pub(super) fn check_count(rules: &[HttpRule]) -> Result<(), FieldError> {
    let matches = rules.iter().flat_map(|rule| &rule.matches);
    let count: usize = matches.map(HttpMatch::pattern_count).sum();
    if count <= limits::ROUTE_PATTERNS_MAX {
        return Ok(());
    }
    let max = limits::ROUTE_PATTERNS_MAX;
    let reason = format!("have {count} regular expressions, at most {max} are allowed");
    invalid("spec.rules", reason)
}

impl PathMatch {
    pub fn is_pattern(&self) -> bool {
        self.kind == PathMatchKind::RegularExpression
    }
}

impl HeaderMatch {
    pub fn is_pattern(&self) -> bool {
        self.kind == ValueMatchKind::RegularExpression
    }
}

impl HttpMatch {
    /// Whether part of it is a regular expression.
    pub fn has_pattern(&self) -> bool {
        self.pattern_count() > 0
    }

    pub fn pattern_count(&self) -> usize {
        let of_path = self.path.iter().filter(|path| path.is_pattern()).count();
        let values = self.headers.iter().chain(&self.query_params);
        of_path + values.filter(|value| value.is_pattern()).count()
    }

    /// This match without its regular expressions. The result matches a superset of requests.
    pub(crate) fn without_patterns(&self) -> Self {
        let exact = |conditions: &[HeaderMatch]| {
            conditions.iter().filter(|it| !it.is_pattern()).cloned().collect()
        };
        Self {
            path: self.path.clone().filter(|path| !path.is_pattern()),
            headers: exact(&self.headers),
            query_params: exact(&self.query_params),
            method: self.method.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
