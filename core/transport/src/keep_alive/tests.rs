use super::KeepAliveAction::{Close, Ping, Probe};
use super::*;

const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// The tenths of a second at which `action` is due. `step` runs before each tick.
fn times_of(action: KeepAliveAction, step: impl Fn(u32, &mut KeepAliveSample)) -> Vec<u32> {
    let start = start_time();
    let mut keep_alive = KeepAlive::new(OUTAGE_MAX, start);
    let mut sample = KeepAliveSample::default();
    let is_due = |tick: &u32| {
        step(*tick, &mut sample);
        keep_alive.handle_tick(sample, start + *tick * limits::TUNNEL_TICK) == action
    };
    (1..900).filter(is_due).collect()
}

#[test]
fn a_silent_connection_is_probed_every_second_until_the_outage_is_too_long() {
    assert_eq!(times_of(Ping, |_, _| {}), [5, 8]);
    assert_eq!(times_of(Probe, |_, _| {}), Vec::from_iter((18..300).step_by(10)));
    assert_eq!(times_of(Close, |_, _| {})[0], 300);
}

#[test]
fn a_connection_outlives_any_number_of_shorter_outages() {
    let every_29_s = |tick: u32, it: &mut KeepAliveSample| {
        it.received = (tick / 290).into();
        it.replies = it.received;
    };
    assert!(times_of(Close, every_29_s).is_empty());
}

#[test]
fn a_peer_that_sends_but_does_not_reply_is_in_an_outage_too() {
    assert_eq!(times_of(Close, |_, it| it.received += 1)[0], 306);
}

#[test]
fn a_connection_that_receives_flow_data_is_probed_only_without_acknowledgements() {
    let receive =
        |it: &mut KeepAliveSample| (it.received, it.replies) = (it.replies + 1, it.replies + 1);
    assert_eq!(times_of(Probe, |_, it| receive(it)), Vec::from_iter((16..900).step_by(10)));
    let acknowledged = |tick: u32, it: &mut KeepAliveSample| {
        receive(it);
        it.acknowledgements = (tick / 10).into();
    };
    assert!(times_of(Probe, acknowledged).is_empty());
}

#[test]
fn the_peer_gets_time_to_retransmit_after_the_path_is_back_but_not_forever() {
    assert_eq!(times_of(Close, |tick, it| it.is_retransmitting = tick < 260)[0], 560);
    assert_eq!(times_of(Close, |tick, it| it.is_retransmitting = tick % 50 < 9)[0], 600);
}

#[test]
fn a_pause_of_this_process_is_no_outage() {
    let start = start_time();
    let mut keep_alive = KeepAlive::new(OUTAGE_MAX, start);
    keep_alive.handle_tick(KeepAliveSample::default(), start + 2 * OUTAGE_MAX);
    assert_eq!(keep_alive.idle_time(), 2 * limits::TUNNEL_TICK);
}

#[expect(clippy::disallowed_methods, reason = "a test needs some instant to start from")]
fn start_time() -> Instant {
    Instant::now()
}
