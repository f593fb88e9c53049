use super::*;

#[test]
fn the_rtt_of_a_proxied_path_is_that_of_its_fastest_ping() {
    let mut probe = RttProbe::default();
    let mut now = Instant::now();
    for (number, millis) in [(1, 90), (2, 40), (3, 70)] {
        assert!(probe.is_due(now));
        probe.handle_ping(number, now);
        probe.handle_pong(number - 1, now);
        probe.handle_pong(number, now + Duration::from_millis(millis));
        assert!(!probe.is_due(now));
        now += limits::TLS_PROBE_INTERVAL;
    }
    let round_trip = Duration::from_millis(40);
    assert_eq!(
        probe.adjust_rtt(PathRtt::default()),
        PathRtt { round_trip, round_trip_min: round_trip }
    );
}
