//! Compiles all routes of a parent service into rules with one match each, in order of precedence.
//!
//! The order is Gateway API's (HTTPRouteRule, "matches"): an exact path, then the longest prefix, a
//! method, the most headers, the most query parameters; then the older route, the route's name, and
//! the order within the route. The first rule that matches therefore wins. Gateway API leaves the
//! precedence of path regular expressions open; here they follow every prefix except `/`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;

use rialto_routing::rules::{precedence, rule_per_match};
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::map::Map;
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::route::{
    BackendRef, Fraction, HttpFilter, HttpRouteSpec, HttpRule, ParentRef,
};
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{MirrorEntry, RouteEntry, RouteRule, SessionSecret, WeightedBackend};

use super::{CompiledService, age_sort_key, oldest_first};
use crate::state::State;
use crate::state::catalog::merge::Definition;

type Services = Map<ServiceName, Arc<CompiledService>>;

/// Compiles all routes that have the service as parent; `None` if there are none. HTTP rules come
/// first, then TLSRoutes, then TCPRoutes, which match the remaining connections.
pub(super) fn compile(
    state: &State,
    service: &ServiceName,
    services: &Services,
    problems: &mut Vec<Problem>,
) -> Option<RouteEntry> {
    let mut rules = Vec::new();
    let mut has_route = false;
    let mut of_http = oldest_first(state, service, Kind::HttpRoute);
    let of_grpc = oldest_first(state, service, Kind::GrpcRoute);
    if !of_grpc.is_empty() {
        of_http.extend(of_grpc);
        of_http.shared_sort_by_key(|resource| age_sort_key(resource));
    }
    for resource in of_http {
        let (Some(spec), Some(namespace)) =
            (resource.spec.as_http_route(), &resource.metadata.namespace)
        else {
            continue;
        };
        let key = resource.key();
        for (field, parent) in parent_refs_to(&spec.parent_refs, namespace, service) {
            has_route = true;
            let definition = definition(services, service);
            check_parent(&key, &field, parent, definition, problems);
            let route_ports = attached_ports(definition, parent, key.kind);
            check_backends(resource, service, &route_ports, services, problems);
            for port in rule_ports(&key, parent, definition, &route_ports) {
                rules.extend(http_rules(&key, namespace, port, &spec));
            }
        }
    }
    for rule in rules.iter_mut().filter(|rule| rule.session.is_some()) {
        rule.session_secret = session_secret(state);
        rule.rolled_back = state.rolled_back(service, &rule.backends);
    }
    // The sort is stable, so the older route wins a tie.
    rules.shared_sort_by_key(precedence);
    check_shadowed(service, &rules, problems);
    let mut tls_rules = Vec::new();
    for resource in oldest_first(state, service, Kind::TlsRoute) {
        has_route |= add_l4_rules(resource, service, services, &mut tls_rules, problems);
    }
    tls_rules
        .shared_sort_by_key(|rule| rule.server_names.first().map(|name| hostname_precedence(name)));
    rules.extend(tls_rules);
    for kind in [Kind::TcpRoute, Kind::UdpRoute] {
        for resource in oldest_first(state, service, kind) {
            has_route |= add_l4_rules(resource, service, services, &mut rules, problems);
        }
    }
    has_route.then(|| RouteEntry { service: service.clone(), rules })
}

/// `None` until the upgrade is finished, because older gateways would replace the session tokens
/// that this secret seals.
pub(super) fn session_secret(state: &State) -> Option<SessionSecret> {
    let federation = state.federation().filter(|_| state.agreed_format() >= Format::EIGHTH)?;
    Some(federation.session_secret())
}

