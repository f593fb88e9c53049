use super::*;

#[test]
fn the_idle_timeout_is_at_least_a_second_or_three_probe_timeouts() {
    assert_eq!(idle_timeout(Duration::from_millis(20)), limits::PEER_SILENCE_MIN);
    assert_eq!(idle_timeout(Duration::from_millis(400)), Duration::from_millis(2_475));
}
