//! Routes a request or connection at an edge: listener, virtual host, rule, backend.
//!
//! Only the most specific listener for a hostname is considered (Gateway API, listener isolation).
//! Within it, the rules of routes that name the host exactly go first, then those of ever shorter
//! wildcards, then those of routes without hostnames.

mod index;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rialto_types::edge::{
    ClientRules, EdgeListener, EdgeTable, ListenerProtocol, RequestRate, RuleGuards,
};
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::resource::policy::JwtProvider;
use rialto_types::resource::route::{HeaderField, Scheme};
use rialto_types::resource::service::Transport;

use super::hostname::{self, HostMap};
use crate::choose::{
    self, CallError, DecisionTrace, FlowKind, HttpRequest, NoTrace, RouteFilters, Stage,
};
use crate::normalize;
use index::{PreparedBackend, PreparedRule, VirtualHost};

/// The `mix` step for backends, so that the federation's route may use the same draw.
const BACKEND_STEP: u64 = 8;

/// An [`EdgeTable`] indexed for lookups. Build it once for each table, and share it.
#[derive(Debug)]
pub struct EdgeRouter {
    table: Arc<EdgeTable>,
    /// Indexes into the table's listeners.
    ports: BTreeMap<(Transport, u16), HostMap<usize>>,
    /// One for each listener.
    hosts: Vec<HostMap<Arc<VirtualHost>>>,
    rules: Vec<Arc<PreparedRule>>,
}

/// What is known about a client's connection or UDP flow.
#[derive(Debug, Clone, Copy)]
pub struct EdgeConnection<'a> {
    pub transport: Transport,
    /// The listener's port.
    pub port: u16,
    /// The SNI, on a TLS or HTTPS port.
    pub server_name: Option<&'a str>,
    /// The client's address. Without it, `explain` lists the rules about addresses.
    pub client: Option<IpAddr>,
}

/// The service to call through the outbound path, by its name in [`super::snapshot_view`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Destination<'a> {
    pub service: &'a ServiceName,
    pub port: u16,
}

/// What the matching rule does with a request.
#[derive(Debug, Clone)]
pub struct RequestDecision<'a> {
    pub listener: &'a EdgeListener,
    /// Such as `HTTPRoute books/shop rule 0`.
    pub rule: &'a str,
    /// The filters, mirrors and retries of the rule and its backend. They apply to every action.
    pub filters: RouteFilters<'a>,
    /// The same without the backend's filters, whose headers must not reach a mirror.
    pub rule_filters: RouteFilters<'a>,
    /// The timeout from the request headers to the end of the response.
    pub timeout: Option<Duration>,
    pub action: EdgeAction<'a>,
    pub guards: &'a RuleGuards,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EdgeAction<'a> {
    Forward(Destination<'a>),
    Redirect {
        status: u16,
        location: String,
    },
    /// Respond to a CORS preflight request with exactly these headers.
    Preflight(Vec<HeaderField>),
    /// The rule has no backend, or this share belongs to an invalid one.
    Fail(CallError),
}

/// Why a table no longer sends an open call to its backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteLoss {
    /// The rules that match it lead to other backends, all of them valid.
    Replaced,
    /// Its listener or route is gone, or a reference is no longer valid or permitted.
    Withdrawn,
}

impl EdgeRouter {
    pub fn new(table: Arc<EdgeTable>) -> Self {
        let rules = table.rules.iter().map(|rule| Arc::new(PreparedRule::new(rule))).collect();
        Self::with_rules(table, rules, &[])
    }

    /// The router for the next table. It prepares only the rules that this one's table lacks.
    #[must_use]
    pub fn updated(&self, table: Arc<EdgeTable>) -> Self {
        let rules = table.rules.iter().zip(table.shared_rules(&self.table));
        let rules = rules.map(|(rule, shared)| match shared {
            Some(index) => Arc::clone(&self.rules[index]),
            None => Arc::new(PreparedRule::new(rule)),
        });
        let rules = rules.collect();
        Self::with_rules(table, rules, &self.hosts)
    }

    fn with_rules(
        table: Arc<EdgeTable>,
        rules: Vec<Arc<PreparedRule>>,
        before: &[HostMap<Arc<VirtualHost>>],
    ) -> Self {
        let mut ports: BTreeMap<(Transport, u16), HostMap<usize>> = BTreeMap::new();
        let mut hosts = Vec::new();
        for (at, listener) in table.listeners.iter().enumerate() {
            let port = (listener.protocol.transport(), listener.port);
            ports.entry(port).or_default().insert(&listener.hostname, at);
            let mut of_listener = HostMap::default();
            for (pattern, indexes) in &listener.hosts {
                let own = indexes.iter().filter_map(|index| rules.get(*index)).cloned().collect();
                let before = before.get(at).and_then(|it| it.get(pattern));
                of_listener.insert(pattern, VirtualHost::shared(own, before));
            }
            hosts.push(of_listener);
        }
        Self { table, ports, hosts, rules }
    }

