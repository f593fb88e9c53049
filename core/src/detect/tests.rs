use rialto_types::snapshot::Entry;
use serde_json::{Value, json};

use super::*;
use crate::testing::world::{World, parse};

/// With one more field of the policies for `b/reviews`.
fn looks_with(field: &str, says: Value) -> bool {
    let mut world = World::of(
        "own east
         cluster east
         service b/reviews ports=80/detect clusters=east",
    );
    let service = parse("b/reviews");
    assert!(!looks_at_requests(&world.snapshot, &service, 80));
    let entry = json!({ "service": "b/reviews", field: { "policy": "p", "says": says } });
    world.snapshot.insert(Entry::Traffic(serde_json::from_value(entry).expect("an entry")));
    looks_at_requests(&world.snapshot, &service, 80)
}

#[test]
fn a_policy_for_requests_has_them_looked_at() {
    assert!(looks_with("breaker", json!({ "maxRequests": 9 })));
    assert!(looks_with("fallback", json!({ "service": "b/static" })));
    assert!(!looks_with("breaker", json!({ "maxConnections": 9 })));
    assert!(!looks_with("ejection", json!({})));
}

#[test]
fn http2_is_offered_only_to_gateways_that_would_speak_it_to_the_endpoint() {
    for (protocol, sent, format) in [
        ("http", Sent::Http2, Format::FIRST),
        ("auto", Sent::Http1, Format::FIRST),
        ("http2", Sent::Http1, Format::FOURTH),
        ("http2", Sent::Http2, Format::FOURTH),
        ("auto", Sent::Http2, Format::SEVENTH),
        ("detect", Sent::Http2, Format::SEVENTH),
    ] {
        let world = World::of(&format!(
            "own east
             cluster east
             service b/reviews ports=80/{protocol} clusters=east"
        ));
        let spoken = spoken(&world.snapshot, &parse("b/reviews"), 80, sent);
        assert_eq!(spoken.format(), format, "{protocol} {sent:?}");
    }
}
