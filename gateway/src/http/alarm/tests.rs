use std::pin::pin;
use std::time::Duration;

use super::*;

const LONG: Duration = Duration::from_secs(100);

#[tokio::test(start_paused = true)]
async fn each_sleep_uses_its_own_deadline() {
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    for wait in [LONG / 2, LONG, LONG / 10, 2 * LONG] {
        let began = Instant::now();
        alarm.sleep_until(began + wait).await;
        assert_eq!(began.elapsed(), wait);
    }
    // A cancelled sleep does not shorten the next one.
    let began = Instant::now();
    assert!(tokio::time::timeout(LONG / 4, alarm.sleep_until(began + LONG / 2)).await.is_err());
    alarm.sleep_until(began + LONG).await;
    assert_eq!(began.elapsed(), LONG);
}

#[tokio::test(start_paused = true)]
async fn slow_work_times_out() {
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    assert_eq!(alarm.timeout(LONG, pin!(async { 7 })).await, Some(7));
    let began = Instant::now();
    assert_eq!(alarm.timeout(LONG, pin!(std::future::pending::<()>())).await, None);
    assert_eq!(began.elapsed(), LONG);
}