/// Reports rules that reject all matching traffic because no backend has a weight.
pub(super) fn check_weights(resource: &Resource, problems: &mut Vec<Problem>) {
    let http = if let Spec::HttpRoute(spec) = &resource.spec { &spec.rules[..] } else { &[] };
    let is_redirect = |rule: usize| http.get(rule).is_some_and(HttpRule::redirects);
    for (rule, backends) in resource.spec.backends().into_iter().enumerate() {
        if is_redirect(rule) || backends.iter().any(|backend| backend.weight > 0) {
            continue;
        }
        let detail = "no backend has a weight above 0: traffic that matches the rule is refused";
        let problem = Problem::new(Code::RouteWithoutBackend, detail);
        let problem = problem.with_subject(resource.key());
        let field = format!("spec.rules[{rule}].backendRefs");
        problems.push(problem.with_field(field).with_hint("give a backend a weight"));
    }
}

/// A route's references to one parent, each with its field path.
fn parent_refs_to<'a>(
    refs: &'a [ParentRef],
    namespace: &Namespace,
    service: &ServiceName,
) -> Vec<(String, &'a ParentRef)> {
    let refs = refs.iter().enumerate().filter(|(_, parent)| parent.service(namespace) == *service);
    refs.map(|(at, parent)| (format!("spec.parentRefs[{at}]"), parent)).collect()
}

fn definition<'a>(services: &'a Services, service: &ServiceName) -> Option<&'a Definition> {
    services.get(service).map(|service| &service.definition)
}

/// The ports to compile rules for; `None` means all ports. A GRPCRoute skips HTTP/1.1 ports.
fn rule_ports(
    key: &Key,
    parent: &ParentRef,
    definition: Option<&Definition>,
    route_ports: &[NonZeroU16],
) -> Vec<Option<u16>> {
    let ports = definition.into_iter().flat_map(Definition::all_ports);
    let mut ports = ports.filter(|port| applies_to(Kind::HttpRoute, port));
    if key.kind == Kind::HttpRoute || ports.all(|port| route_ports.contains(&port.port)) {
        return vec![parent.port.map(Into::into)];
    }
    route_ports.iter().map(|port| Some(port.get())).collect()
}

fn http_rules(
    key: &Key,
    namespace: &Namespace,
    port: Option<u16>,
    spec: &HttpRouteSpec,
) -> Vec<RouteRule> {
    let mut rules = Vec::new();
    for (at, rule) in spec.rules.iter().enumerate() {
        let mirrors = rule.filters.iter().filter_map(|filter| compile_mirror(namespace, filter));
        let base = RouteRule {
            source: format!("{key} rule {at}"),
            port,
            backends: compile_backends(namespace, &rule.backend_refs),
            mirrors: mirrors.collect(),
            ..RouteRule::default()
        };
        rules.extend(rule_per_match(rule, base));
    }
    rules
}

/// Adds the rules of a TCP, TLS or UDP route. Returns whether the service is one of its parents.
fn add_l4_rules(
    resource: &Resource,
    service: &ServiceName,
    services: &Services,
    rules: &mut Vec<RouteRule>,
    problems: &mut Vec<Problem>,
) -> bool {
    let Some(namespace) = &resource.metadata.namespace else { return false };
    let key = resource.key();
    let spec = &resource.spec;
    let kind = key.kind;
    let parents = parent_refs_to(spec.parents(), namespace, service);
    let is_parent = !parents.is_empty();
    for (field, parent) in parents {
        let definition = definition(services, service);
        check_parent(&key, &field, parent, definition, problems);
        let route_ports = attached_ports(definition, parent, kind);
        check_backends(resource, service, &route_ports, services, problems);
        let port: Option<u16> = parent.port.map(Into::into);
        for server_names in server_name_matches(spec) {
            let is_alike = |rule: &RouteRule| {
                !rule.http
                    && rule.udp == (kind == Kind::UdpRoute)
                    && rule.server_names == server_names
            };
            let covers = |rule: &&RouteRule, port| {
                is_alike(rule) && (rule.port.is_none() || rule.port == port)
            };
            let covering_rule =
                |port: &NonZeroU16| rules.iter().find(|it| covers(it, Some((*port).into())));
            let mut covering = route_ports.iter().map(covering_rule);
            let older = match covering.next() {
                None => rules.iter().find(|rule| covers(rule, port)),
                Some(first) => {
                    first.filter(|_| covering.all(|covering_rule| covering_rule.is_some()))
                }
            };
            if let Some(older) = older {
                let detail = format!(
                    "{} is older and already routes these connections to {service}",
                    older.source
                );
                problems.push(shadowed_problem(&key, field.clone(), detail));
                continue;
            }
            rules.extend(spec.backends().into_iter().enumerate().map(|(at, backends)| RouteRule {
                source: format!("{key} rule {at}"),
                port,
                udp: kind == Kind::UdpRoute,
                server_names: server_names.clone(),
                backends: self::compile_backends(namespace, backends),
                ..RouteRule::default()
            }));
        }
    }
    is_parent
}

