use super::*;

#[test]
fn a_flood_is_told_once_in_a_while() {
    let strangers = RefusalLog::default();
    let start = Instant::now();
    assert!(strangers.is_due(start));
    assert!(!strangers.is_due(start));
    assert!(strangers.is_due(start + limits::REFUSAL_LOG_INTERVAL));
    assert!(!strangers.is_due(start + limits::REFUSAL_LOG_INTERVAL));
}