    pub fn table(&self) -> &Arc<EdgeTable> {
        &self.table
    }

    /// The ports to listen on.
    pub fn ports(&self) -> impl Iterator<Item = (Transport, u16)> {
        self.ports.keys().copied()
    }

    /// The protocol of one of a port's listeners. If it [`ListenerProtocol::is_tls`], the others
    /// may have another TLS protocol: read the ClientHello and ask [`Self::listener`].
    pub fn port_protocol(&self, transport: Transport, port: u16) -> Option<ListenerProtocol> {
        let mut protocols = self.table.listeners.iter().filter(|it| it.port == port);
        protocols.find(|it| it.protocol.transport() == transport).map(|it| it.protocol)
    }

    /// The listener that a connection's server name selects, for its TLS mode and certificates.
    pub fn listener(&self, connection: EdgeConnection<'_>) -> Option<&EdgeListener> {
        let name = hostname::canonical(connection.server_name.unwrap_or_default());
        Some(&self.table.listeners[self.listener_index(connection, &name)?])
    }

    /// Whether a request is a load balancer's health check, whatever its host.
    pub fn is_health_check(&self, method: &str, path: &str) -> bool {
        self.table.settings.health_path.as_deref() == Some(path) && matches!(method, "GET" | "HEAD")
    }

