use std::time::Duration;

use super::*;

#[test]
fn the_earliest_deadline_per_connection_wins_and_fires_once() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let first = ConnectionHandle(0);
    let second = ConnectionHandle(7);
    let mut deadlines = DeadlineQueue::default();
    assert_eq!(deadlines.next_deadline(), None);
    deadlines.schedule(first, at(20));
    deadlines.schedule(second, at(15));
    deadlines.schedule(first, at(30));
    deadlines.schedule(first, at(10));
    assert_eq!(deadlines.next_deadline(), Some(at(10)));
    assert_eq!(deadlines.pop_due(at(9)), None);
    assert_eq!(deadlines.pop_due(at(20)), Some(first));
    assert_eq!(deadlines.pop_due(at(20)), Some(second));
    // The first connection's superseded deadline does not fire.
    assert_eq!(deadlines.pop_due(at(100)), None);
    assert_eq!(deadlines.next_deadline(), None);
}
