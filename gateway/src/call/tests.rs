use rialto_routing::authorize::verify_edge_caller;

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
