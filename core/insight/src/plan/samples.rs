//! Sample requests that stand in for what metrics do not record: port, method, path and headers.
//! They are taken from the conditions of the routes and policies, before and after.

use std::collections::BTreeSet;

use rialto_routing::authorize;
use rialto_routing::choose::{FlowKind, HttpRequest, RouteRequest, shares};
use rialto_routing::jwt::BearerToken;
use rialto_types::id::ServiceName;
use rialto_types::resource::route::{HeaderMatch, HttpMatch, PathMatchKind};
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::{Access, RouteRule, Snapshot};

use super::scenario::Scenario;
use crate::limits;

/// A path and a method that no rule is expected to name.
const OTHER_PATH: &str = "/rialto-plan";
const OTHER_METHOD: &str = "RIALTO-PLAN";

pub(super) struct Samples {
    pub(super) ports: Vec<SamplePort>,
    /// A plain request, then one for each condition of the routes.
    pub(super) for_routes: Vec<SampleRequest>,
    /// Each method of the access policies with each of their paths, and with others.
    for_access: Vec<SampleRequest>,
    /// Whether an access policy needs a token, before or after the change.
    uses_tokens: bool,
    /// Whether the route depends on more than the port.
    pub(super) has_conditions: bool,
    /// Whether ports or requests were left out at a limit.
    pub(super) is_truncated: bool,
}

pub(super) struct SamplePort {
    transport: Transport,
    number: u16,
    pub(super) is_http: bool,
    /// The requests between which the port's observed calls are divided evenly.
    pub(super) typical: Vec<SampleRequest>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SampleRequest {
    method: String,
    path: String,
    query: String,
    headers: Vec<(String, String)>,
}

impl Samples {
    pub(super) fn new(service: &ServiceName, before: &Scenario<'_>, after: &Scenario<'_>) -> Self {
        let snapshots = [&before.snapshot, &after.snapshot];
        let routes = snapshots.iter().filter_map(|snapshot| snapshot.routes.get(service));
        let rules: Vec<&RouteRule> = routes.flat_map(|entry| &entry.rules).collect();
        let conditions = rules.iter().filter_map(|rule| rule.condition.as_ref());
        let conditions: BTreeSet<SampleRequest> =
            conditions.filter(|it| !matches_all(it)).map(SampleRequest::matching).collect();
        let has_conditions =
            !conditions.is_empty() || rules.iter().any(|rule| !rule.server_names.is_empty());
        let mut for_routes = vec![SampleRequest::new("GET", OTHER_PATH)];
        for_routes.extend(conditions);
        let mut for_access = access_samples(service, [before, after]);
        let mut ports = ports(service, snapshots);
        let is_truncated = ports.len() > limits::PLAN_PORTS_MAX
            || for_routes.len().max(for_access.len()) > limits::PLAN_REQUESTS_MAX;
        ports.truncate(limits::PLAN_PORTS_MAX);
        for_routes.truncate(limits::PLAN_REQUESTS_MAX);
        for_access.truncate(limits::PLAN_REQUESTS_MAX);
        for port in &mut ports {
            port.typical = port.typical_requests(&before.snapshot, service, &for_routes);
        }
        let uses_tokens = [before, after].iter().any(|scenario| {
            scenario.reach(service).iter().any(|it| authorize::uses_tokens(&scenario.snapshot, it))
        });
        Self { ports, for_routes, for_access, uses_tokens, has_conditions, is_truncated }
    }

    /// The requests with which access to a port is tested; a single `None` if it is not HTTP.
    pub(super) fn access_requests(&self, port: &SamplePort) -> Vec<Option<HttpRequest<'_>>> {
        if !port.is_http {
            return vec![None];
        }
        let samples = self.for_access.iter();
        let plain = samples.map(|it| HttpRequest::new(&it.method, &it.path, None, &[]));
        // Metrics do not record tokens, so a caller may send a suitable one, or none.
        let with_token = plain.clone().filter(|_| self.uses_tokens);
        let with_token = with_token.map(|it| HttpRequest { token: BearerToken::ASSUMED, ..it });
        plain.chain(with_token).map(Some).collect()
    }
}

