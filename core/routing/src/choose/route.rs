//! Route matching: finds the first matching rule and picks a backend by weight (Gateway API
//! semantics).

use std::borrow::{Borrow, Cow};
use std::fmt;
use std::time::Duration;

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::route::{HeaderMatch, HttpMatch, PathMatch, PathMatchKind, Patterns};
use rialto_types::resource::service::{AppProtocol, Transport};
use rialto_types::snapshot::{RouteRule, ServiceEntry, Snapshot, WeightedBackend};

use super::affinity::AffinityKey;
use super::trace::{DecisionTrace, Stage};
use super::{CallError, FlowKind, HttpRequest, RouteRequest, has_port, protocol_of, session};
use crate::normalize::{self, MethodOverride, percent_decode};

#[derive(Debug, Clone, Copy)]
pub(super) struct SelectedBackend<'a> {
    pub(super) backend: &'a ServiceEntry,
    pub(super) port: u16,
    /// The cluster to prefer while it can serve.
    pub(super) cluster: Option<&'a ClusterName>,
    pub(super) rule_name: Option<&'a str>,
    pub(super) timeout: Option<Duration>,
    /// The affinity key of the request's session, if the rule has session persistence.
    pub(super) session: Option<AffinityKey>,
    /// Whether the session's pin chose the backend, rather than the weights.
    pub(super) is_pinned: bool,
}

/// Whether a session stays with the backend that has served it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PinMode {
    Followed,
    Ignored,
}

pub(super) fn choose<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    parent: &'a ServiceEntry,
    request: &RouteRequest<'_>,
    (draw, caller_key): (u64, Option<AffinityKey>),
    pins: PinMode,
    trace: &mut T,
) -> Result<SelectedBackend<'a>, CallError> {
    let Some(rule) = find_rule(snapshot, parent, request, trace)? else {
        return Ok(SelectedBackend {
            backend: parent,
            port: request.port,
            cluster: None,
            rule_name: None,
            timeout: None,
            session: None,
            is_pinned: false,
        });
    };
    if let (FlowKind::Http(http), PinMode::Followed) = (&request.flow, pins)
        && let Some(routed) = follow_pin(snapshot, rule, http, request.port, draw)
    {
        let text = format_args!("backend {}, to which the session is pinned", routed.backend.name);
        trace.step(Stage::Route, text);
        return Ok(routed);
    }
    let session = rule.session.as_ref().map(|_| AffinityKey::from_number(draw));
    let draw = session.or(caller_key).map_or(draw, |key| key.draw(0));
    let Some(chosen) = choose_weighted(&rule.backends, |backend| backend.weight, draw) else {
        let text = format!(
            "{} has no backend with a weight; give one of its backendRefs a weight above 0",
            rule.source
        );
        return Err(CallError::new(Code::RouteWithoutBackend, text));
    };
    if T::ENABLED {
        let total: u64 = rule.backends.iter().map(|b| u64::from(b.weight)).sum();
        let WeightedBackend { service: name, weight, .. } = chosen;
        trace.step(Stage::Route, format_args!("backend {name}, weight {weight} of {total}"));
    }
    trace.backend(&chosen.service);
    resolve_backend(snapshot, rule, chosen, request, session)
}

/// Looks up the service and the port that one backend of a rule names.
pub(super) fn resolve_backend<'a>(
    snapshot: &'a Snapshot,
    rule: &'a RouteRule,
    chosen: &'a WeightedBackend,
    request: &RouteRequest<'_>,
    session: Option<AffinityKey>,
) -> Result<SelectedBackend<'a>, CallError> {
    let port = chosen.port.unwrap_or(request.port);
    let Some(backend) = snapshot.services.get(&chosen.service) else {
        let text = format!(
            "{} leads to `{}`, which no cluster exports; export it or change the route",
            rule.source, chosen.service
        );
        return Err(CallError::new(Code::RouteWithoutBackend, text));
    };
    if !has_port(backend, request.flow.transport(), port) {
        let text = format!(
            "{} leads to port {port} of `{}`, which has no such port; set `port` in backendRefs",
            rule.source, chosen.service
        );
        return Err(CallError::new(Code::RouteWithoutBackend, text));
    }
    Ok(SelectedBackend {
        backend,
        port,
        cluster: chosen.cluster.as_ref(),
        rule_name: Some(&rule.source),
        timeout: timeout(rule),
        session,
        is_pinned: false,
    })
}

