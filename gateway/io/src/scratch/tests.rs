use futures::FutureExt;

use super::*;

/// Reads once from a source that has `arrived` ready.
fn read(scratch: &ScratchBuffer, mut arrived: &[u8], bytes_max: usize) -> Bytes {
    let read = scratch.read(&mut arrived, bytes_max).now_or_never();
    read.expect("nothing to wait for").expect("a slice does not fail")
}

#[test]
fn later_reads_do_not_overwrite_earlier_data() {
    let scratch = ScratchBuffer::default();
    let sizes = [1, limits::READ_COPIED_BYTES_MAX, limits::READ_COPIED_BYTES_MAX + 1, 40_000, 7];
    let sent: Vec<Vec<u8>> = (1..).zip(sizes).map(|(byte, size)| vec![byte; size]).collect();
    let got: Vec<Bytes> = sent.iter().map(|bytes| read(&scratch, bytes, 64 * 1024)).collect();
    assert_eq!(got, sent);
}

#[test]
fn a_read_respects_its_size_limit_and_is_empty_at_eof() {
    let scratch = ScratchBuffer::default();
    assert_eq!(read(&scratch, &[1; 100], 60).len(), 60);
    assert_eq!(read(&scratch, &[1; 50_000], 20_000).len(), 20_000);
    assert!(read(&scratch, &[], 60).is_empty());
}

#[test]
fn a_large_read_is_charged_until_dropped_and_has_little_overhead() {
    let budget = MemoryBudget::default();
    let scratch = ScratchBuffer::new(budget.clone());
    for size in [10_000, 40_000, 64 * 1024] {
        let chunk = read(&scratch, &vec![1; size], 64 * 1024);
        assert!((size..=2 * size).contains(&budget.usage().used), "{size}: {budget:?}");
        drop(chunk);
        assert_eq!(budget.usage().used, 0);
    }
}

#[test]
fn reads_are_small_while_the_budget_is_used_up() {
    let budget = MemoryBudget::default();
    let _all = budget.reserve(budget.usage().limit);
    assert_eq!(read(&ScratchBuffer::new(budget), &[1; 50_000], 64 * 1024).len(), 4 * 1024);
}
