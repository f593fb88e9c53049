use super::*;

const LONG: Duration = Duration::from_millis(20);
const LONE: TransmitSize = TransmitSize { datagrams: 1, is_full: false };

fn lossy() -> RecentLoss {
    let mut loss = RecentLoss::default();
    loss.update(1_000, 5);
    loss
}

#[test]
fn only_small_sends_on_a_long_lossy_path_are_duplicated() {
    assert!(lossy().should_duplicate(LONE, LONG));
    assert!(lossy().should_duplicate(TransmitSize { datagrams: 2, ..LONE }, LONG));
    assert!(!lossy().should_duplicate(TransmitSize { datagrams: 3, ..LONE }, LONG));
    assert!(!lossy().should_duplicate(TransmitSize { is_full: true, ..LONE }, LONG), "bulk");
    assert!(!lossy().should_duplicate(LONE, Duration::from_millis(1)), "a short path");
    let mut clean = RecentLoss::default();
    clean.update(100_000, 5);
    assert!(!clean.should_duplicate(LONE, LONG), "0.005 % is no loss");
    assert!(!RecentLoss::default().should_duplicate(LONE, LONG), "nothing is known");
}

#[test]
fn a_path_counts_as_lossless_again_after_minutes_without_loss() {
    let mut loss = lossy();
    let mut sent = 1_000;
    let mut pass = |loss: &mut RecentLoss, seconds: u32| {
        for _ in 0..seconds * 10 {
            sent += 10;
            loss.update(sent, 5);
        }
    };
    pass(&mut loss, 20);
    assert!(loss.should_duplicate(LONE, LONG));
    pass(&mut loss, 120);
    assert!(!loss.should_duplicate(LONE, LONG));
}

#[test]
fn duplicates_are_limited_between_two_updates() {
    let mut loss = lossy();
    let repeated = std::iter::repeat_with(|| loss.should_duplicate(LONE, LONG)).take(10_000);
    assert_eq!(repeated.filter(|repeats| *repeats).count(), limits::TUNNEL_DUPLICATES_MAX);
    loss.update(2_000, 10);
    assert!(loss.should_duplicate(LONE, LONG));
}
