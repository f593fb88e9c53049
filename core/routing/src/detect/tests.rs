use rialto_types::snapshot::SnapshotEntry;
use serde_json::{Value, json};

use super::*;
use crate::testing::world::{World, parse};

/// Sets one more field of the policies for `b/reviews`.
fn looks_with(field: &str, says: Value) -> bool {
    let mut world = World::from_script(
        "own east
         cluster east
         service b/reviews ports=80/detect clusters=east",
    );
    let service = parse("b/reviews");
    assert!(!needs_http(&world.snapshot, &service, 80));
    let entry = json!({ "service": "b/reviews", field: { "policy": "p", "says": says } });
    world.snapshot.insert(SnapshotEntry::Traffic(serde_json::from_value(entry).expect("an entry")));
    needs_http(&world.snapshot, &service, 80)
}

#[test]
fn a_request_level_policy_enables_http_inspection() {
    assert!(looks_with("breaker", json!({ "maxRequests": 9 })));
    assert!(looks_with("fallback", json!({ "service": "b/static" })));
    assert!(!looks_with("breaker", json!({ "maxConnections": 9 })));
    assert!(!looks_with("ejection", json!({})));
}

#[test]
fn http2_is_offered_only_to_gateways_that_would_speak_it_to_the_endpoint() {
    for (protocol, sent, format) in [
        ("http", DownstreamProtocol::Http2, Format::FIRST),
        ("auto", DownstreamProtocol::Http1, Format::FIRST),
        ("http2", DownstreamProtocol::Http1, Format::FOURTH),
        ("http2", DownstreamProtocol::Http2, Format::FOURTH),
        ("auto", DownstreamProtocol::Http2, Format::SEVENTH),
        ("detect", DownstreamProtocol::Http2, Format::SEVENTH),
    ] {
        let world = World::from_script(&format!(
            "own east
             cluster east
             service b/reviews ports=80/{protocol} clusters=east"
        ));
        let spoken = upstream_protocol(&world.snapshot, &parse("b/reviews"), 80, sent);
        assert_eq!(spoken.min_format(), format, "{protocol} {sent:?}");
    }
}

#[test]
fn a_policy_on_a_tcp_routes_backend_enables_http_inspection() {
    let world = World::from_script(
        "service b/front ports=80/detect,81/detect clusters=east
         service b/back ports=80/detect clusters=east
         access b/back deny admin to=:/admin/*
         route b/front tcp port=80 to=b/back*1",
    );
    assert!(needs_http(&world.snapshot, &parse("b/front"), 80));
    assert!(!needs_http(&world.snapshot, &parse("b/front"), 81));
}

#[test]
fn anything_a_server_may_parse_as_a_request_is_http_however_it_is_split() {
    for request in [
        &b"GET / HTTP/1.1\r\n"[..],
        b"PRI * HTTP/2.0\r\n",
        b"delete /a HTTP/1.1\r\n",
        b"\r\n\r\nGET / HTTP/1.1\r\n",
        b"Get\t/a\thttp/1.0\n",
        b"get\x1ca\xa0HTTP/1.1\r\n",
        b"GET  /a\r\n",
        b"GET HTTP://a/ HTTP/1.1\r\n",
        b"BASELINE_2 a HTTP/1.1\r\n",
        b"CONNECT a:443 HTTP/1.1\r\n",
    ] {
        assert_eq!(is_http(request), Some(true), "{}", request.escape_ascii());
        for start in (0..request.len()).map(|length| &request[..length]) {
            assert_ne!(is_http(start), Some(false), "{}", start.escape_ascii());
        }
    }
}

#[test]
fn other_protocols_are_detected_from_their_first_message() {
    for other in [
        &b"\x16\x03\x01"[..],
        b"\0\0\0\x08\x04\xd2\x16\x2f",
        b"AMQP\0\0\x09\x01",
        b"A \0\0",
        b"SSH-2.0-OpenSSH_9.2 Debian\r\n",
        b"*1\r\n$4\r\nPING\r\n",
        b"get /key\r\n",
        b"OPTIONS rtsp://a/ RTSP/1.0\r\n",
        b"{\"a\": 1}",
    ] {
        assert_eq!(is_http(other), Some(false), "{}", other.escape_ascii());
    }
}
