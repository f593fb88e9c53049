use super::*;

#[test]
fn silence_grows_by_the_steps_that_this_process_saw() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let mut watch = IdleTracker::new(start);
    assert_eq!(watch.update(5, at(100)), Duration::ZERO);
    assert_eq!(watch.update(5, at(200)), Duration::from_millis(100));
    // Stopped for a minute: two steps at most.
    assert_eq!(watch.update(5, at(60_200)), Duration::from_millis(300));
    assert_eq!(watch.update(6, at(60_300)), Duration::ZERO);
    assert_eq!(watch.idle_time(), Duration::ZERO);
}
