use super::KeepAliveAction::{Close, Ping};
use super::*;

/// The milliseconds until `action`, if that is within a minute. `step` runs before each tick.
fn time_until(
    action: KeepAliveAction,
    mut step: impl FnMut(&mut KeepAlive, &mut TcpStats),
) -> Option<u128> {
    let start = Instant::now();
    let mut keep_alive = KeepAlive::new(start);
    let mut stats = TcpStats { rto: Duration::from_millis(200), ..TcpStats::default() };
    let elapsed = (1..600).map(|tick| tick * limits::TUNNEL_TICK).find(|elapsed| {
        step(&mut keep_alive, &mut stats);
        keep_alive.handle_tick(&stats, start + *elapsed) == action
    });
    elapsed.map(|it| it.as_millis())
}

#[test]
fn a_side_pings_unless_it_both_sends_and_receives() {
    assert_eq!(time_until(Ping, |it, _| it.handle_received()), Some(300));
    assert_eq!(time_until(Ping, |it, _| it.handle_sent()), Some(300));
    let busy = time_until(Ping, |it, _| {
        it.handle_received();
        it.handle_sent();
    });
    assert_eq!(busy, None);
}

#[test]
fn segments_that_cannot_be_read_yet_keep_a_connection_open() {
    let mut idle_time = Duration::ZERO;
    let closed = time_until(Close, |it, stats| {
        stats.data_segments_received += 1;
        idle_time = it.idle_time();
    });
    assert_eq!((closed, idle_time.as_secs()), (None, 59));
}

#[test]
fn only_a_long_queue_extends_the_idle_timeout() {
    for (queue_ms, timeout_ms) in [(0, 1_000), (40, 1_000), (500, 6_000), (4_000, 10_000)] {
        let queue = Duration::from_millis(queue_ms);
        assert_eq!(time_until(Close, |_, stats| stats.round_trip = queue), Some(timeout_ms));
    }
}
