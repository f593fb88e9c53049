use super::KeepAliveAction::{Close, Ping, Probe};
use super::*;

const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// The tenths of a second at which `action` is due. `step` runs before each tick.
fn times_of(action: KeepAliveAction, step: impl Fn(u32, &mut KeepAliveSample)) -> Vec<u32> {
    let start = start_time();
    let mut keep_alive = KeepAlive::new(OUTAGE_MAX, start, start);
    let mut sample = KeepAliveSample::default();
    let is_due = |tick: &u32| {
        step(*tick, &mut sample);
        keep_alive.handle_tick(sample, None, start + *tick * limits::TUNNEL_TICK) == action
    };
    (1..900).filter(is_due).collect()
}

#[test]
fn a_silent_connection_is_probed_every_second_until_the_outage_is_too_long() {
    assert_eq!(times_of(Ping, |_, _| {}), [3, 6, 9]);
    assert_eq!(times_of(Probe, |_, _| {}), Vec::from_iter((19..300).step_by(10)));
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
    let mut keep_alive = KeepAlive::new(OUTAGE_MAX, start, start);
    keep_alive.handle_tick(KeepAliveSample::default(), None, start + 2 * OUTAGE_MAX);
    assert_eq!(keep_alive.idle_time(), 2 * limits::TUNNEL_TICK);
}

/// A connection whose peer replies to each ping after `round_trip`, until `fails_at`.
struct Link {
    keep_alive: KeepAlive,
    schedule: PingSchedule,
    sample: KeepAliveSample,
    fails_at: Option<Instant>,
    replies_due: Vec<Instant>,
    now: Instant,
    ticks: u32,
    pings: u32,
}

impl Link {
    fn resting(interval: Duration, round_trip_ms: u64) -> Self {
        let now = start_time();
        let round_trip = Duration::from_millis(round_trip_ms);
        let mut link = Self {
            keep_alive: KeepAlive::new(OUTAGE_MAX, now, now),
            schedule: PingSchedule { interval, phase: Duration::ZERO },
            sample: KeepAliveSample { round_trip, ..KeepAliveSample::default() },
            fails_at: None,
            replies_due: Vec::new(),
            now,
            ticks: 0,
            pings: 0,
        };
        link.run_until(KeepAlive::is_resting);
        link
    }

    fn tick(&mut self) {
        self.now = self.keep_alive.poll_timeout();
        let arrived = self.replies_due.extract_if(.., |at| *at <= self.now);
        let count = arrived.filter(|at| self.fails_at.is_none_or(|end| *at < end)).count() as u64;
        self.sample.received += count;
        self.sample.replies += count;
        self.sample.acknowledgements += count;
        self.ticks += 1;
        if self.keep_alive.handle_tick(self.sample, Some(self.schedule), self.now) == Ping {
            self.pings += 1;
            self.replies_due.push(self.now + self.sample.round_trip);
        }
    }

    fn run_until(&mut self, holds: fn(&KeepAlive) -> bool) -> Duration {
        let start = self.now;
        while !holds(&self.keep_alive) {
            assert!(self.now < start + OUTAGE_MAX, "{:?}", self.keep_alive);
            self.tick();
        }
        self.now - start
    }
}

#[test]
fn a_resting_connection_ticks_only_to_ping_and_to_see_the_reply() {
    for round_trip_ms in [1, 80, 300, 700] {
        let mut link = Link::resting(limits::UNUSED_PEER_PING_INTERVAL, round_trip_ms);
        let (end, ticks, pings) = (link.now + Duration::from_secs(60), link.ticks, link.pings);
        while link.keep_alive.poll_timeout() <= end {
            link.tick();
            assert!(link.keep_alive.is_resting(), "{round_trip_ms} ms");
        }
        assert_eq!(link.pings - pings, 30);
        assert!(u64::from(link.ticks - ticks) <= 30 * (2 + round_trip_ms / 250));
    }
}

#[test]
fn the_prober_of_a_peer_in_use_notices_a_failure_within_about_a_second() {
    for round_trip_ms in [1, 40, 150, 300] {
        for delay_ms in (0..500).step_by(25) {
            let mut link = Link::resting(limits::TUNNEL_KEEP_ALIVE, round_trip_ms);
            let delay = Duration::from_millis(2_000 + delay_ms);
            link.fails_at = Some(link.now + delay);
            let noticed = link.run_until(|it| it.idle_time() >= limits::PEER_SILENCE_MIN) - delay;
            // On a very long path, the next ping waits for the reply to the last.
            let skipped_pings = u32::try_from(round_trip_ms / 250).expect("few");
            let time_max = limits::PEER_SILENCE_MIN
                + limits::TUNNEL_TICK
                + skipped_pings * limits::TUNNEL_KEEP_ALIVE;
            assert!(noticed <= time_max, "{round_trip_ms} ms, at {delay_ms}: {noticed:?}");
        }
    }
}

#[test]
fn data_wakes_a_connection_for_a_while_and_a_wake_up_only_until_the_next_reply() {
    let mut link = Link::resting(limits::TCP_RESTING_PING_INTERVAL, 10);
    link.sample.data += 1;
    link.keep_alive.handle_tick(link.sample, Some(link.schedule), link.now);
    assert!(link.run_until(KeepAlive::is_resting) >= limits::REST_DELAY);

    link.keep_alive.handle_wake(Duration::from_millis(500), link.now);
    assert!(link.keep_alive.is_overdue());
    assert!(link.run_until(KeepAlive::is_resting) <= 2 * limits::TUNNEL_TICK);
    assert_eq!(link.keep_alive.idle_time(), Duration::ZERO);
}

#[test]
fn what_arrived_during_a_rest_is_no_reply_when_it_ends() {
    let mut link = Link::resting(limits::TCP_RESTING_PING_INTERVAL, 0);
    // The peer has pinged, and its kernel has acknowledged the pong.
    link.sample.received += 1;
    link.sample.replies += 1;
    link.keep_alive.handle_wake(limits::INHERITED_IDLE_TIME_MAX, link.now);
    link.keep_alive.handle_tick(link.sample, None, link.now);
    assert!(!link.keep_alive.has_reply());
    assert_eq!(link.keep_alive.idle_time(), limits::INHERITED_IDLE_TIME_MAX);
}

#[test]
fn a_pause_between_a_ping_and_its_reply_is_no_outage() {
    let mut link = Link::resting(limits::UNUSED_PEER_PING_INTERVAL, 1);
    link.tick();
    link.keep_alive.handle_tick(link.sample, Some(link.schedule), link.now + OUTAGE_MAX);
    assert_eq!(link.keep_alive.idle_time(), limits::REPLY_OVERDUE + limits::TUNNEL_KEEP_ALIVE);
}

#[expect(clippy::disallowed_methods, reason = "a test needs some instant to start from")]
pub(crate) fn start_time() -> Instant {
    Instant::now()
}