    /// Routes a request on an HTTP or HTTPS listener. `host` is its `Host` or `:authority`, and
    /// `http` must have all its headers.
    pub fn route_request(
        &self,
        connection: EdgeConnection<'_>,
        host: &str,
        http: HttpRequest<'_>,
        draw: u64,
    ) -> Result<RequestDecision<'_>, CallError> {
        self.route_request_traced(connection, host, http, draw, &mut NoTrace)
    }

    pub(super) fn route_request_traced<T: DecisionTrace>(
        &self,
        connection: EdgeConnection<'_>,
        host: &str,
        http: HttpRequest<'_>,
        draw: u64,
        trace: &mut T,
    ) -> Result<RequestDecision<'_>, CallError> {
        let name = hostname::canonical(host);
        let at = self.listener_for_request(connection, &name)?;
        let listener = &self.table.listeners[at];
        self.enter(listener, connection, trace)?;
        if let Some((prepared, headers)) = self.preflight(at, &name, http) {
            let source = &prepared.rule.source;
            trace.step(Stage::Route, format_args!("{source} has a CORS filter for the request"));
            return Ok(decision(listener, prepared, None, EdgeAction::Preflight(headers)));
        }
        let prepared = self.find_rule(at, &name, http, trace)?.ok_or_else(|| {
            CallError::new(Code::RouteUnmatched, "no route matches the request's host and path")
        })?;
        check_client(&prepared.guards.clients, listener, connection, trace)?;
        // Such a path could leave the authorizer's prefix, or mean something else to the service.
        if prepared.guards.authorizer.is_some() && normalize::has_dot_segment(http.path) {
            return Err(CallError::new(
                Code::RequestMalformed,
                "the path has a `.` or `..` segment",
            ));
        }
        let (scheme, port) = self.dialled(listener, &http);
        let filters = RouteFilters::new(&prepared.rule);
        if let Some((status, location)) = filters.redirect_from(scheme, host, port, &http) {
            let action = EdgeAction::Redirect { status, location };
            return Ok(decision(listener, prepared, None, action));
        }
        let backend = choose_backend(prepared, draw, trace);
        let action = destination(backend).map_or_else(EdgeAction::Fail, EdgeAction::Forward);
        Ok(decision(listener, prepared, backend, action))
    }

    /// The scheme and port that the client used, for redirects. A proxy may have changed them.
    pub fn dialled(&self, listener: &EdgeListener, http: &HttpRequest<'_>) -> (Scheme, u16) {
        if listener.protocol.is_tls() {
            return (Scheme::Https, listener.port);
        }
        let is_secure = self.table.settings.trusted_hops > 0
            && http.headers.contains(&("x-forwarded-proto", b"https"));
        if is_secure { (Scheme::Https, 443) } else { (Scheme::Http, listener.port) }
    }

    /// Routes a connection on a TLS or TCP listener, or a UDP flow.
    pub fn route_connection(
        &self,
        connection: EdgeConnection<'_>,
        draw: u64,
    ) -> Result<Destination<'_>, CallError> {
        self.route_connection_traced(connection, draw, &mut NoTrace)
    }

    pub(super) fn route_connection_traced<T: DecisionTrace>(
        &self,
        connection: EdgeConnection<'_>,
        draw: u64,
        trace: &mut T,
    ) -> Result<Destination<'_>, CallError> {
        let unmatched = || CallError::new(Code::RouteUnmatched, "no route matches the connection");
        let name = hostname::canonical(connection.server_name.unwrap_or_default());
        let at = self.listener_for_connection(connection, &name).ok_or_else(unmatched)?;
        let listener = &self.table.listeners[at];
        self.enter(listener, connection, trace)?;
        let first = self.hosts[at].matching(&name).find_map(|host| host.rules().next());
        let prepared = first.ok_or_else(unmatched)?;
        trace.step(Stage::Route, format_args!("{} matches", prepared.rule.source));
        check_client(&prepared.guards.clients, listener, connection, trace)?;
        destination(choose_backend(prepared, draw, trace))
    }

    /// Checks an open request against a newer table. It may continue while any rule that matches it
    /// names its backend, whatever that rule's precedence and the backend's weight.
    /// `protocol` is that of the listener which accepted the request.
    pub fn recheck_request(
        &self,
        connection: EdgeConnection<'_>,
        protocol: ListenerProtocol,
        host: &str,
        http: HttpRequest<'_>,
        backend: Destination<'_>,
    ) -> Result<(), RouteLoss> {
        // By the host alone: a new listener for the server name is no reason to end the call.
        let name = hostname::canonical(host);
        let at = self.listener_index(connection, &name);
        let at = at.filter(|at| self.table.listeners[*at].protocol == protocol);
        let hosts = self.hosts[at.ok_or(RouteLoss::Withdrawn)?].matching(&name);
        let rules = hosts.flat_map(|it| it.candidates(http.path));
        find_backend(rules.filter(|it| choose::matches(&it.rule, &FlowKind::Http(http))), backend)
    }

    /// Whether an open request has passed this table's guards. An authorizer
    /// that `was_asked` is not asked again.
    pub fn has_passed_guards(
        &self,
        connection: EdgeConnection<'_>,
        host: &str,
        http: HttpRequest<'_>,
        was_asked: bool,
        has_token: impl Fn(&JwtProvider) -> bool,
    ) -> bool {
        let connection = EdgeConnection { server_name: Some(host), ..connection };
        match self.route_request(connection, host, http, 0) {
            Ok(decision) => {
                (was_asked || decision.guards.authorizer.is_none())
                    && self.providers(&decision).all(has_token)
            }
            Err(error) => error.code != Code::ClientDenied,
        }
    }

    /// Like [`Self::recheck_request`], for a connection or UDP flow.
    pub fn recheck_connection(
        &self,
        connection: EdgeConnection<'_>,
        backend: Destination<'_>,
    ) -> Result<(), RouteLoss> {
        let name = hostname::canonical(connection.server_name.unwrap_or_default());
        let at = self.listener_for_connection(connection, &name).ok_or(RouteLoss::Withdrawn)?;
        if self.route_connection(connection, 0).is_err_and(|it| it.code == Code::ClientDenied) {
            return Err(RouteLoss::Withdrawn);
        }
        find_backend(self.hosts[at].matching(&name).flat_map(|host| host.rules()), backend)
    }

    fn listener_for_connection(&self, connection: EdgeConnection<'_>, name: &str) -> Option<usize> {
        let at = self.listener_index(connection, name);
        at.filter(|at| !self.table.listeners[*at].protocol.is_http())
    }

    fn listener_index(&self, connection: EdgeConnection<'_>, name: &str) -> Option<usize> {
        self.ports.get(&(connection.transport, connection.port))?.matching(name).next().copied()
    }

    /// HTTP/2 clients reuse a connection for every name in its certificate. Status 421 makes them
    /// open another, so that a request never crosses from one listener to another.
    fn listener_for_request(
        &self,
        connection: EdgeConnection<'_>,
        host: &str,
    ) -> Result<usize, CallError> {
        let unmatched = || CallError::new(Code::RouteUnmatched, "no listener serves this host");
        let at = self.listener_index(connection, host).ok_or_else(unmatched)?;
        let protocol = self.table.listeners[at].protocol;
        if protocol.is_tls() {
            let server_name = hostname::canonical(connection.server_name.unwrap_or_default());
            if server_name != host && self.listener_index(connection, &server_name) != Some(at) {
                let text = "the connection was opened for another host; open one for this host";
                return Err(CallError::new(Code::Misdirected, text));
            }
        }
        if protocol.is_http() { Ok(at) } else { Err(unmatched()) }
    }

    /// The rule and headers for a CORS preflight request; `None` if it is routed like any other.
    fn preflight(
        &self,
        listener: usize,
        host: &str,
        http: HttpRequest<'_>,
    ) -> Option<(&PreparedRule, Vec<HeaderField>)> {
        let method = choose::requested_method(&http)?;
        let find = |method| {
            self.find_rule(listener, host, HttpRequest { method, ..http }, &mut NoTrace).ok()?
        };
        let prepared = find(method).or_else(|| find(http.method))?;
        Some((prepared, RouteFilters::new(&prepared.rule).preflight_headers(&http)?))
    }

    fn find_rule<T: DecisionTrace>(
        &self,
        listener: usize,
        host: &str,
        http: HttpRequest<'_>,
        trace: &mut T,
    ) -> Result<Option<&PreparedRule>, CallError> {
        let hosts = self.hosts[listener].matching(host);
        let flow = FlowKind::Http(http);
        // Other readings of such a path may match any rule, and `explain` lists every mismatch.
        if T::ENABLED || !normalize::is_canonical_path(http.path) {
            let rules = hosts.flat_map(|host| host.rules());
            return choose::first_match(rules, &flow, &host, trace);
        }
        let rules = hosts.flat_map(|host| host.candidates(http.path));
        choose::first_match(rules, &flow, &host, trace)
    }

    fn enter<T: DecisionTrace>(
        &self,
        listener: &EdgeListener,
        connection: EdgeConnection<'_>,
        trace: &mut T,
    ) -> Result<(), CallError> {
        let EdgeListener { name, port, hostname, .. } = listener;
        let gateway = &self.table.gateway;
        let text = format_args!("listener {name} of Gateway {gateway} serves {hostname}:{port}");
        trace.step(Stage::Listener, text);
        if listener.client_validation.as_ref().is_some_and(|it| !it.is_optional) {
            trace.step(Stage::Access, format_args!("the client needs a valid certificate"));
        }
        let settings = &self.table.settings;
        if listener.protocol.is_http() {
            trace_rate("each address", settings.rate_per_address(), trace);
        }
        if settings.http3 && listener.protocol == ListenerProtocol::Https {
            let text = std::fmt::from_fn(|f| match self.table.http3_ports().contains(port) {
                true => write!(f, "UDP port {port} serves HTTP/3"),
                false => write!(f, "no HTTP/3: port {port} has `proxy-protocol` or a UDP listener"),
            });
            trace.step(Stage::Listener, format_args!("{text}"));
        }
        settings
            .client_rules(name)
            .try_for_each(|(_, it)| check_client(it, listener, connection, trace))
    }

    /// The rules of the Gateway, the listener and the route, each with the name of what has them.
    pub fn client_rules<'a>(
        &'a self,
        decision: &RequestDecision<'a>,
    ) -> impl Iterator<Item = (&'a str, &'a ClientRules)> + Clone + use<'a> {
        let of_route = (decision.rule, &decision.guards.clients);
        self.table.settings.client_rules(&decision.listener.name).chain([of_route])
    }

    /// The request needs a token that is valid for each of these.
    pub fn providers<'a>(
        &'a self,
        decision: &RequestDecision<'a>,
    ) -> impl Iterator<Item = &'a JwtProvider> + use<'a> {
        self.client_rules(decision).filter_map(|(_, it)| it.jwt.as_deref())
    }

    /// The smallest of the limits of the Gateway, the listener and the route.
    pub fn body_bytes_max(&self, decision: &RequestDecision<'_>) -> Option<u64> {
        self.client_rules(decision).filter_map(|(_, it)| it.max_body_bytes).min().map(u64::from)
    }
}