/// The backend to which the request's session is pinned, if the rule still lists it. This applies
/// even at weight 0 (GEP-1619).
fn follow_pin<'a>(
    snapshot: &'a Snapshot,
    rule: &'a RouteRule,
    http: &HttpRequest<'_>,
    dialled_port: u16,
    draw: u64,
) -> Option<SelectedBackend<'a>> {
    let (chosen, pin) = session::pinned_backend(rule, http, dialled_port, draw)?;
    let port = chosen.port.unwrap_or(dialled_port);
    let backend = snapshot.services.get(&chosen.service)?;
    let pinned_cluster = || backend.clusters.keys().find(|cluster| pin.is_cluster(cluster));
    let key = AffinityKey::from_number(draw);
    has_port(backend, Transport::Tcp, port).then(|| SelectedBackend {
        backend,
        port,
        cluster: chosen.cluster.as_ref().or_else(pinned_cluster),
        rule_name: Some(&rule.source),
        timeout: timeout(rule),
        session: Some(pin.endpoint().map_or(key, |endpoint| key.pinned_to(endpoint))),
        is_pinned: true,
    })
}

/// A zero timeout disables the timeout (Gateway API, HTTPRouteTimeouts).
fn timeout(rule: &RouteRule) -> Option<Duration> {
    rule.timeout.filter(|timeout| !timeout.is_zero())
}

pub(super) fn has_sessions(snapshot: &Snapshot, service: &ServiceName) -> bool {
    let mut rules = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
    rules.any(|rule| rule.session.is_some())
}

/// Whether a route of the service pins sessions to their endpoints.
pub fn pins_sessions(snapshot: &Snapshot, service: &ServiceName) -> bool {
    let mut rules = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
    rules.any(|rule| rule.session_secret.is_some())
}

/// The first matching rule; `None` if no route is attached to the port.
pub(super) fn find_rule<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    parent: &ServiceEntry,
    request: &RouteRequest<'_>,
    trace: &mut T,
) -> Result<Option<&'a RouteRule>, CallError> {
    let is_of_port = |rule: &&RouteRule| rule.port.is_none_or(|port| port == request.port);
    let rules = || snapshot.routes.get(&parent.name).into_iter().flat_map(|entry| &entry.rules);
    let is_udp = matches!(request.flow, FlowKind::Udp);
    let is_http = !is_udp
        && match protocol_of(parent, request.port).unwrap_or_default() {
            // These ports may have a TCPRoute, so they count as HTTP only if an HTTPRoute is
            // attached. A connection that was not detected as HTTP never uses an HTTPRoute.
            AppProtocol::Detect if matches!(request.flow, FlowKind::Tcp { .. }) => false,
            AppProtocol::Auto
            | AppProtocol::Detect
            | AppProtocol::Http2
            | AppProtocol::Dubbo
            | AppProtocol::Thrift => rules().filter(is_of_port).any(|it| it.http),
            AppProtocol::Http => true,
            AppProtocol::Tcp | AppProtocol::Udp => false,
        };
    let attached = rules().filter(is_of_port).filter(|it| (it.http, it.udp) == (is_http, is_udp));
    let is_attached = attached.clone().next().is_some();
    if is_attached && let Some(rule) = first_match(attached, &request.flow, &parent.name, trace)? {
        return Ok(Some(rule));
    }
    // A client without SNI may speak another protocol, so it passes even if no TCPRoute is
    // attached.
    let has_no_sni = !is_http && matches!(request.flow, FlowKind::Tcp { server_name: None });
    if is_attached && !has_no_sni {
        let hint = match request.flow {
            FlowKind::Tcp { .. } => {
                "the connection; add a TCPRoute for connections that no TLSRoute matches"
            }
            FlowKind::Http(_) | FlowKind::Udp => "the request; add a final rule without `matches`",
        };
        let text = format!("no rule of the route of `{}` matches {hint}", parent.name);
        return Err(CallError::new(Code::RouteUnmatched, text));
    }
    let name = &parent.name;
    let port = request.port;
    let text = format_args!("no route for port {port} of {name}: the service is its own backend");
    trace.step(Stage::Route, text);
    Ok(None)
}