/// One single-name list for each hostname of a TLSRoute, so that rules can be sorted by precedence.
/// One empty list for other routes.
fn server_name_matches(spec: &Spec) -> Vec<Vec<String>> {
    let Spec::TlsRoute(spec) = spec else { return vec![Vec::new()] };
    spec.hostnames.iter().map(|name| vec![name.to_ascii_lowercase()]).collect()
}

/// Exact names sort before wildcards, and longer wildcards before shorter ones.
fn hostname_precedence(name: &str) -> (bool, Reverse<usize>) {
    (name.starts_with('*'), Reverse(name.len()))
}

fn compile_backends(namespace: &Namespace, refs: &[BackendRef]) -> Vec<WeightedBackend> {
    let backend = |backend: &BackendRef| WeightedBackend {
        service: backend.service(namespace),
        port: backend.port.map(Into::into),
        cluster: backend.cluster.clone(),
        weight: backend.weight,
    };
    refs.iter().map(backend).collect()
}

fn compile_mirror(namespace: &Namespace, filter: &HttpFilter) -> Option<MirrorEntry> {
    let mirror = filter.request_mirror.as_ref()?;
    let Fraction { numerator, denominator } = mirror.share();
    let service = mirror.backend_ref.service(namespace);
    let port = mirror.backend_ref.port.map(Into::into);
    Some(MirrorEntry { service, port, numerator, denominator })
}

/// Reports unreachable rules, whose match is identical to that of an older rule.
fn check_shadowed(service: &ServiceName, rules: &[RouteRule], problems: &mut Vec<Problem>) {
    let mut seen: BTreeMap<String, Vec<&RouteRule>> = BTreeMap::new();
    for rule in rules {
        let condition = serde_json::to_string(&rule.condition).expect("a match has text keys");
        let same = seen.entry(condition).or_default();
        if let Some(older) = same.iter().find(|o| o.port.is_none() || o.port == rule.port) {
            let detail = format!("{} matches the same requests to {service}", older.source);
            let problem = Problem::new(Code::Shadowed, detail).with_subject(&rule.source);
            problems.push(problem.with_hint("delete one of the two, or make their matches differ"));
            continue;
        }
        same.push(rule);
    }
}

fn check_parent(
    key: &Key,
    field: &str,
    parent: &ParentRef,
    definition: Option<&Definition>,
    problems: &mut Vec<Problem>,
) {
    let kind = key.kind;
    // `check_references` reports a parent that is not exported.
    let Some(definition) = definition else { return };
    let mut add = |code: Code, detail: String, hint: &str| {
        let problem = Problem::new(code, detail).with_subject(key);
        problems.push(problem.with_field(field).with_hint(hint));
    };
    let ports = definition.all_ports().into_iter();
    let selected: Vec<_> =
        ports.filter(|p| parent.port.is_none_or(|port| port == p.port)).collect();
    if let (Some(port), true) = (parent.port, selected.is_empty()) {
        let detail = format!("service {} has no port {port}", parent.name);
        add(Code::Dangling, detail, "name one of the service's ports, or none for all");
        return;
    }
    let is_taken = selected.iter().any(|port| applies_to(kind, port));
    if is_taken {
        return;
    }
    let (of, hint) = if kind == Kind::HttpRoute {
        ("HTTP", "use a TCPRoute, or set the port's `appProtocol` to `http`")
    } else if kind == Kind::GrpcRoute {
        ("gRPC", "use an HTTPRoute, or set the port's `appProtocol` to `grpc`")
    } else if kind == Kind::UdpRoute {
        ("UDP", "use an HTTPRoute or a TCPRoute")
    } else {
        ("TCP", "use an HTTPRoute, or set the port's `appProtocol` to `tcp`")
    };
    let detail = format!("service {} has no {of} port that this parent names", parent.name);
    add(Code::Dangling, detail, hint);
}

