use super::*;

fn idle_timeout_ms(round_trip: u64, round_trip_min: u64) -> u128 {
    idle_timeout(Duration::from_millis(round_trip), Duration::from_millis(round_trip_min))
        .as_millis()
}

#[test]
fn the_idle_timeout_is_at_least_a_second_or_three_probe_timeouts() {
    assert_eq!(idle_timeout_ms(20, 20), 1_000);
    assert_eq!(idle_timeout_ms(400, 400), 2_475);
}

#[test]
fn only_a_long_queue_extends_the_idle_timeout() {
    assert_eq!(idle_timeout_ms(60, 20), 1_000);
    assert_eq!(idle_timeout_ms(300, 0), 5_475);
}
