use super::*;

#[test]
fn unknown_sources_are_cached_with_a_time_and_size_limit() {
    let now = Instant::now();
    let address = |number: u32| IpAddr::from(number.to_be_bytes());
    let mut strangers = UnknownSources::default();
    strangers.insert(address(1), now);
    assert!(strangers.contains(address(1), now));
    assert!(!strangers.contains(address(2), now));
    let later = now + limits::UNKNOWN_SOURCE_TTL;
    assert!(!strangers.contains(address(1), later));
    for number in 0..2 * u32::try_from(limits::UNKNOWN_SOURCES_MAX).expect("few") {
        strangers.insert(address(number), later);
    }
    assert_eq!(strangers.expiry.len(), limits::UNKNOWN_SOURCES_MAX);
}
