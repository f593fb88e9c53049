use super::*;

#[tokio::test(start_paused = true)]
async fn work_that_starts_at_different_times_is_due_together() {
    let (short, long) = (Duration::from_secs(1), Duration::from_secs(2));
    // Another test may have set the origin after this one's clock stopped.
    sleep_until(*ORIGIN).await;
    tick(long).await;
    let first = next_tick(long);
    tokio::time::advance(Duration::from_millis(1_300)).await;
    assert_eq!([next_tick(long), next_tick(short)], [first; 2]);
    tick(long).await;
    assert_eq!([next_tick(short), next_tick(long)], [first + short, first + long]);
}
