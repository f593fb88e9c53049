use rialto_routing::authorize::*;

use self::probe::*;

mod probe {
    pub(super) fn authorize() -> &'static str {
        "the probe"
    }
}

/// If `core` exported `authorize`, the name would be ambiguous here and this would not compile.
#[test]
fn the_gateway_cannot_call_authorize() {
    let _: Option<CallerInfo> = None;
    assert_eq!(authorize(), "the probe");
}

#[test]
fn an_edge_may_assert_only_its_own_gateway() {
    let id = |path: &str| -> rialto_types::id::SpiffeId {
        format!("spiffe://east.rialto/{path}").parse().expect("an id")
    };
    let own = id("ns/shop/gateway/public");
    assert!(verify_edge_caller(Some(&own), Some(&own)).is_ok());
    for other in [Some(id("ns/shop/gateway/other")), Some(id("ns/shop/sa/public")), None] {
        let refused = verify_edge_caller(Some(&own), other.as_ref()).expect_err("another caller");
        assert_eq!(refused.code, rialto_types::error::Code::CallerForged);
        assert!(verify_edge_caller(None, other.as_ref()).is_ok());
    }
}
