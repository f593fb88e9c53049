use super::*;

#[test]
fn idle_time_counts_only_the_ticks_that_this_process_observed() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let mut watch = IdleTracker::new(start);
    assert_eq!(watch.update(5, at(100)), Duration::ZERO);
    assert_eq!(watch.update(5, at(200)), Duration::from_millis(100));
    // A one-minute pause of this process counts as at most two ticks.
    assert_eq!(watch.update(5, at(60_200)), Duration::from_millis(300));
    assert_eq!(watch.update(6, at(60_300)), Duration::ZERO);
    assert_eq!(watch.idle_time(), Duration::ZERO);
}
