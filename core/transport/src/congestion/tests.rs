//! Runs flows over a seeded link simulation and checks each flow's throughput and the queue length.

mod link;
mod neighbours;

use std::time::{Duration, Instant};

use super::CongestionController;
use link::{Link, Sender, World, some_time};
use neighbours::{Bbr, Cubic};

/// The bandwidth-delay product of 100 Mbit/s and 20 ms is 250 KB. The deep queue is about 1.5 times
/// that, the shallow queue a fifth of it.
const DEEP: f64 = 400.0 * 1024.0;
const SHALLOW: f64 = 50.0 * 1024.0;
const LONG_ROUND_TRIP: Duration = Duration::from_millis(100);

#[test]
fn a_lossy_path_is_saturated_and_its_queue_stays_short() {
    for (loss, share) in [(0.0, 0.95), (0.005, 0.95), (0.02, 0.9)] {
        let seen = run(Link { loss, ..link(DEEP) }, &[ours], 8);
        assert!(seen.rates[0] > 100.0 * share, "{loss}: {seen:?}");
        assert!(seen.queue_ms < 5.0, "{loss}: {seen:?}");
    }
}

#[test]
fn a_long_path_is_filled_in_three_round_trips_without_overflowing_its_queue() {
    for mbit in [30.0, 100.0, 300.0, 1_000.0] {
        let mut world = alone_on(long_link(mbit, 1.0));
        // The first acknowledgement takes one more.
        world.run(4 * LONG_ROUND_TRIP);
        for rounds in [3, 20] {
            let rate = rate_over(&mut world, rounds * LONG_ROUND_TRIP);
            assert!(rate > 0.95 * mbit, "{mbit}: {rate}");
        }
        assert_eq!(world.dropped, 0, "{mbit}");
    }
}

#[test]
fn a_short_queue_or_a_policer_that_drops_the_first_bursts_is_still_filled() {
    for (is_policer, queue) in [(false, 0.08), (false, 0.2), (true, 0.2)] {
        for mbit in [30.0, 100.0, 300.0] {
            let mut world = alone_on(Link { is_policer, ..long_link(mbit, queue) });
            for rounds in [40, 200] {
                let rate = rate_over(&mut world, rounds * LONG_ROUND_TRIP);
                assert!(rate > 0.78 * mbit, "{is_policer}, {queue}, {mbit}: {rate}");
            }
        }
    }
}

#[test]
fn a_burst_is_paced_faster_but_does_not_exceed_the_window() {
    let now = some_time();
    let mut sender = Ours(CongestionController::new(1_500, 1, now));
    sender.shake_hands(now, LONG_ROUND_TRIP);
    let window = sender.0.window();
    assert!(sender.window() > 6 * window);
    sender.sent(now, window);
    assert_eq!(sender.window(), window);
}

#[test]
fn late_transport_timers_cost_little_throughput() {
    let late = Duration::from_millis(3);
    for round_trip in [10, 20].map(Duration::from_millis) {
        let seen = run(Link { late, round_trip, loss: 0.005, ..link(DEEP) }, &[ours], 8);
        assert!(seen.rates[0] > 95.0, "{round_trip:?}: {seen:?}");
        assert!(seen.queue_ms < 5.0, "{round_trip:?}: {seen:?}");
    }
}

#[test]
fn a_longer_route_slows_a_transfer_only_briefly() {
    for (before, after) in [(10, 20), (20, 30), (20, 50)] {
        let round_trip = Duration::from_millis(before);
        let mut world = alone_on(Link { round_trip, ..link(DEEP) });
        world.run(Duration::from_secs(2));
        world.reroute(Duration::from_millis(after));
        world.run(Duration::from_millis(1_500));
        for seconds in [3, 30] {
            let rate = rate_over(&mut world, Duration::from_secs(seconds));
            assert!(rate > 90.0, "{before} to {after} ms, {seconds} s: {rate}");
        }
    }
}

#[test]
fn a_round_trip_that_varies_threefold_does_not_starve_a_transfer() {
    let mut world = alone_on(link(DEEP));
    for milliseconds in [10, 27, 19, 30, 24, 14, 29].into_iter().cycle().take(2_000) {
        world.reroute(Duration::from_millis(milliseconds));
        world.run(Duration::from_millis(10));
    }
    let rate = world.mbit(0, Duration::from_secs(20));
    assert!(rate > 70.0, "{rate}");
}

