use super::*;

#[test]
fn a_flood_of_messages_is_logged_once_per_interval() {
    let (limit, start, interval) = (LogLimit::new(), Instant::now(), Duration::from_secs(10));
    let is_logged = |seconds| limit.try_acquire(start + Duration::from_secs(seconds), interval);
    assert_eq!([0, 0, 9, 10, 19, 25].map(is_logged), [true, false, false, true, false, true]);
}
