//! Span attributes. They follow OpenTelemetry's semantic conventions where those exist (HTTP, and
//! gRPC as of 1.38) and use `rialto.*` otherwise. The OTLP access log uses the same names.

use std::net::SocketAddr;

use rialto_gateway_http::grpc;
use rialto_types::id::{ClusterName, InstanceId, SpiffeId};
use rialto_types::resource::service::Transport;
use rialto_wire::otlp::{self, Attributes, Value};

use crate::access_log::{AccessRecord, HttpRecord};
use crate::side::Side;

/// The methods that OpenTelemetry knows. Any other is reported as `_OTHER`.
const METHODS: [&str; 10] =
    ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "CONNECT", "QUERY"];

pub fn peer_attributes(cluster: &ClusterName, gateway: &InstanceId) -> Attributes {
    vec![
        ("rialto.destination.cluster", cluster.as_str().into()),
        ("rialto.destination.gateway", gateway.as_str().into()),
    ]
}

pub fn endpoint_attributes(cluster: &ClusterName, endpoint: SocketAddr) -> Attributes {
    vec![
        ("rialto.destination.cluster", cluster.as_str().into()),
        ("network.peer.address", endpoint.ip().to_string().into()),
        ("network.peer.port", endpoint.port().into()),
    ]
}

/// A low-cardinality span name, without the HTTP path.
pub(super) fn span_name(record: &AccessRecord<'_>, rpc: Option<&str>) -> String {
    let method = || record.http.as_ref().and_then(|http| known_method(http.method));
    match rpc {
        Some(rpc) => otlp::truncate(rpc).to_owned(),
        None => format!("{} {}", method().unwrap_or("HTTP"), record.service),
    }
}

fn known_method(method: &str) -> Option<&str> {
    METHODS.contains(&method).then_some(method)
}

/// The error of a server span. Client errors do not count as failures of the service.
pub(super) fn span_error(record: &AccessRecord<'_>) -> Option<String> {
    if let Some(code) = record.code {
        let text = || format!("{code} {}", record.reason.unwrap_or_default());
        return (code.status() >= 500).then(text);
    }
    let http = record.http.as_ref()?;
    let status = http.status.filter(|status| *status >= 500).map(|status| status.to_string());
    let rpc = http.grpc_status.filter(|status| rialto_routing::outcome::is_grpc_failure(*status));
    status.or_else(|| rpc.map(|status| grpc::status_name(status).to_owned()))
}

pub(super) fn for_request(
    record: &AccessRecord<'_>,
    host: Option<&str>,
    rpc: Option<&str>,
) -> Attributes {
    let mut out = flow_attributes(record);
    if let Some(http) = &record.http {
        push_http_attributes(http, rpc, &mut out);
    }
    if let Some(host) = host {
        out.push(("server.address", host_name(host).into()));
    }
    if let Some(code) = record.code {
        out.push(("error.type", code.to_string().into()));
    } else if let Some(failure) = span_error(record) {
        out.push(("error.type", failure.into()));
    }
    out
}

/// Strips the port.
fn host_name(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

/// The attributes of an access log record, except for times and HTTP.
fn flow_attributes(record: &AccessRecord<'_>) -> Attributes {
    let transport = match record.transport {
        Transport::Tcp => "tcp",
        Transport::Udp => "udp",
    };
    let mut out: Attributes = vec![
        ("rialto.side", record.side.label().into()),
        ("rialto.flow", format!("{:032x}", record.flow).into()),
        ("rialto.service", record.service.to_string().into()),
        ("server.port", record.port.into()),
        ("network.transport", transport.into()),
        ("rialto.caller.cluster", record.caller_cluster.as_str().into()),
        ("rialto.attempts", record.attempts.into()),
    ];
    let mut add = |name, value: Option<Value>| out.extend(value.map(|value| (name, value)));
    add("rialto.caller", record.caller.map(SpiffeId::as_str).map(Value::from));
    add("client.address", record.caller_address.map(|it| it.to_string().into()));
    add("rialto.route", record.route.map(Value::from));
    add("rialto.backend", record.backend.map(|it| it.to_string().into()));
    add("rialto.destination.cluster", record.cluster.map(|it| it.as_str().into()));
    add("rialto.destination.gateway", record.gateway.map(|it| it.as_str().into()));
    // The peer of an inbound call is a gateway, and its caller's address is in another network.
    let peer = record.caller_address.filter(|_| record.side == Side::Near);
    add("network.peer.address", peer.map(|it| it.to_string().into()));
    add("rialto.endpoint", record.endpoint.map(|it| it.to_string().into()));
    add("rialto.reason", record.reason.map(Value::from));
    out
}

fn push_http_attributes(http: &HttpRecord<'_>, rpc: Option<&str>, out: &mut Attributes) {
    if http.method.is_empty() {
        return;
    }
    match known_method(http.method) {
        Some(method) => out.push(("http.request.method", method.into())),
        None => {
            out.push(("http.request.method", "_OTHER".into()));
            out.push(("http.request.method_original", http.method.into()));
        }
    }
    out.push(("url.scheme", "http".into()));
    out.push(("url.path", http.path.into()));
    out.extend(http.status.map(|status| ("http.response.status_code", status.into())));
    if let Some(rpc) = rpc {
        out.push(("rpc.system.name", "grpc".into()));
        out.push(("rpc.method", rpc.into()));
    }
    let status = http.grpc_status.map(|status| grpc::status_name(status).into());
    out.extend(status.map(|status| ("rpc.response.status_code", status)));
}

/// The request attributes of an attempt's span.
pub(super) fn for_attempt(
    record: &AccessRecord<'_>,
    (host, rpc): (Option<&str>, Option<&str>),
    status: Option<u16>,
) -> Attributes {
    let mut out: Attributes = Vec::new();
    if let Some(http) = &record.http {
        // Use this attempt's status, not the final one.
        push_http_attributes(&HttpRecord { status, grpc_status: None, ..*http }, rpc, &mut out);
    }
    if let Some(host) = host {
        out.push(("server.address", host_name(host).into()));
        let path = record.http.as_ref().map_or("", |http| http.path);
        out.push(("url.full", format!("http://{host}{path}").into()));
    }
    out.push(("server.port", record.port.into()));
    out
}
