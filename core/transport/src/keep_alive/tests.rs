use std::net::Ipv4Addr;

use super::*;

pub(super) const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

#[test]
fn only_a_long_path_or_a_long_queue_extends_the_idle_timeout() {
    let ms = Duration::from_millis;
    for (round_trip, round_trip_min, probe_timeout, expected) in [
        (20, 20, 65, 1_000),
        (60, 20, 145, 1_000),
        (400, 400, 825, 2_475),
        (300, 0, 625, 5_475),
        (2_000, 0, 2_200, 10_000),
        (2_000, 2_000, 4_025, 12_075),
    ] {
        let path = PathRtt { round_trip: ms(round_trip), round_trip_min: ms(round_trip_min) };
        assert_eq!(idle_timeout(path, ms(probe_timeout)), ms(expected), "{path:?}");
    }
}

#[test]
fn idle_time_counts_only_the_ticks_that_this_process_observed() {
    let start = start_time();
    let at = |ms| start + Duration::from_millis(ms);
    let mut watch = IdleTracker::new(start);
    assert_eq!(watch.update(5, at(100)), Duration::ZERO);
    assert_eq!(watch.update(5, at(200)), Duration::from_millis(100));
    // A one-minute pause of this process counts as at most two ticks.
    assert_eq!(watch.update(5, at(60_200)), Duration::from_millis(300));
    assert_eq!(watch.update(6, at(60_300)), Duration::ZERO);
    assert_eq!(watch.idle_time(), Duration::ZERO);
}

#[test]
fn congestion_is_remembered_for_one_address_and_a_limited_time() {
    let address = |text: &str| text.parse().expect("an address");
    let (now, idle_time) = (start_time(), Duration::from_secs(2));
    let mut congested = CongestedPaths::default();
    congested.record(address("::ffff:192.0.2.1"), now);
    assert!(congested.extends_timeout(PEER, idle_time, now));
    assert!(!congested.extends_timeout(address("192.0.2.2"), idle_time, now));

    let later = now + limits::CONGESTED_IDLE_TIME_MAX;
    assert!(!congested.extends_timeout(PEER, idle_time, later));
    congested.record(address("192.0.2.2"), later);
    assert_eq!(congested.until.len(), 1);
}

#[expect(clippy::disallowed_methods, reason = "a test needs some instant to start from")]
pub(super) fn start_time() -> std::time::Instant {
    std::time::Instant::now()
}
