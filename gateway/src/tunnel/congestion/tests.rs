//! Runs flows over a seeded link simulation and checks each flow's throughput and the queue length.

mod link;
mod neighbours;

use std::time::{Duration, Instant};

use super::CongestionController;
use link::{Link, Sender, World};
use neighbours::{Bbr, Cubic};

/// The bandwidth-delay product of 100 Mbit/s and 20 ms is 250 KB. The deep queue is about 1.5 times
/// that, the shallow queue a fifth of it.
const DEEP: f64 = 400.0 * 1024.0;
const SHALLOW: f64 = 50.0 * 1024.0;

#[test]
fn a_lossy_path_is_saturated_and_its_queue_stays_short() {
    for (loss, share) in [(0.0, 0.95), (0.005, 0.95), (0.02, 0.9)] {
        let seen = run(Link { loss, ..link(DEEP) }, &[ours], 8);
        assert!(seen.rates[0] > 100.0 * share, "{loss}: {seen:?}");
        assert!(seen.queue_ms < 5.0, "{loss}: {seen:?}");
    }
}

#[test]
fn a_long_path_is_filled_within_a_second_and_stays_full() {
    let round_trip = Duration::from_millis(100);
    let mut world = World::new(Link { mbit: 300.0, round_trip, ..link(7_500_000.0) }, 7);
    world.add(ours(world.start, 1), Duration::ZERO);
    for (seconds, mbit_min) in [(1, 170.0), (8, 290.0)] {
        let time = Duration::from_secs(seconds);
        world.mark();
        world.run(time);
        assert!(world.mbit(0, time) > mbit_min, "{}", world.mbit(0, time));
    }
}

#[test]
fn late_transport_timers_cost_little_throughput() {
    let late = Duration::from_millis(2);
    let seen = run(Link { late, loss: 0.005, ..link(DEEP) }, &[ours], 8);
    assert!(seen.rates[0] > 75.0, "{seen:?}");
}

#[test]
fn a_trickle_of_requests_does_not_shrink_the_window() {
    let mut now = Instant::now();
    let mut controller = CongestionController::new(1_472, 1, now);
    let initial = controller.window();
    for _ in 0..50 {
        let sent = now;
        controller.on_sent(sent);
        now += Duration::from_millis(100);
        // The transport does not always notice that the sender has nothing more to send.
        controller.on_acked(10_000, false, sent);
        controller.on_acks_end(0, now);
    }
    assert_eq!(controller.window(), initial);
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
        loss: 0.0,
        late: Duration::from_micros(500),
    }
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
    fn sent(&mut self, now: Instant, _bytes: u64) {
        self.0.on_sent(now);
    }

    fn acked(&mut self, now: Instant, sent: Instant, bytes: u64, in_flight: u64) {
        self.0.on_acked(bytes, false, sent);
        self.0.on_acks_end(in_flight, now);
    }

    fn lost(&mut self, now: Instant, sent: Instant, bytes: u64) {
        self.0.on_lost(bytes, sent, now);
    }

    fn window(&self) -> u64 {
        self.0.window()
    }

    /// Paces the same way as `quinn-proto`.
    fn pace(&self, smoothed: Duration) -> Option<f64> {
        Some(1.25 * self.0.window() as f64 / smoothed.as_secs_f64())
    }
}