/// The first of `rules` that matches. `subject` is the service or host that they belong to.
pub(crate) fn first_match<'a, R: Borrow<RouteRule> + 'a, T: DecisionTrace>(
    rules: impl Iterator<Item = &'a R> + Clone,
    flow: &FlowKind<'_>,
    subject: &dyn fmt::Display,
    trace: &mut T,
) -> Result<Option<&'a R>, CallError> {
    let as_rule = <R as Borrow<RouteRule>>::borrow;
    for candidate in rules.clone() {
        let rule = as_rule(candidate);
        if let Some(what) = mismatch(rule, flow, PathComparison::AsSent) {
            trace.step(Stage::Route, format_args!("{} does not match: {what}", rule.source));
            continue;
        }
        if let FlowKind::Http(http) = flow {
            check_unambiguous(rules.map(as_rule), rule, http, subject)?;
        }
        trace.step(Stage::Route, format_args!("{} matches", rule.source));
        return Ok(Some(candidate));
    }
    Ok(None)
}

/// Whether the flow meets the rule's conditions, whatever the other rules are.
pub(crate) fn matches(rule: &RouteRule, flow: &FlowKind<'_>) -> bool {
    mismatch(rule, flow, PathComparison::AsSent).is_none()
}

/// Rejects a request that would match a different rule after a server has normalized it. Otherwise
/// `/public/../admin` would pass a route that serves only `/public`.
fn check_unambiguous<'a>(
    rules: impl Iterator<Item = &'a RouteRule> + Clone,
    matched: &RouteRule,
    http: &HttpRequest<'_>,
    subject: &dyn fmt::Display,
) -> Result<(), CallError> {
    let reject = |part: &str, advice: &str| {
        let text = format!(
            "the route of `{subject}` depends on the {part}, and servers read this request's \
             {part} in different ways; {advice}"
        );
        Err(CallError::new(Code::RequestMalformed, text))
    };
    // A rule with several matches is compiled into one entry for each, all with the same source.
    let takes_same_rule = |reading: HttpRequest<'_>, comparison| {
        let flow = FlowKind::Http(reading);
        let first = rules.clone().find(|rule| mismatch(rule, &flow, comparison).is_none());
        first.is_some_and(|rule| rule.source == matched.source)
    };
    if !normalize::is_canonical_path(http.path) && rules.clone().any(depends_on_path) {
        let is_same =
            |path: &String| takes_same_rule(HttpRequest { path, ..*http }, PathComparison::Decoded);
        if normalize::has_dot_segment(http.path)
            || !normalize::path_variants(http.path).iter().all(is_same)
        {
            let advice = "send it without `.`, `..`, `//`, `;` and needless percent-encoding";
            return reject("path", advice);
        }
    }
    if rules.clone().any(|rule| rule.condition.as_ref().is_some_and(|it| it.method.is_some())) {
        let is_same = |method: &str| {
            let method = &normalize::upper_case(method);
            method == http.method
                || takes_same_rule(HttpRequest { method, ..*http }, PathComparison::AsSent)
        };
        let is_override_same = match http.overriding_method() {
            MethodOverride::None => true,
            MethodOverride::Method(method) => is_same(method),
            MethodOverride::Ambiguous => false,
        };
        if !is_override_same || !is_same(http.method) {
            return reject("method", "send it in upper case, and without a method override");
        }
    }
    Ok(())
}