fn applies_to(kind: Kind, port: &ServicePort) -> bool {
    match port.app_protocol {
        AppProtocol::Tcp => matches!(kind, Kind::TcpRoute | Kind::TlsRoute),
        AppProtocol::Http => kind == Kind::HttpRoute,
        AppProtocol::Http2
        | AppProtocol::Auto
        | AppProtocol::Detect
        | AppProtocol::Dubbo
        | AppProtocol::Thrift => kind != Kind::UdpRoute,
        AppProtocol::Udp => kind == Kind::UdpRoute,
    }
}

/// The parent's ports to which a route of this kind applies.
fn attached_ports(
    definition: Option<&Definition>,
    parent: &ParentRef,
    kind: Kind,
) -> Vec<NonZeroU16> {
    let ports = definition.into_iter().flat_map(Definition::all_ports);
    let taken = ports.filter(|port| {
        applies_to(kind, port) && parent.port.is_none_or(|selected| selected == port.port)
    });
    taken.map(|port| port.port).collect()
}

/// Reports backends that are not exported or lack the target port, which makes calls fail. This is
/// not a validation error, because a route may be applied before its backends exist.
fn check_backends(
    route: &Resource,
    parent: &ServiceName,
    route_ports: &[NonZeroU16],
    services: &Services,
    problems: &mut Vec<Problem>,
) {
    let mut port_problems = Vec::new();
    for (rule, backends) in route.spec.backends().into_iter().enumerate() {
        let total: u64 = backends.iter().map(|backend| u64::from(backend.weight)).sum();
        for (at, backend) in backends.iter().enumerate() {
            let service = backend.service(&parent.namespace);
            let field = || format!("spec.rules[{rule}].backendRefs[{at}]");
            if let Some(definition) = definition(services, &service) {
                let wanted = backend.port.as_ref().map_or(route_ports, std::slice::from_ref);
                let has = |port: &NonZeroU16| definition.port_numbers().contains(&port.get());
                let Some(missing) = wanted.iter().find(|port| !has(port)) else { continue };
                let detail =
                    format!("service {service} has no port {missing}: its share is refused");
                let problem = Problem::new(Code::Dangling, detail).with_subject(route.key());
                let hint = "set `port` to one of the backend's ports";
                port_problems.push(problem.with_field(field() + ".port").with_hint(hint));
            } else if backend.weight > 0 && !route_ports.is_empty() {
                let share = match u64::from(backend.weight) {
                    weight if weight == total => "all".to_owned(),
                    weight => format!("{} %", (weight * 100).div_ceil(total)),
                };
                let detail = format!(
                    "no cluster exports {service}, so {share} of the calls to {parent} that match \
                     the rule are failing"
                );
                let problem = Problem::new(Code::NotExported, detail).with_subject(route.key());
                let hint = "correct the name, or export the service from a cluster";
                problems.push(problem.with_field(field()).with_hint(hint));
            }
        }
    }
    problems.extend(port_problems);
}

fn shadowed_problem(key: &Key, field: String, detail: String) -> Problem {
    let problem = Problem::new(Code::Shadowed, detail).with_subject(key).with_field(field);
    problem.with_hint("delete one of the two, or name different ports of the parent")
}
