use std::time::Duration;

use super::*;

/// Records `bytes` every `pause`, `count` times, beginning at `start`. Returns the end time.
fn pass(
    burst: &mut BulkDetector,
    start: Instant,
    (bytes, pause): (usize, Duration),
    count: u32,
) -> Instant {
    for number in 1..=count {
        burst.record_bytes(bytes, false, || start + pause * number);
    }
    start + pause * count
}

const MILLISECOND: Duration = Duration::from_millis(1);

#[test]
fn a_download_soon_becomes_bulk_and_small_requests_never_do() {
    let start = Instant::now();
    let mut download = BulkDetector::new(start);
    pass(&mut download, start, (64 * 1024, MILLISECOND), 4);
    assert!(download.is_bulk());

    let mut questions = BulkDetector::new(start);
    pass(&mut questions, start, (1_024, MILLISECOND), 100_000);
    assert!(!questions.is_bulk());
}

#[test]
fn small_requests_after_a_download_are_no_longer_bulk() {
    let start = Instant::now();
    let mut flow = BulkDetector::new(start);
    let later = pass(&mut flow, start, (64 * 1024, MILLISECOND), 1_000);
    assert!(flow.is_bulk());
    pass(&mut flow, later, (1_024, 5 * MILLISECOND), 60);
    assert!(!flow.is_bulk());
}

#[test]
fn a_bulk_flow_on_a_slow_path_stays_bulk_under_backpressure() {
    let start = Instant::now();
    let mut flow = BulkDetector::new(start);
    let later = pass(&mut flow, start, (64 * 1024, MILLISECOND), 4);
    assert!(flow.record_bytes(16 * 1024, true, || later + 200 * MILLISECOND));
    assert!(flow.is_bulk());
    assert!(flow.record_bytes(16 * 1024, false, || later + 400 * MILLISECOND));
    assert!(!flow.is_bulk());
}
