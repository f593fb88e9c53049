use super::*;

#[test]
fn a_reservation_is_charged_until_it_is_dropped() {
    let budget = MemoryBudget::new(1_000);
    let mut first = budget.reserve(300);
    let second = budget.reserve(900);
    assert_eq!(budget.usage(), MemoryUsage { limit: 1_000, used: 1_200 });
    first.resize(50);
    drop(second);
    assert_eq!(budget.usage().used, 50);
    drop(first);
    assert_eq!(budget.usage().used, 0);
}

#[test]
fn there_is_a_finding_only_while_the_budget_is_used_up() {
    let budget = MemoryBudget::new(1_000);
    let mut reservation = budget.reserve(1_000);
    assert!(budget.finding().is_some());
    reservation.resize(999);
    assert!(budget.finding().is_none());
}

#[test]
fn a_slice_keeps_its_whole_buffer_charged() {
    let budget = MemoryBudget::default();
    let slice = budget.track(vec![7; 4_096]).slice(..1);
    assert_eq!(budget.usage().used, 4_096);
    drop(slice);
    assert_eq!(budget.usage().used, 0);
}

#[test]
fn a_detached_chunk_releases_its_buffer() {
    let buffer = Bytes::from(vec![7; 64 * 1024]);
    let detached = detach(buffer.slice(..5));
    assert!(buffer.is_unique());
    assert_eq!(detached, [7; 5][..]);
}
