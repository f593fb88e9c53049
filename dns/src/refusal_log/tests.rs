use super::*;

#[test]
fn a_flood_of_refusals_is_logged_at_a_limited_rate() {
    let outsiders = RefusalLog::default();
    let start = Instant::now();
    assert!(outsiders.try_acquire(start));
    assert!(!outsiders.try_acquire(start));
    assert!(outsiders.try_acquire(start + limits::REFUSAL_LOG_INTERVAL));
    assert!(!outsiders.try_acquire(start + limits::REFUSAL_LOG_INTERVAL));
}