/// A rewritten prefix counts: `/../admin` would leave the prefix that the rule puts in front.
fn depends_on_path(rule: &RouteRule) -> bool {
    let path = rule.condition.as_ref().and_then(|condition| condition.path.as_ref());
    let mut rewrites = rule.filters.iter().filter_map(|filter| filter.url_rewrite.as_ref());
    path.is_some_and(|path| path.kind != PathMatchKind::PathPrefix || path.value != "/")
        || rewrites.any(|rewrite| rewrite.path.is_some())
}

/// How exact paths and prefixes are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PathComparison {
    AsSent,
    /// Percent-decoded on both sides, so that `/caf%C3%A9` equals `/caf%c3%a9`.
    Decoded,
}

/// The part of the request that does not match the rule; `None` if it matches.
fn mismatch(
    rule: &RouteRule,
    flow: &FlowKind<'_>,
    comparison: PathComparison,
) -> Option<&'static str> {
    if !rule.server_names.is_empty() {
        let FlowKind::Tcp { server_name: Some(sni) } = flow else {
            return Some("the client sent no TLS server name");
        };
        let is_match = |name: &String| server_name_matches(name, sni);
        return (!rule.server_names.iter().any(is_match)).then_some("the server name");
    }
    let condition = rule.condition.as_ref()?;
    let FlowKind::Http(http) = flow else { return Some("it is not an HTTP request") };
    if condition.method.as_ref().is_some_and(|method| method != http.method) {
        return Some("the method");
    }
    let patterns = &rule.patterns;
    if !path_matches(condition, patterns, http.path, comparison) {
        return Some("the path");
    }
    let is_same_name = |a: &str, b: &str| a.eq_ignore_ascii_case(b);
    let mut headers = first_per_name(&condition.headers, is_same_name);
    if !headers.all(|(at, header)| {
        if header.name.eq_ignore_ascii_case("host") {
            let is_pattern_match = |host: &[u8]| patterns.matches_header(at, host);
            let host = joined_header("host", http.headers);
            return host.is_some_and(|host| host_matches(header, &host, is_pattern_match));
        }
        if header.is_pattern() {
            let value = joined_header(&header.name, http.headers);
            return value.is_some_and(|value| patterns.matches_header(at, &value));
        }
        header_matches(header, http.headers)
    }) {
        return Some("a header");
    }
    let query = http.query.unwrap_or("");
    let mut params = first_per_name(&condition.query_params, str::eq);
    if !params.all(|(at, param)| {
        let Some(value) = query_param(&param.name, query) else { return false };
        if param.is_pattern() {
            let value: Vec<u8> = percent_decode(value).collect();
            return patterns.matches_param(at, &value);
        }
        percent_decode(value).eq(param.value.bytes())
    }) {
        return Some("a query parameter");
    }
    None
}

/// A `*` stands for one label or several (Gateway API, Hostname).
fn server_name_matches(name: &str, sni: &str) -> bool {
    let sni = sni.strip_suffix('.').unwrap_or(sni).to_ascii_lowercase();
    match name.strip_prefix('*') {
        Some(suffix) => sni.len() > suffix.len() && sni.ends_with(suffix),
        None => sni == name,
    }
}

/// If several conditions have the same name, only the first counts (Gateway API, HTTPRouteMatch).
fn first_per_name(
    conditions: &[HeaderMatch],
    is_same: impl Fn(&str, &str) -> bool,
) -> impl Iterator<Item = (usize, &HeaderMatch)> {
    conditions.iter().enumerate().filter(move |(at, condition)| {
        !conditions[..*at].iter().any(|earlier| is_same(&earlier.name, &condition.name))
    })
}

