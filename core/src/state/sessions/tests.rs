use super::*;

fn at(unix_ms: u64) -> Timestamp {
    Timestamp { unix_ms }
}

#[test]
fn only_signed_out_sessions_are_revoked() {
    let mut ended = RevokedSessions::default();
    assert!(ended.is_empty());
    ended.insert("one".into(), at(100));
    assert!(ended.contains("one", at(100)));
    assert!(!ended.contains("another", at(100)));
}

#[test]
fn beyond_the_limit_the_oldest_sessions_all_end_and_none_becomes_valid_again() {
    let mut ended = RevokedSessions::default();
    let count = u64::try_from(limits::SESSIONS_ENDED_MAX).expect("small");
    // Two sessions per expiry time, so that those with the same expiry are evicted together.
    let expires = |number: u64| at(1_000 + number / 2);
    for number in 0..2 * count {
        ended.insert(number.to_string(), expires(number));
        assert!(ended.sessions.len() <= limits::SESSIONS_ENDED_MAX);
    }
    for number in 0..2 * count {
        assert!(ended.contains(&number.to_string(), expires(number)), "{number} is good again");
    }
    assert!(!ended.contains("later", at(1_000 + count)), "a newer one is not touched");
}
