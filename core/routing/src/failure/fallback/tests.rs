use rialto_types::snapshot::SnapshotEntry;
use serde_json::json;

use super::*;
use crate::testing::world::{World, parse};

#[test]
fn only_authorized_callers_of_an_unavailable_service_get_the_fallback() {
    let mut world = World::from_script(
        "own east
         cluster east
         service b/reviews ports=80/http clusters=east
         access b/reviews allow pages from=identity:spiffe://east.rialto/ns/b/sa/page",
    );
    let says = json!({ "service": "b/static" });
    let entry = json!({ "service": "b/reviews", "fallback": { "policy": "static", "says": says } });
    world.snapshot.insert(SnapshotEntry::Traffic(serde_json::from_value(entry).expect("an entry")));
    let service = parse("b/reviews");
    let of = |account: &str, code| {
        let identity = Some(parse(&format!("spiffe://east.rialto/ns/b/sa/{account}")));
        let caller =
            CallerInfo { identity, cluster: parse("east"), address: None, has_certificate: false };
        let operation = Operation { service: &service, backend: &service, http: None };
        super::find(&world.snapshot, &caller, &operation, code).cloned()
    };
    let stands_in = Some(FallbackEntry::Service(parse("b/static")));
    assert_eq!(of("page", Code::NoHealthyEndpoint), stands_in);
    assert_eq!(of("other", Code::NoHealthyEndpoint), None);
    // The request may have been processed, or must be rejected.
    for code in [Code::UpstreamTimeout, Code::UpstreamFailed, Code::Overloaded] {
        assert_eq!(of("page", code), None, "{code}");
    }
}