fn trace_rate(who: &str, limit: RequestRate, trace: &mut impl DecisionTrace) {
    let Some(rate) = limit.per_second else { return };
    let burst = limit.burst.unwrap_or(rate);
    trace.step(
        Stage::Access,
        format_args!("{who} may send {rate} requests a second, {burst} at once"),
    );
}

fn check_client<T: DecisionTrace>(
    rules: &ClientRules,
    listener: &EdgeListener,
    connection: EdgeConnection<'_>,
    trace: &mut T,
) -> Result<(), CallError> {
    if rules.is_closed {
        let text = "a setting of the Gateway is invalid; `rialto check` names it";
        return Err(CallError::new(Code::ClientDenied, text));
    }
    if listener.protocol.is_http() {
        trace_rate("each address", rules.rate_per_address, trace);
        trace_rate("all clients together", rules.rate, trace);
    } else if rules.jwt.is_some() {
        let text = "the setting `jwt` demands a token, which only HTTP can carry";
        return Err(CallError::new(Code::ClientDenied, text));
    } else if !rules.wasm_filters.is_empty() {
        let text = "the setting `wasm-filters` admits only HTTP";
        return Err(CallError::new(Code::ClientDenied, text));
    }
    for filter in rules.wasm_filters.iter().filter(|_| T::ENABLED) {
        let text = format_args!("the result depends on the WebAssembly filter {}", filter.name);
        trace.step(Stage::Access, text);
    }
    for (place, ranges) in [("in", &rules.allowed), ("outside", &rules.denied)] {
        if T::ENABLED && !ranges.is_empty() {
            trace.step(Stage::Access, format_args!("the client must be {place} {ranges:?}"));
        }
    }
    if let Some(bytes) = rules.max_body_bytes {
        trace.step(Stage::Access, format_args!("a request's body may have {bytes} bytes"));
    }
    if connection.client.is_none_or(|address| rules.admits(address)) {
        return Ok(());
    }
    Err(CallError::new(Code::ClientDenied, "the client's address is not allowed"))
}

