use super::poll_interval;

#[test]
fn more_gateways_are_polled_more_often_up_to_a_limit() {
    let intervals = [0, 50, 256, 4_096].map(|gateways| poll_interval(gateways).as_millis());
    assert_eq!(intervals, [2_000, 2_000, 500, 200]);
}
