//! Session persistence (Gateway API, GEP-1619): a session stays with its backend, cluster and
//! endpoint for as long as they serve.
//!
//! The client keeps the session in a cookie or header, so no gateway remembers any. The token has a
//! random key, which places the first request as [`super::affinity`] places a caller's address, and
//! a [`Pin`] for each backend that has served the session. A pin only selects among the backends,
//! clusters and endpoints that the route allows; it cannot name any other.

use std::time::Duration;

use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::resource::route::{
    HeaderField, HeaderModifier, Scheme, SessionKind, SessionPersistence,
};
use rialto_types::snapshot::{RouteRule, SessionSecret, WeightedBackend};

use super::HttpRequest;
use super::affinity::EndpointId;

mod token;

pub(super) use token::Pin;
use token::SessionToken;

#[derive(Debug, Clone, Copy)]
pub struct StickySession<'a> {
    rule: &'a RouteRule,
    config: &'a SessionPersistence,
    token: SessionToken,
    /// The token that the client sent, if it is valid.
    received: Option<SessionToken>,
    now_s: u64,
    is_secure: bool,
}

/// The backend, cluster and endpoint that served a request.
#[derive(Debug, Clone, Copy)]
pub struct ServedBy<'a> {
    pub backend: &'a ServiceName,
    pub port: u16,
    pub cluster: &'a ClusterName,
    /// `None` if the destination gateway did not name it.
    pub endpoint: Option<EndpointId>,
}

impl<'a> StickySession<'a> {
    /// The session that the request names, or a new one with `draw` as its key. `None` if the rule
    /// has no session persistence.
    pub(super) fn resume_or_start(
        rule: &'a RouteRule,
        http: &HttpRequest<'_>,
        now: Timestamp,
        draw: u64,
    ) -> Option<Self> {
        let config = rule.session.as_ref()?;
        let now_s = now.unix_ms / 1_000;
        let received = request_tokens(config, rule.session_secret, http)
            .find(|token| !is_expired(token, config, now_s));
        let mut token = received.unwrap_or_else(|| SessionToken::new(draw, now_s));
        if config.idle_timeout.is_some() {
            token.last_used_s = now_s;
        }
        Some(Self { rule, config, token, received, now_s, is_secure: false })
    }

    /// `scheme` is what an edge's client has used. A cookie from HTTPS never returns in plain text.
    pub fn with_scheme(self, scheme: Option<Scheme>) -> Self {
        Self { is_secure: scheme == Some(Scheme::Https), ..self }
    }

    /// The draw for `choose`, by which it finds this session's token among the request's headers.
    pub fn draw(&self) -> u64 {
        self.token.key
    }

    /// Pins the session to the target that served a request sent to `dialled_port`.
    pub fn pinned_to(mut self, served: &ServedBy<'_>, dialled_port: u16) -> Self {
        let new = Pin::new(served, &self.rule.rolled_back);
        let is_of_rule = |pin: &Pin| backend_of(self.rule, dialled_port, pin).is_some();
        let old = self.token.pins().iter().position(is_of_rule);
        // The destination gateway's own responses, such as a 429, name no endpoint.
        let knows_more =
            |old: usize| served.endpoint.is_none() && self.token.pins()[old].has_same_target(&new);
        if self.rule.session_secret.is_some() && !old.is_some_and(knows_more) {
            self.token.set_pin(old, new);
        }
        self
    }

    /// Adds the token to the response, unless the client already has it.
    pub fn write_token(&self, response: &mut HeaderModifier) {
        if self.received == Some(self.token) {
            return;
        }
        let has_timeout = self.config.absolute_timeout.or(self.config.idle_timeout).is_some();
        let token = match self.rule.session_secret {
            None if !has_timeout => format!("{:016x}", self.token.key),
            secret => self.token.encode(secret),
        };
        let name = self.config.name();
        match self.config.kind {
            SessionKind::Cookie => {
                let age = Duration::from_secs(self.now_s.saturating_sub(self.token.created_s));
                let lifetime = self.config.absolute_timeout.filter(|_| self.config.is_permanent());
                let left_s = lifetime.map(|lifetime| lifetime.saturating_sub(age).as_secs());
                let max_age =
                    left_s.map(|left_s| format!("; Max-Age={left_s}")).unwrap_or_default();
                let secure = if self.is_secure { "; Secure" } else { "" };
                let value = format!("{name}={token}; Path=/{max_age}; HttpOnly{secure}");
                response.add.push(HeaderField { name: "set-cookie".into(), value });
            }
            SessionKind::Header => {
                response.set.insert(0, HeaderField { name: name.into(), value: token });
            }
        }
    }
}

/// The backend of the rule to which the request's session is pinned.
/// [`StickySession::resume_or_start`] has checked the timeouts: only a token that it accepted has
/// `draw` as its key.
pub(super) fn pinned_backend<'a>(
    rule: &'a RouteRule,
    http: &HttpRequest<'_>,
    dialled_port: u16,
    draw: u64,
) -> Option<(&'a WeightedBackend, Pin)> {
    let mut tokens = request_tokens(rule.session.as_ref()?, rule.session_secret, http);
    let token = tokens.find(|token| token.key == draw)?;
    token.pins().iter().find_map(|pin| Some((backend_of(rule, dialled_port, pin)?, *pin)))
}

/// A rule may name one service several times, each time with another cluster.
fn backend_of<'a>(
    rule: &'a RouteRule,
    dialled_port: u16,
    pin: &Pin,
) -> Option<&'a WeightedBackend> {
    let is_pinned = |it: &&WeightedBackend| {
        pin.is_backend(&it.service, it.port.unwrap_or(dialled_port), &rule.rolled_back)
    };
    let of_service = rule.backends.iter().filter(is_pinned);
    let allows_cluster =
        |it: &&WeightedBackend| it.cluster.as_ref().is_none_or(|it| pin.is_cluster(it));
    of_service.clone().find(allows_cluster).or_else(|| of_service.max_by_key(|it| it.weight))
}

fn is_expired(token: &SessionToken, config: &SessionPersistence, now_s: u64) -> bool {
    let has_passed = |since_s: u64, timeout: Option<Duration>| {
        timeout.is_some_and(|timeout| now_s.saturating_sub(since_s) >= timeout.as_secs())
    };
    has_passed(token.created_s, config.absolute_timeout)
        || has_passed(token.last_used_s, config.idle_timeout)
}

/// The well-formed, authentic tokens that the client sent under the session's name.
fn request_tokens<'a>(
    config: &'a SessionPersistence,
    secret: Option<SessionSecret>,
    http: &'a HttpRequest<'_>,
) -> impl Iterator<Item = SessionToken> + 'a {
    let name = match config.kind {
        SessionKind::Cookie => "cookie",
        SessionKind::Header => config.name(),
    };
    let headers = http.headers.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
    // Other cookies need not be UTF-8.
    let pairs = headers.flat_map(|(_, value)| value.split(|byte| *byte == b';'));
    pairs.filter_map(move |pair| {
        let pair = std::str::from_utf8(pair).ok()?.trim();
        let text = match config.kind {
            SessionKind::Cookie => pair.strip_prefix(config.name())?.strip_prefix('=')?,
            SessionKind::Header => pair,
        };
        SessionToken::decode(text, secret)
    })
}

#[cfg(test)]
mod tests;
