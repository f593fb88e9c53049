//! Converts access log lines to OTLP log records with OpenTelemetry attribute names. This runs on
//! the writer thread, so workers do the same work for every kind of output.

use std::io::{self, Write};

use rialto_gateway_http::grpc;
use rialto_types::id::Timestamp;
use rialto_wire::otlp::{self, Attributes, OtlpLog, OtlpSender, Records, Severity, Value};
use serde_json::Value as Json;

/// An [`super::AccessLog`] output that exports to an OTLP collector.
#[derive(Debug)]
pub struct OtlpSink(pub OtlpSender);

impl Write for OtlpSink {
    /// Expects whole lines, which is how the access log writes.
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let lines_of = lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let logs: Vec<OtlpLog> = lines_of.filter_map(to_otlp_log).collect();
        self.0.send(Records::Logs(logs));
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Maps the JSON keys of a line to the attribute names that spans use.
const ATTRIBUTE_NAMES: [(&str, &str); 28] = [
    ("/side", "rialto.side"),
    ("/flow", "rialto.flow"),
    ("/caller", "rialto.caller"),
    ("/callerCluster", "rialto.caller.cluster"),
    ("/callerAddress", "client.address"),
    ("/service", "rialto.service"),
    ("/port", "server.port"),
    ("/route", "rialto.route"),
    ("/backend", "rialto.backend"),
    ("/cluster", "rialto.destination.cluster"),
    ("/gateway", "rialto.destination.gateway"),
    ("/http/method", "http.request.method"),
    ("/http/path", "url.path"),
    ("/http/status", "http.response.status_code"),
    ("/code", "error.type"),
    ("/reason", "rialto.reason"),
    ("/wouldDeny/service", "rialto.would_deny.service"),
    ("/wouldDeny/policy", "rialto.would_deny.policy"),
    ("/wouldDeny/reason", "rialto.would_deny.reason"),
    ("/edge/port", "rialto.edge.port"),
    ("/edge/host", "rialto.edge.host"),
    ("/edge/rule", "rialto.edge.rule"),
    ("/edge/requestId", "rialto.edge.request_id"),
    ("/attempts", "rialto.attempts"),
    ("/durationUs", "rialto.duration_us"),
    ("/bytesFromClient", "http.request.body.size"),
    ("/bytesToClient", "http.response.body.size"),
    ("/transport", "network.transport"),
];

pub(crate) fn to_otlp_log(line: &[u8]) -> Option<OtlpLog> {
    let line: Json = serde_json::from_slice(line).ok()?;
    let text = |key: &str| line.pointer(key).and_then(Json::as_str);
    let mut attributes: Attributes = Vec::with_capacity(ATTRIBUTE_NAMES.len());
    for (key, name) in ATTRIBUTE_NAMES {
        let value = match line.pointer(key) {
            Some(Json::String(text)) => text.as_str().into(),
            Some(Json::Number(number)) => Value::Number(number.as_i64().unwrap_or(i64::MAX)),
            Some(Json::Null | Json::Bool(_) | Json::Array(_) | Json::Object(_)) | None => continue,
        };
        attributes.push((name, value));
    }
    if let Some(status) = line.pointer("/http/grpcStatus").and_then(Json::as_u64) {
        let status = u16::try_from(status).unwrap_or(u16::MAX);
        attributes.push(("rpc.response.status_code", grpc::status_name(status).into()));
    }
    if text("/transport").is_none() {
        attributes.push(("network.transport", "tcp".into()));
    }
    attributes.extend(text("/endpoint").map(|endpoint| ("rialto.endpoint", endpoint.into())));
    let caller = attributes.iter().find(|(name, _)| *name == "client.address");
    let peer = caller.filter(|_| text("/side") == Some("near")).map(|(_, address)| address.clone());
    attributes.extend(peer.map(|address| ("network.peer.address", address)));
    let time: Timestamp = text("/time")?.parse().ok()?;
    let has_failed = text("/code").is_some();
    let service = text("/service").unwrap_or_default();
    let summary = match text("/http/method").filter(|method| !method.is_empty()) {
        Some(method) => format!("{method} {}", text("/http/path").unwrap_or_default()),
        None => format!("{service} {}", text("/transport").unwrap_or("tcp")),
    };
    let result = match line.pointer("/http/status").and_then(Json::as_u64) {
        Some(status) => format!(" {status}"),
        None => text("/code").map(|code| format!(" {code}")).unwrap_or_default(),
    };
    Some(OtlpLog {
        unix_ns: time.unix_ms * 1_000_000,
        severity: if has_failed { Severity::Warn } else { Severity::Info },
        event: "rialto.access",
        text: otlp::truncate(&summary).to_owned() + &result,
        attributes,
        context: text("/http/traceparent").and_then(parse_traceparent),
    })
}

/// Parses the trace id and span id from a `traceparent` value.
pub(crate) fn parse_traceparent(traceparent: &str) -> Option<(u128, u64)> {
    let mut parts = traceparent.split('-').skip(1);
    let trace = u128::from_str_radix(parts.next()?, 16).ok()?;
    Some((trace, u64::from_str_radix(parts.next()?, 16).ok()?))
}