fn decision<'a>(
    listener: &'a EdgeListener,
    prepared: &'a PreparedRule,
    backend: Option<&'a PreparedBackend>,
    action: EdgeAction<'a>,
) -> RequestDecision<'a> {
    let rule = backend.and_then(|backend| backend.filtered.as_deref()).unwrap_or(&prepared.rule);
    let filters = RouteFilters::new(rule);
    let rule_filters = RouteFilters::new(&prepared.rule);
    let timeout = rule.timeout;
    RequestDecision {
        listener,
        rule: &rule.source,
        filters,
        rule_filters,
        timeout,
        action,
        guards: &prepared.guards,
    }
}

fn choose_backend<'a, T: DecisionTrace>(
    prepared: &'a PreparedRule,
    draw: u64,
    trace: &mut T,
) -> Option<&'a PreparedBackend> {
    let draw = choose::mix(draw, BACKEND_STEP);
    let chosen = choose::choose_weighted(&prepared.backends, |backend| backend.weight, draw)?;
    if T::ENABLED {
        let total: u64 = prepared.backends.iter().map(|it| u64::from(it.weight)).sum();
        let backend = match &chosen.target {
            Ok((service, port)) => format!("backend {service} port {port}"),
            Err(error) => error.to_string(),
        };
        trace.step(Stage::Route, format_args!("{backend}, weight {} of {total}", chosen.weight));
    }
    Some(chosen)
}

/// An invalid backend of any matching rule may be the wanted one, whose permission is gone.
fn find_backend<'a>(
    matching: impl Iterator<Item = &'a PreparedRule>,
    wanted: Destination<'_>,
) -> Result<(), RouteLoss> {
    let mut loss = None;
    for PreparedRule { backends, .. } in matching {
        if backends.iter().any(|it| destination(Some(it)).is_ok_and(|found| is_same(found, wanted)))
        {
            return Ok(());
        }
        let is_valid = !backends.is_empty() && backends.iter().all(|it| it.target.is_ok());
        loss =
            if is_valid { loss.or(Some(RouteLoss::Replaced)) } else { Some(RouteLoss::Withdrawn) };
    }
    Err(loss.unwrap_or(RouteLoss::Withdrawn))
}

/// A Service and its import count as one backend, so that failover and failback end no open call.
fn is_same(a: Destination<'_>, b: Destination<'_>) -> bool {
    a.port == b.port
        && (a.service == b.service
            || a.service.to_local() == *b.service
            || *a.service == b.service.to_local())
}

/// The error names no object: it goes to a client outside the federation.
fn destination(backend: Option<&PreparedBackend>) -> Result<Destination<'_>, CallError> {
    let Some(Ok((service, port))) = backend.map(|backend| &backend.target) else {
        let text = "the route has no valid backend; its status has the reason";
        return Err(CallError::new(Code::RouteWithoutBackend, text));
    };
    Ok(Destination { service, port: *port })
}

/// The code with which an edge responds to a request whose call failed with `code`. A missing
/// backend gets status 500, because caches would keep a 404.
pub fn http_error_code(code: Code) -> Code {
    if code == Code::NotExported { Code::RouteWithoutBackend } else { code }
}