impl SamplePort {
    /// Calls `decide` with the sample as a gateway would see it on this port.
    pub(super) fn with_request<T>(
        &self,
        service: &ServiceName,
        sample: &SampleRequest,
        decide: impl FnOnce(&RouteRequest<'_>) -> T,
    ) -> T {
        let headers = sample.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let headers: Vec<(&str, &[u8])> = headers.collect();
        let query = Some(sample.query.as_str()).filter(|query| !query.is_empty());
        let flow = match self.transport {
            Transport::Udp => FlowKind::Udp,
            Transport::Tcp if !self.is_http => FlowKind::TCP,
            Transport::Tcp => {
                FlowKind::Http(HttpRequest::new(&sample.method, &sample.path, query, &headers))
            }
        };
        decide(&RouteRequest { service, port: self.number, flow, caller: None, excluded: &[] })
    }

    /// The plain request, unless today's route rejects it: then callers evidently send others.
    fn typical_requests(
        &self,
        snapshot: &Snapshot,
        service: &ServiceName,
        samples: &[SampleRequest],
    ) -> Vec<SampleRequest> {
        let is_matched = |sample: &&SampleRequest| {
            self.with_request(service, sample, |request| shares::is_matched(snapshot, request))
        };
        let plain = &samples[0];
        if is_matched(&plain) {
            return vec![plain.clone()];
        }
        let matched: Vec<SampleRequest> = samples.iter().filter(is_matched).cloned().collect();
        if matched.is_empty() { vec![plain.clone()] } else { matched }
    }
}

impl SampleRequest {
    fn new(method: &str, path: &str) -> Self {
        Self { method: method.into(), path: path.into(), query: String::new(), headers: Vec::new() }
    }

    /// A regular expression is taken literally, so its sample may not match it.
    fn matching(condition: &HttpMatch) -> Self {
        let parameter = |it: &HeaderMatch| format!("{}={}", it.name, it.value);
        let query: Vec<String> = condition.query_params.iter().map(parameter).collect();
        let headers = condition.headers.iter().map(|it| (it.name.clone(), it.value.clone()));
        let method = condition.method.as_deref().unwrap_or("GET");
        let path = condition.path.as_ref().map_or(OTHER_PATH, |path| path.value.as_str());
        Self { query: query.join("&"), headers: headers.collect(), ..Self::new(method, path) }
    }
}

fn matches_all(condition: &HttpMatch) -> bool {
    let HttpMatch { path, headers, query_params, method } = condition;
    path.as_ref().is_none_or(|it| it.kind == PathMatchKind::PathPrefix && it.value == "/")
        && headers.is_empty()
        && query_params.is_empty()
        && method.is_none()
}

/// The ports that callers can dial today, or else afterwards.
fn ports(service: &ServiceName, snapshots: [&Snapshot; 2]) -> Vec<SamplePort> {
    let Some(entry) = snapshots.iter().find_map(|snapshot| snapshot.services.get(service)) else {
        return Vec::new();
    };
    let tcp = entry.ports.iter().map(|it| (Transport::Tcp, it.port, it.app_protocol.is_http()));
    let udp = entry.udp_ports.iter().map(|it| (Transport::Udp, it.port, false));
    let ports = tcp.chain(udp).map(|(transport, number, is_http)| SamplePort {
        transport,
        number: number.get(),
        is_http,
        typical: Vec::new(),
    });
    ports.collect()
}

/// Returns at most one sample more than the limit.
fn access_samples(service: &ServiceName, scenarios: [&Scenario<'_>; 2]) -> Vec<SampleRequest> {
    let mut methods = BTreeSet::from([OTHER_METHOD]);
    let mut paths = BTreeSet::from([OTHER_PATH.to_owned()]);
    for scenario in scenarios {
        for name in scenario.reach(service) {
            let Some(Access::Policies(entry)) = scenario.snapshot.access.get(&name) else {
                continue;
            };
            let rules = entry.policies.iter().flat_map(|policy| &policy.rules);
            for operation in rules.flat_map(|rule| &rule.to) {
                methods.extend(operation.methods.iter().map(String::as_str));
                paths.extend(operation.paths.iter().map(|path| path.replace("/*", OTHER_PATH)));
            }
        }
    }
    let all = paths.iter().flat_map(|path| methods.iter().map(|it| SampleRequest::new(it, path)));
    all.take(limits::PLAN_REQUESTS_MAX + 1).collect()
}
