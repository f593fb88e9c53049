use std::pin::pin;
use std::time::Duration;

use super::*;

const LONG: Duration = Duration::from_secs(100);

#[tokio::test(start_paused = true)]
async fn each_wait_has_its_own_time() {
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    for wait in [LONG / 2, LONG, LONG / 10, 2 * LONG] {
        let began = Instant::now();
        alarm.sleep_until(began + wait).await;
        assert_eq!(began.elapsed(), wait);
    }
    // One that is broken off does not shorten the next.
    let began = Instant::now();
    assert!(tokio::time::timeout(LONG / 4, alarm.sleep_until(began + LONG / 2)).await.is_err());
    alarm.sleep_until(began + LONG).await;
    assert_eq!(began.elapsed(), LONG);
}

#[tokio::test(start_paused = true)]
async fn work_that_takes_too_long_is_given_up() {
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    assert_eq!(alarm.timeout(LONG, pin!(async { 7 })).await, Some(7));
    let began = Instant::now();
    assert_eq!(alarm.timeout(LONG, pin!(std::future::pending::<()>())).await, None);
    assert_eq!(began.elapsed(), LONG);
}
