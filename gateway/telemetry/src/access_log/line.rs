//! Serializes an access log record as a JSON line. It runs for every request, so it avoids
//! allocation.

use std::fmt::Display;
use std::io::Write;

use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId, Timestamp};
use rialto_types::resource::service::Transport;

use super::{AccessRecord, HttpRecord};

/// Caches the formatted current second, which most consecutive records of a busy gateway share.
#[derive(Debug, Default)]
pub(super) struct TimestampCache {
    second: u64,
    text: String,
}

impl TimestampCache {
    const MS: u64 = 1_000;

    /// Formats `time` up to and including the decimal point.
    fn format_second(&mut self, time: Timestamp) -> &str {
        let second = time.unix_ms / Self::MS;
        if self.text.is_empty() || self.second != second {
            self.second = second;
            self.text = time.to_string();
            self.text.truncate("2026-11-24T16:00:00.".len());
        }
        &self.text
    }
}

pub(super) fn write(record: &AccessRecord<'_>, timestamps: &mut TimestampCache, out: &mut Vec<u8>) {
    let mut line = ObjectWriter::begin(out);
    line.key("time").push(b'"');
    line.out.extend_from_slice(timestamps.format_second(record.time).as_bytes());
    let ms = record.time.unix_ms % TimestampCache::MS;
    for place in [100, 10, 1] {
        line.out.push(b"0123456789"[(ms / place % 10) as usize]);
    }
    line.out.extend_from_slice(b"Z\"");
    line.text("side", Some(record.side.label()));
    line.hex("flow", record.flow);
    line.text("caller", record.caller.map(SpiffeId::as_str));
    line.text("callerCluster", Some(record.caller_cluster.as_str()));
    line.display("callerAddress", record.caller_address);
    line.service("service", Some(record.service));
    line.number("port", record.port.into());
    if record.transport == Transport::Udp {
        line.text("transport", Some("udp"));
    }
    line.text("route", record.route);
    line.service("backend", record.backend);
    line.text("cluster", record.cluster.map(ClusterName::as_str));
    line.text("gateway", record.gateway.map(InstanceId::as_str));
    line.display("endpoint", record.endpoint);
    match &record.http {
        Some(http) => write_http(http, line.key("http")),
        None => line.null("http"),
    }
    line.display("code", record.code);
    line.text("reason", record.reason);
    if let Some(denial) = record.would_deny {
        let mut object = ObjectWriter::begin(line.key("wouldDeny"));
        object.service("service", Some(&denial.service));
        object.display("policy", denial.policy.as_ref());
        object.text("reason", Some(denial.reason.label()));
        object.end();
    }
    if let Some(edge) = record.edge {
        let mut object = ObjectWriter::begin(line.key("edge"));
        object.number("port", edge.port.into());
        object.text("host", edge.host.as_deref());
        object.text("rule", edge.rule.as_deref());
        object.text("requestId", edge.request_id.as_deref());
        object.end();
    }
    line.number("attempts", record.attempts.into());
    line.number("durationUs", record.duration_us);
    line.number("bytesFromClient", record.bytes_from_client);
    line.number("bytesToClient", record.bytes_to_client);
    line.end();
    out.push(b'\n');
}

fn write_http(http: &HttpRecord<'_>, out: &mut Vec<u8>) {
    let mut object = ObjectWriter::begin(out);
    object.text("method", Some(http.method));
    object.text("path", Some(http.path));
    match http.status {
        Some(status) => object.number("status", status.into()),
        None => object.null("status"),
    }
    object.text("traceparent", http.traceparent);
    if let Some(status) = http.grpc_status {
        object.number("grpcStatus", status.into());
    }
    object.end();
}

/// Writes one JSON object.
struct ObjectWriter<'a> {
    out: &'a mut Vec<u8>,
    /// The byte to write before the next key.
    separator: u8,
}

impl<'a> ObjectWriter<'a> {
    fn begin(out: &'a mut Vec<u8>) -> Self {
        Self { out, separator: b'{' }
    }

    fn end(self) {
        self.out.push(b'}');
    }

    #[inline]
    fn key(&mut self, key: &str) -> &mut Vec<u8> {
        self.out.push(std::mem::replace(&mut self.separator, b','));
        self.out.push(b'"');
        self.out.extend_from_slice(key.as_bytes());
        self.out.extend_from_slice(b"\":");
        self.out
    }

    fn null(&mut self, key: &str) {
        self.key(key).extend_from_slice(b"null");
    }

    fn text(&mut self, key: &str, value: Option<&str>) {
        let Some(value) = value else { return self.null(key) };
        let out = self.key(key);
        // Without an early exit, the compiler checks many bytes at once.
        let is_plain = |byte| (byte >= b' ') & (byte != b'"') & (byte != b'\\');
        if value.bytes().fold(true, |all, byte| all & is_plain(byte)) {
            out.push(b'"');
            out.extend_from_slice(value.as_bytes());
            out.push(b'"');
        } else {
            serde_json::to_writer(out, value).expect("a Vec takes all");
        }
    }

    /// Service names need no JSON escaping.
    fn service(&mut self, key: &str, value: Option<&ServiceName>) {
        let Some(value) = value else { return self.null(key) };
        let out = self.key(key);
        out.push(b'"');
        out.extend_from_slice(value.namespace.as_str().as_bytes());
        out.push(b'/');
        out.extend_from_slice(value.name.as_str().as_bytes());
        out.push(b'"');
    }

    /// Only for values that need no JSON escaping.
    fn display(&mut self, key: &str, value: Option<impl Display>) {
        let Some(value) = value else { return self.null(key) };
        write!(self.key(key), "\"{value}\"").expect("a Vec takes all");
    }

    fn number(&mut self, key: &str, value: u64) {
        self.key(key).extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
    }

    fn hex(&mut self, key: &str, value: u128) {
        let out = self.key(key);
        out.push(b'"');
        for byte in value.to_be_bytes() {
            for half in [byte >> 4, byte & 15] {
                out.push(b"0123456789abcdef"[usize::from(half)]);
            }
        }
        out.push(b'"');
    }
}