#[test]
fn a_trickle_of_requests_does_not_shrink_the_window() {
    let mut now = some_time();
    let mut controller = CongestionController::new(1_472, 1, now);
    let initial = controller.window();
    for _ in 0..50 {
        let sent = now;
        controller.on_sent(10_000, sent);
        now += Duration::from_millis(100);
        // The transport does not always notice that the sender has nothing more to send.
        controller.on_acked(10_000, false, sent);
        controller.on_acks_end(0, now);
    }
    assert_eq!(controller.window(), initial);
}

#[test]
fn the_initial_window_of_a_slow_link_takes_a_fraction_of_a_second() {
    for bytes_per_second in [62_500, 250_000, 1_000_000] {
        let transmission = Duration::from_secs(1_200) / bytes_per_second;
        let window = window_after(&[(1_200, transmission), (50, Duration::ZERO)]);
        let seconds = window as f64 / f64::from(bytes_per_second);
        assert!((0.2..0.25).contains(&seconds), "{bytes_per_second}: {seconds}");
    }
}

#[test]
fn the_smallest_window_on_a_slow_link_is_not_taken_for_competing_traffic() {
    for mbit in [0.5, 1.0, 2.0, 5.0] {
        for flows in [&[ours as Start][..], &[ours, ours]] {
            let mut world = World::new(Link { mbit, ..link(DEEP) }, 7);
            for (flow, seed) in flows.iter().zip(1..) {
                let mut sender = flow(world.start, seed);
                probe_mtu(&mut *sender, mbit, world.start);
                world.add(sender, Duration::from_secs(1));
            }
            let rate = rate_over(&mut world, Duration::from_secs(60));
            assert!(rate * flows.len() as f64 > 0.8 * mbit, "{mbit}: {rate}");
            assert!(world.delay_ms() < 300.0, "{mbit}: {}", world.delay_ms());
        }
    }
}

#[test]
fn a_link_that_becomes_slower_keeps_a_queue_of_under_a_second() {
    for (flows, seed) in [1, 2].into_iter().cycle().zip(0..10) {
        let mut world = World::new(Link { mbit: 10.0, ..link(DEEP) }, seed);
        for flow in 1..=flows {
            world.add(ours(world.start, 9 * seed + flow), Duration::ZERO);
        }
        world.run(Duration::from_secs(3));
        world.set_rate(1.0);
        let rate = rate_over(&mut world, Duration::from_secs(40));
        assert!(rate * flows as f64 > 0.6, "{seed}: {rate}");
        assert!(world.delay_ms() < 800.0, "{seed}: {}", world.delay_ms());
    }
}

#[test]
fn cubic_with_a_queue_of_seconds_does_not_starve_a_transfer() {
    let seen = run(Link { mbit: 2.0, ..link(DEEP) }, &[ours, cubic], 90);
    assert!(seen.rates[0] > 0.2, "{seen:?}");
}

fn probe_mtu(sender: &mut dyn Sender, mbit: f64, now: Instant) {
    let transmission = Duration::from_secs_f64(link::PACKET as f64 * 8e-6 / mbit);
    sender.sent(now, link::PACKET);
    sender.acked(now + link(DEEP).round_trip + transmission, now, link::PACKET, 0);
}

#[test]
fn one_fast_packet_restores_the_initial_window_after_a_late_acknowledgement() {
    let (small, late) = ((50, Duration::ZERO), (1_500, Duration::from_millis(25)));
    assert_eq!(window_after(&[small]), 300_000);
    assert_eq!(window_after(&[small, late, (1_500, Duration::from_micros(500)), late]), 300_000);
}

#[test]
fn a_small_packet_in_the_same_acknowledgement_does_not_hide_a_slow_link() {
    let start = some_time();
    let at = |milliseconds| start + Duration::from_millis(milliseconds);
    let mut controller = CongestionController::new(1_500, 1, start);
    controller.on_sent(1_500, at(0));
    controller.on_sent(50, at(24));
    controller.on_acked(1_500, true, at(0));
    controller.on_acked(50, true, at(24));
    controller.on_acks_end(0, at(45));
    assert!(controller.window() < 15_000, "{controller:?}");
}

/// Each packet has a size, and a delay in addition to a round trip of 20 ms.
fn window_after(packets: &[(u64, Duration)]) -> u64 {
    let mut now = some_time();
    let mut controller = CongestionController::new(1_500, 1, now);
    for &(bytes, delay) in packets {
        let sent = now;
        controller.on_sent(bytes, sent);
        now += Duration::from_millis(20) + delay;
        controller.on_acked(bytes, true, sent);
        controller.on_acks_end(0, now);
    }
    controller.window()
}

