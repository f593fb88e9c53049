use super::*;

#[test]
fn silence_is_a_second_or_three_probe_timeouts() {
    assert_eq!(idle_timeout(Duration::from_millis(20)), limits::PEER_SILENCE_MIN);
    assert_eq!(idle_timeout(Duration::from_millis(400)), Duration::from_millis(2_475));
}
