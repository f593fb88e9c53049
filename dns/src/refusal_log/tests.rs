use super::*;

#[test]
fn a_flood_of_refusals_is_logged_at_a_limited_rate() {
    let strangers = RefusalLog::default();
    let start = Instant::now();
    assert!(strangers.is_due(start));
    assert!(!strangers.is_due(start));
    assert!(strangers.is_due(start + limits::REFUSAL_LOG_INTERVAL));
    assert!(!strangers.is_due(start + limits::REFUSAL_LOG_INTERVAL));
}
