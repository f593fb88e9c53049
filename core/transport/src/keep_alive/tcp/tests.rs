use super::KeepAliveAction::{Close, Ping};
use super::*;
use crate::keep_alive::tests::PEER;
use crate::keep_alive::tests::start_time;

/// The milliseconds until `action`, if that is within a minute. `step` runs before each tick.
fn time_until(
    action: KeepAliveAction,
    mut step: impl FnMut(&mut TcpKeepAlive, &mut TcpSample),
) -> Option<u128> {
    let start = start_time();
    let mut keep_alive = TcpKeepAlive::new(PEER, start);
    let mut congested = CongestedPaths::default();
    let mut sample = TcpSample { rto: Duration::from_millis(200), ..TcpSample::default() };
    let elapsed = (1..600).map(|tick| tick * limits::TUNNEL_TICK).find(|elapsed| {
        step(&mut keep_alive, &mut sample);
        keep_alive.handle_tick(sample, &mut congested, start + *elapsed) == action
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
    let closed = time_until(Close, |it, sample| {
        sample.data_segments_received += 1;
        idle_time = it.idle_time();
    });
    assert_eq!((closed, idle_time.as_secs()), (None, 59));
}

#[test]
fn congestion_extends_the_timeout_but_a_dead_path_or_frozen_peer_does_not() {
    for (case, has_timed_out, acks, expected) in [
        ("a dead path", true, 0, 1_000),
        ("a frozen peer", false, u32::MAX, 1_000),
        ("a sudden queue", true, 3, 10_000),
        ("a frozen peer behind a queue", true, u32::MAX, 10_000),
    ] {
        let closed = time_until(Close, |_, sample| {
            sample.has_timed_out = has_timed_out;
            sample.segments_received = acks.min(sample.segments_received + 1);
        });
        assert_eq!(closed, Some(expected), "{case}");
    }
}

#[test]
fn past_congestion_is_forgotten() {
    let closed = time_until(Close, |_, sample| {
        sample.segments_received = 200.min(sample.segments_received + 1);
        sample.data_segments_received = sample.segments_received;
        sample.has_timed_out = sample.segments_received < 10;
    });
    assert_eq!(closed, Some(21_000));
}