#[test]
fn two_flows_with_our_controller_share_the_link_evenly() {
    for queue in [DEEP, SHALLOW] {
        let seen = run(link(queue), &[ours, ours], 20);
        assert!(seen.rates.iter().all(|rate| *rate > 38.0), "{queue}: {seen:?}");
    }
}

#[test]
fn competing_with_cubic_each_flow_gets_at_least_a_fifth() {
    for queue in [DEEP, SHALLOW] {
        let seen = run(link(queue), &[ours, cubic], 40);
        assert!(seen.rates.iter().all(|rate| *rate > 20.0), "{queue}: {seen:?}");
    }
}

#[test]
fn competing_with_bbr_our_controller_gets_more_than_cubic_would() {
    for queue in [DEEP, SHALLOW] {
        let ours = run(link(queue), &[ours, bbr], 30).rates[0];
        let cubic = run(link(queue), &[cubic, bbr], 30).rates[0];
        assert!(ours > cubic.min(20.0), "{queue}: {ours} {cubic}");
    }
}

/// Creates a flow's congestion controller from the start time and a seed.
type Start = fn(Instant, u64) -> Box<dyn Sender>;

#[derive(Debug)]
struct Seen {
    /// Mbit/s of each flow.
    rates: Vec<f64>,
    queue_ms: f64,
}

/// The flows start a second apart and are measured after five seconds.
fn run(link: Link, flows: &[Start], seconds: u64) -> Seen {
    let mut world = World::new(link, 7);
    for (flow, number) in flows.iter().zip(1..) {
        let sender = flow(world.start, number);
        world.add(sender, Duration::from_secs(number - 1));
    }
    world.run(Duration::from_secs(5));
    world.mark();
    let time = Duration::from_secs(seconds);
    world.run(time);
    let rates = (0..flows.len()).map(|flow| world.mbit(flow, time)).collect();
    Seen { rates, queue_ms: world.delay_ms() }
}

fn link(queue_bytes: f64) -> Link {
    Link {
        mbit: 100.0,
        round_trip: Duration::from_millis(20),
        queue_bytes,
        is_policer: false,
        loss: 0.0,
        late: Duration::from_micros(500),
    }
}

/// `queue` is a multiple of the bandwidth-delay product.
fn long_link(mbit: f64, queue: f64) -> Link {
    let product = mbit * 1e6 / 8.0 * LONG_ROUND_TRIP.as_secs_f64();
    Link { mbit, round_trip: LONG_ROUND_TRIP, ..link(queue * product) }
}

fn alone_on(link: Link) -> World {
    let mut world = World::new(link, 7);
    world.add(ours(world.start, 1), Duration::ZERO);
    world
}

fn rate_over(world: &mut World, time: Duration) -> f64 {
    world.mark();
    world.run(time);
    world.mbit(0, time)
}

struct Ours(CongestionController);

fn ours(now: Instant, seed: u64) -> Box<dyn Sender> {
    Box::new(Ours(CongestionController::new(1_500, seed.wrapping_mul(0x9E37_79B9_7F4A_7C15), now)))
}

fn cubic(now: Instant, _seed: u64) -> Box<dyn Sender> {
    Box::new(Cubic::new(now))
}

fn bbr(now: Instant, _seed: u64) -> Box<dyn Sender> {
    Box::new(Bbr::new(now))
}

impl Sender for Ours {
    fn shake_hands(&mut self, now: Instant, round_trip: Duration) {
        let sent = now.checked_sub(round_trip).expect("the machine has run for longer");
        // The packet is small, so its round trip includes no time for the transmission.
        self.sent(sent, 100);
        self.acked(now, sent, 100, 0);
    }

    fn sent(&mut self, now: Instant, bytes: u64) {
        self.0.on_sent(bytes, now);
    }

    fn acked(&mut self, now: Instant, sent: Instant, bytes: u64, in_flight: u64) {
        self.0.on_acked(bytes, false, sent);
        self.0.on_acks_end(in_flight, now);
    }

    fn lost(&mut self, now: Instant, sent: Instant, bytes: u64) {
        self.0.on_lost(bytes, sent, now);
    }

    fn window(&self) -> u64 {
        self.0.pacing_window()
    }

    /// Paces the same way as `quinn-proto`.
    fn pace(&self, smoothed: Duration) -> Option<f64> {
        Some(1.25 * self.0.pacing_window() as f64 / smoothed.as_secs_f64())
    }
}
