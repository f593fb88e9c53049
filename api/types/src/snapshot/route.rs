//! Compiled routes.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::duration;
use crate::format::Format;
use crate::id::{ClusterName, Revision, ServiceName};
use crate::resource::route::{
    self, HttpFilter, HttpMatch, HttpRetry, Patterns, SessionPersistence,
};

/// The routes of one parent service, in order of precedence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RouteEntry {
    pub service: ServiceName,
    pub rules: Vec<RouteRule>,
}

/// One rule with one match, so that precedence is a plain order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RouteRule {
    /// The route and rule number, for messages: `HTTPRoute books/reviews rule 0`.
    pub source: String,
    /// The parent's port that the rule is for; `None` means all.
    pub port: Option<u16>,
    /// Whether the rule comes from an HTTPRoute, and so matches HTTP ports only.
    pub http: bool,
    /// Whether the rule comes from a UDPRoute.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub udp: bool,
    /// A TLSRoute's server names, in lower case; a leading `*.` matches all subdomains. Empty for
    /// other routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub server_names: Vec<String>,
    /// The request match; `None` matches everything.
    pub condition: Option<HttpMatch>,
    /// The regular expressions of the condition, compiled by [`super::Snapshot::insert`].
    #[serde(skip)]
    pub patterns: Patterns,
    pub backends: Vec<WeightedBackend>,
    /// All filters except mirrors, which are in `mirrors`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<HttpFilter>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mirrors: Vec<MirrorEntry>,
    #[serde(with = "duration::option", default)]
    pub timeout: Option<Duration>,
    /// The per-try timeout.
    #[serde(with = "duration::option", default, skip_serializing_if = "Option::is_none")]
    pub attempt_timeout: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry: Option<HttpRetry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionPersistence>,
    /// Without it, sessions are placed by a hash of their key and move when endpoints are added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_secret: Option<SessionSecret>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rolled_back: Vec<RolledBack>,
}

/// A backend that a rollback took traffic from. It does not keep the sessions that it had then.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolledBack {
    pub service: ServiceName,
    pub cluster: Option<ClusterName>,
    /// The revision of its last rollback. A session's pin is valid for one value only.
    pub revision: Revision,
}

/// The key with which all gateways of a federation encrypt and authenticate session tokens.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionSecret(pub [u8; 16]);

impl std::fmt::Debug for SessionSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SessionSecret")
    }
}

impl RouteRule {
    pub(super) fn format(&self) -> Format {
        // No `..`: a new field must be given its format.
        let Self {
            source: _,
            port: _,
            http: _,
            udp,
            server_names,
            condition: _,
            patterns: _,
            backends,
            filters,
            mirrors,
            timeout: _,
            attempt_timeout,
            retry,
            session,
            session_secret,
            rolled_back,
        } = self;
        if !rolled_back.is_empty() {
            return Format::NINTH;
        }
        if session_secret.is_some() {
            return Format::EIGHTH;
        }
        let is_new = *udp
            || !server_names.is_empty()
            || self.has_pattern()
            || attempt_timeout.is_some()
            || retry.is_some()
            || session.is_some()
            || !mirrors.is_empty();
        if is_new {
            return Format::FIFTH;
        }
        let of_filters = filters.iter().map(HttpFilter::format).max().unwrap_or_default();
        let is_divided = backends.iter().any(|backend| backend.cluster.is_some());
        of_filters.max(if is_divided { Format::FOURTH } else { Format::FIRST })
    }

    fn has_pattern(&self) -> bool {
        self.condition.as_ref().is_some_and(HttpMatch::has_pattern)
    }

    /// Converts the rule for an older reader; `None` if the reader lacks this kind of route.
    pub(super) fn for_reader(mut self, reader: Format) -> Option<Self> {
        if reader < Format::NINTH {
            self.rolled_back.clear();
        }
        if reader < Format::EIGHTH {
            self.session_secret = None;
        }
        if reader < Format::FIFTH {
            if self.has_pattern() {
                self = self.into_rejecting();
            }
            // Without per-try timeouts, apply that timeout to the whole request.
            self.timeout = self.timeout.into_iter().chain(self.attempt_timeout.take()).min();
            self.retry = None;
            self.session = None;
            self.mirrors.clear();
            self.filters = route::for_format_4(self.filters);
        }
        if reader < Format::FOURTH {
            self.filters.clear();
            self.backends.iter_mut().for_each(|backend| backend.cluster = None);
        }
        (self.format() <= reader).then_some(self)
    }

    /// Turns the rule into one that rejects every request it might match, for a reader without
    /// regular expressions. Falling through to a later rule could send requests where this rule
    /// keeps them from.
    fn into_rejecting(self) -> Self {
        Self {
            source: format!("{} (a newer gateway is needed for it)", self.source),
            condition: self.condition.map(|condition| condition.without_patterns()),
            backends: Vec::new(),
            filters: Vec::new(),
            ..self
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WeightedBackend {
    pub service: ServiceName,
    /// `None` means the port that the client dialled.
    pub port: Option<u16>,
    /// The cluster that serves this share while it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    pub weight: u32,
}

/// A service that gets a copy of `numerator` out of every `denominator` requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MirrorEntry {
    pub service: ServiceName,
    /// `None` means the port that the client dialled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    pub numerator: u32,
    pub denominator: u32,
}
