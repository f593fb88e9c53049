use super::*;

#[test]
fn unknown_sources_are_cached_with_a_time_and_size_limit() {
    let now = Instant::now();
    let address = |number: u32| IpAddr::from(number.to_be_bytes());
    let mut outsiders = UnknownSources::default();
    outsiders.insert(address(1), now);
    assert!(outsiders.renew(address(1), now));
    assert!(!outsiders.renew(address(2), now));
    for step in 1..=4 {
        assert!(outsiders.renew(address(1), now + limits::UNKNOWN_SOURCE_TTL / 2 * step));
    }
    let later = now + 3 * limits::UNKNOWN_SOURCE_TTL;
    assert!(!outsiders.renew(address(1), later));
    for number in 0..2 * u32::try_from(limits::UNKNOWN_SOURCES_MAX).expect("few") {
        outsiders.insert(address(number), later);
    }
    assert_eq!(outsiders.expiry.len(), limits::UNKNOWN_SOURCES_MAX);
}
