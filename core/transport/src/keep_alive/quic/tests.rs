use super::*;
use crate::keep_alive::tests::PEER;
use crate::keep_alive::tests::start_time;

/// The milliseconds until an idle connection closes. Beside it runs another to the same peer,
/// whose statistics `step` changes before each tick.
fn time_until_closed_beside(step: impl Fn(&mut QuicSample)) -> Option<u128> {
    let start = start_time();
    let mut congested = CongestedPaths::default();
    let (mut idle, mut sibling) = (QuicKeepAlive::new(start), QuicKeepAlive::new(start));
    let mut sample = QuicSample::default();
    let elapsed = (1..600).map(|tick| tick * limits::TUNNEL_TICK).find(|elapsed| {
        let now = start + *elapsed;
        step(&mut sample);
        if sibling.handle_tick(PEER, sample, &mut congested, now) == KeepAliveAction::Ping {
            sample.pings_sent += 1;
        }
        idle.handle_tick(PEER, QuicSample::default(), &mut congested, now) == KeepAliveAction::Close
    });
    elapsed.map(|it| it.as_millis())
}

#[test]
fn a_download_whose_pings_are_overdue_extends_the_timeout_of_other_connections() {
    assert_eq!(time_until_closed_beside(|it| it.bytes_received += 1_400), Some(10_000));
}

#[test]
fn a_healthy_download_extends_no_timeout() {
    let closed = time_until_closed_beside(|it| {
        it.bytes_received += 1_400;
        it.packets_acked = it.pings_sent;
    });
    assert_eq!(closed, Some(1_000));
}

#[test]
fn an_idle_or_dead_connection_extends_no_timeout() {
    assert_eq!(time_until_closed_beside(|it| it.bytes_received += 30), Some(1_000));
    assert_eq!(time_until_closed_beside(|it| it.pings_sent += 1), Some(1_000));
}
