use super::*;

const ROUND_TRIP: Duration = Duration::from_millis(20);
const LONG: PathState =
    PathState { round_trip: ROUND_TRIP, round_trip_min: ROUND_TRIP, window_bytes: 1_000_000 };
const SMALL: TransmitSize =
    TransmitSize { bytes: 100, datagrams: 1, is_full: false, follows_another: false };
const LARGE: TransmitSize = TransmitSize { bytes: 14_000, datagrams: 10, is_full: true, ..SMALL };

fn lossy() -> DuplicatePolicy {
    let mut policy = DuplicatePolicy::default();
    policy.update(1_000, 5);
    policy
}

/// How many of 1,000 transmits at one moment are duplicated.
fn duplicated(
    policy: &mut DuplicatePolicy,
    size: TransmitSize,
    path: PathState,
    now: Instant,
) -> usize {
    (0..1_000).filter(|_| policy.should_duplicate(size, path, now)).count()
}

#[test]
fn nothing_is_duplicated_on_a_short_or_clean_path() {
    let now = Instant::now();
    let short = PathState { round_trip: Duration::from_millis(1), ..LONG };
    let mut clean = DuplicatePolicy::default();
    clean.update(100_000, 5);
    for size in [SMALL, LARGE] {
        assert!(lossy().should_duplicate(size, LONG, now));
        assert!(!lossy().should_duplicate(size, short, now));
        assert!(!clean.should_duplicate(size, LONG, now), "0.005 % is no loss");
        assert!(!DuplicatePolicy::default().should_duplicate(size, LONG, now), "nothing is known");
    }
}

#[test]
fn a_path_counts_as_lossless_again_after_minutes_without_loss() {
    let mut policy = lossy();
    let mut sent = 1_000;
    let mut pass = |policy: &mut DuplicatePolicy, seconds: u32| {
        for _ in 0..seconds * 10 {
            sent += 10;
            policy.update(sent, 5);
        }
    };
    pass(&mut policy, 20);
    assert!(policy.should_duplicate(SMALL, LONG, Instant::now()));
    pass(&mut policy, 120);
    assert!(!policy.should_duplicate(SMALL, LONG, Instant::now()));
}

#[test]
fn small_duplicates_are_limited_between_two_updates() {
    let (mut policy, now) = (lossy(), Instant::now());
    assert_eq!(duplicated(&mut policy, SMALL, LONG, now), limits::TUNNEL_DUPLICATES_MAX);
    policy.update(2_000, 10);
    assert!(policy.should_duplicate(SMALL, LONG, now));
}

#[test]
fn a_burst_is_duplicated_within_half_the_window_and_not_into_a_queue() {
    let count = |path| duplicated(&mut lossy(), LARGE, path, Instant::now());
    assert_eq!(count(LONG), 9);
    assert_eq!(count(PathState { window_bytes: 60_000, ..LONG }), 2);
    assert_eq!(count(PathState { round_trip: 2 * ROUND_TRIP, ..LONG }), 0);
}

#[test]
fn a_download_is_duplicated_only_at_its_start_and_after_a_pause() {
    let (mut policy, mut now) = (lossy(), Instant::now());
    assert_eq!(duplicated(&mut policy, LARGE, LONG, now), 9);
    for _ in 0..100 {
        now += ROUND_TRIP;
        policy.update(1_000, 5);
        assert_eq!(duplicated(&mut policy, LARGE, LONG, now), 0);
    }
    assert_eq!(duplicated(&mut policy, LARGE, LONG, now + 3 * ROUND_TRIP), 9);
}

#[test]
fn frequent_bursts_share_one_limit_between_two_updates() {
    let (mut policy, now) = (lossy(), Instant::now());
    assert_eq!(duplicated(&mut policy, LARGE, LONG, now), 9);
    assert_eq!(duplicated(&mut policy, LARGE, LONG, now + 3 * ROUND_TRIP), 0);
}

#[test]
fn neither_a_burst_nor_its_tail_is_duplicated_under_heavy_loss() {
    let mut policy = DuplicatePolicy::default();
    policy.update(1_000, 50);
    for size in [LARGE, TransmitSize { follows_another: true, ..SMALL }] {
        assert_eq!(duplicated(&mut policy, size, LONG, Instant::now()), 0);
    }
}
