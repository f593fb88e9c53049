use std::pin::pin;

use futures::poll;

use super::*;

#[tokio::test]
async fn each_job_gets_a_task_however_often_the_idle_ones_are_polled() {
    let pool = TaskPool::new(2);
    let (mut first, mut second) = (pin!(pool.next()), pin!(pool.next()));
    for _ in 0..3 {
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
    }
    assert_eq!(pool.next().await, None, "enough tasks are idle");
    let mut spawned = 0;
    (1..=3).for_each(|job| pool.submit(job, || spawned += 1));
    assert_eq!((spawned, second.await, first.await), (1, Some(1), Some(2)));
}

#[tokio::test]
async fn a_task_whose_job_another_has_taken_becomes_idle_again() {
    let pool = TaskPool::new(2);
    let mut woken = pin!(pool.next());
    assert!(poll!(&mut woken).is_pending());
    pool.submit(1, || panic!("a task is idle"));
    assert_eq!(pool.next().await, Some(1));
    let mut other = pin!(pool.next());
    assert!(poll!(&mut other).is_pending() && poll!(&mut woken).is_pending());
    (2..=3).for_each(|job| pool.submit(job, || panic!("two tasks are idle")));
    assert_eq!((woken.await, other.await), (Some(2), Some(3)));
}
