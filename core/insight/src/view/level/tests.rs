use super::*;

#[test]
fn failures_affect_health_even_with_few_requests() {
    let judged = |requests, errors| CallCounts { requests, errors }.error_level();
    let expected = |level, text: &str| Some((level, text.to_owned()));
    assert_eq!(judged(0, 0), None);
    // A single failure may be chance, but is still shown.
    assert_eq!(judged(1, 1), expected(Level::Degraded, "the only request failed"));
    assert_eq!(judged(2, 2), expected(Level::Failing, "2 of 2 requests fail"));
    assert_eq!(judged(19, 19), expected(Level::Failing, "19 of 19 requests fail"));
    assert_eq!(judged(6, 3), expected(Level::Degraded, "3 of 6 requests fail"));
    assert_eq!(judged(6, 2), None);
    assert_eq!(judged(20, 10), expected(Level::Failing, "50 % of requests fail"));
    assert_eq!(judged(100, 2), expected(Level::Degraded, "2.0 % of requests fail"));
    assert_eq!(judged(100, 1), None);
}

#[test]
fn endpoints_from_a_registry_that_cannot_be_read_are_unknown() {
    let cell = ClusterCell {
        cluster: &"vms".parse().expect("a name"),
        is_exported: true,
        is_excluded: false,
        is_drained: false,
        is_agent_connected: true,
        is_source_failing: true,
        gateways: GatewayPresence::Connected,
        endpoints: Some((2, 2)),
        calls: CallCounts::default(),
    };
    let unknown = (Level::Unknown, "vms: its registry cannot be read".to_owned());
    assert_eq!(service_level(&[cell], &[], None), unknown);
}
