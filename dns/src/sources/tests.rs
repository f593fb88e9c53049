use super::*;

#[test]
fn permits_are_per_source_and_released_on_drop() {
    let sources = SourceLimiter::new(2);
    let one = [192, 0, 2, 1].into();
    let two = [192, 0, 2, 2].into();
    let first = sources.try_acquire(one);
    let second = sources.try_acquire(one);
    assert!(first.is_some() && second.is_some());
    assert!(sources.try_acquire(one).is_none());
    assert!(sources.try_acquire(two).is_some());
    drop(first);
    assert!(sources.try_acquire(one).is_some());
    drop(second);
    assert!(sources.counts().is_empty());
}
