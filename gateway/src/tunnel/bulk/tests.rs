use std::time::Duration;

use super::*;

/// Passes `bytes` every `pause`, `count` times, from `start` on; returns when it ended.
fn pass(
    burst: &mut BulkDetector,
    start: Instant,
    (bytes, pause): (usize, Duration),
    count: u32,
) -> Instant {
    for number in 1..=count {
        burst.add(bytes, false, || start + pause * number);
    }
    start + pause * count
}

const MILLISECOND: Duration = Duration::from_millis(1);

#[test]
fn a_download_is_bulk_after_its_first_bytes_and_questions_never_are() {
    let start = Instant::now();
    let mut download = BulkDetector::new(start);
    pass(&mut download, start, (64 * 1024, MILLISECOND), 4);
    assert!(download.is_bulk());

    let mut questions = BulkDetector::new(start);
    pass(&mut questions, start, (1_024, MILLISECOND), 100_000);
    assert!(!questions.is_bulk());
}

#[test]
fn questions_after_a_download_are_small_again() {
    let start = Instant::now();
    let mut flow = BulkDetector::new(start);
    let later = pass(&mut flow, start, (64 * 1024, MILLISECOND), 1_000);
    assert!(flow.is_bulk());
    pass(&mut flow, later, (1_024, 5 * MILLISECOND), 60);
    assert!(!flow.is_bulk());
}

#[test]
fn bulk_on_a_slow_path_stays_bulk_while_it_waits_for_room() {
    let start = Instant::now();
    let mut flow = BulkDetector::new(start);
    let later = pass(&mut flow, start, (64 * 1024, MILLISECOND), 4);
    assert!(flow.add(16 * 1024, true, || later + 200 * MILLISECOND));
    assert!(flow.is_bulk());
    assert!(flow.add(16 * 1024, false, || later + 400 * MILLISECOND));
    assert!(!flow.is_bulk());
}
