use super::*;

#[test]
fn two_workers_share_a_counter_without_double_counting() {
    let counter = Counter::default();
    let workers = [LocalCounter::new(counter.clone()), LocalCounter::new(counter.clone())];
    workers[0].inc();
    workers[1].inc_by(10);
    assert_eq!(counter.get(), 0);
    for _ in 0..2 {
        workers.iter().for_each(LocalCounter::flush);
        assert_eq!(counter.get(), 11);
    }
}