fn path_matches(
    condition: &HttpMatch,
    patterns: &Patterns,
    path: &str,
    comparison: PathComparison,
) -> bool {
    let Some(PathMatch { kind, value }) = &condition.path else { return true };
    let (wanted, is_prefix) = match kind {
        PathMatchKind::RegularExpression => return patterns.matches_path(path.as_bytes()),
        PathMatchKind::Exact => (value.as_str(), false),
        // A trailing slash in a prefix is ignored: `/a/` matches `/a`.
        PathMatchKind::PathPrefix => (value.strip_suffix('/').unwrap_or(value), true),
    };
    match comparison {
        PathComparison::AsSent => segments_match(wanted.bytes(), path.bytes(), is_prefix),
        PathComparison::Decoded => {
            segments_match(percent_decode(wanted), percent_decode(path), is_prefix)
        }
    }
}

/// A prefix matches whole segments only.
fn segments_match<I: Iterator<Item = u8>>(mut wanted: I, mut path: I, is_prefix: bool) -> bool {
    wanted.all(|byte| path.next() == Some(byte))
        && path.next().is_none_or(|byte| is_prefix && byte == b'/')
}

/// Servers ignore the case of a host name and its trailing dot. The port counts only if the
/// condition states one.
fn host_matches(
    condition: &HeaderMatch,
    host: &[u8],
    is_pattern_match: impl Fn(&[u8]) -> bool,
) -> bool {
    let (name, port) = normalize::split_host(host);
    if condition.is_pattern() {
        let name = name.to_ascii_lowercase();
        let with_port = |port| is_pattern_match(&[&name[..], b":", port].concat());
        return is_pattern_match(host) || is_pattern_match(&name) || port.is_some_and(with_port);
    }
    let (wanted_name, wanted_port) = normalize::split_host(condition.value.as_bytes());
    name.eq_ignore_ascii_case(wanted_name) && (wanted_port.is_none() || wanted_port == port)
}

/// The values of a repeated header are joined by commas (RFC 9110, section 5.3).
fn header_matches(condition: &HeaderMatch, headers: &[(&str, &[u8])]) -> bool {
    let mut rest = Some(condition.value.as_bytes());
    let mut is_first = true;
    for (name, value) in headers {
        if !name.eq_ignore_ascii_case(&condition.name) {
            continue;
        }
        if !is_first {
            rest = rest.and_then(|rest| rest.strip_prefix(b","));
            rest = rest.map(<[u8]>::trim_ascii_start);
        }
        is_first = false;
        rest = rest.and_then(|rest| rest.strip_prefix(value.trim_ascii()));
    }
    !is_first && rest.is_some_and(<[u8]>::is_empty)
}

/// The comma-joined values of a header; `None` if it is absent.
fn joined_header<'a>(name: &str, headers: &[(&str, &'a [u8])]) -> Option<Cow<'a, [u8]>> {
    let of_name = headers.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
    let mut values = of_name.map(|(_, value)| value.trim_ascii());
    let mut joined = Cow::Borrowed(values.next()?);
    for value in values {
        let joined = joined.to_mut();
        joined.push(b',');
        joined.extend_from_slice(value);
    }
    Some(joined)
}

/// The first query parameter whose percent-decoded name is `wanted` (Gateway API leaves both
/// choices open).
fn query_param<'a>(wanted: &str, query: &'a str) -> Option<&'a str> {
    let mut pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.find(|(name, _)| percent_decode(name).eq(wanted.bytes())).map(|(_, value)| value)
}

/// Exactly in proportion: of `total` consecutive draws each backend gets as many as its weight.
pub(crate) fn choose_weighted<B>(
    backends: &[B],
    weight_of: impl Fn(&B) -> u32,
    draw: u64,
) -> Option<&B> {
    let total: u64 = backends.iter().map(|backend| u64::from(weight_of(backend))).sum();
    let mut rest = draw.checked_rem(total)?;
    for backend in backends {
        let weight = u64::from(weight_of(backend));
        if rest < weight {
            return Some(backend);
        }
        rest -= weight;
    }
    None
}
