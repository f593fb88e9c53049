use proptest::prelude::*;

use super::*;
use crate::memory::SendCredit;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// A gateway's budget and one path, over which senders always have more to send.
struct Gateway {
    usage: MemoryUsage,
    path: PathRtt,
    now: Instant,
}

impl Gateway {
    fn new(round_trip_us: u64) -> Self {
        let round_trip = Duration::from_micros(round_trip_us);
        #[expect(clippy::disallowed_methods, reason = "an `Instant` has no other origin")]
        let now = Instant::now();
        let path = PathRtt { round_trip, round_trip_min: round_trip };
        Self { usage: MemoryUsage { limit: 256 * MIB, used: 0 }, path, now }
    }

    /// One round trip in which the reader consumes at most `bytes_max`. Returns the bytes consumed.
    fn round(&mut self, window: &mut ReceiveWindow, bytes_max: usize) -> usize {
        let arrived = window.outstanding().min(bytes_max);
        let mut left = arrived;
        while left > 0 {
            let piece = left.min(window.read_size());
            left -= piece;
            let before = window.reserved_bytes();
            if window.consume(piece) {
                window.update(self.path, self.usage, self.now);
            }
            self.usage.used = self.usage.used + window.reserved_bytes() - before;
        }
        self.now += self.path.round_trip;
        arrived
    }

    fn open(&mut self) -> ReceiveWindow {
        let window = ReceiveWindow::default();
        self.usage.used += window.reserved_bytes();
        window
    }

    fn stall_after(&mut self, mut bytes: usize) -> ReceiveWindow {
        let mut window = self.open();
        while bytes > 0 {
            bytes -= self.round(&mut window, bytes);
        }
        window
    }

    /// The number of round trips until a new stream carries `bytes` in one round trip.
    fn rounds_to_reach(&mut self, bytes: usize) -> usize {
        let mut window = self.open();
        (1..1_000).find(|_| self.round(&mut window, bytes) == bytes).expect("the window grows")
    }
}

#[test]
fn a_small_message_needs_no_update() {
    assert!(!ReceiveWindow::default().consume(16 * KIB - 1));
}

#[test]
fn a_fast_reader_fills_a_gigabit_link_of_20_ms_in_its_second_round_trip() {
    let mut gateway = Gateway::new(20_000);
    let mut window = gateway.open();
    let spare = gateway.path.spare_credit(0, gateway.usage);
    window.handle_borrowed(SendCredit::default().borrow(16 * MIB, spare));
    gateway.usage.used = window.reserved_bytes();
    assert!(gateway.round(&mut window, 2_500_000) > 1_500_000);
    assert_eq!(gateway.round(&mut window, 2_500_000), 2_500_000);
    // Without spare credit it takes three more.
    assert_eq!(gateway.rounds_to_reach(2_500_000), 5);
}

#[test]
fn a_window_settles_at_a_few_round_trips_of_what_the_reader_takes() {
    let mut gateway = Gateway::new(20_000);
    let mut window = gateway.open();
    for per_round in [MIB, 100 * KIB] {
        for _ in 0..100 {
            gateway.round(&mut window, per_round);
        }
        assert!((8 * per_round..=24 * per_round).contains(&window.size), "{window:?}");
    }
    for _ in 0..1_000 {
        gateway.round(&mut window, 2 * KIB);
    }
    assert_eq!(window.size, 64 * KIB);
}

#[test]
fn a_short_path_keeps_windows_small() {
    let mut gateway = Gateway::new(100);
    assert!(gateway.stall_after(256 * KIB).size <= 64 * KIB);
    assert_eq!(gateway.stall_after(100 * MIB).size, MIB);
}

#[test]
fn stalled_readers_stay_within_the_budget_and_leave_room_for_a_fast_one() {
    for round_trip_us in [100, 20_000] {
        let mut gateway = Gateway::new(round_trip_us);
        for _ in 0..2_000 {
            gateway.stall_after(300 * KIB);
        }
        assert!(gateway.usage.used < 110 * MIB, "{:?}", gateway.usage);
        assert!(gateway.rounds_to_reach(512 * KIB) < 120);
    }
}

#[test]
fn readers_that_stall_at_full_speed_stay_within_the_budget() {
    let mut gateway = Gateway::new(100_000);
    for _ in 0..2_000 {
        gateway.stall_after(8 * MIB);
    }
    let minimums = 2_000 * limits::WINDOW_BYTES_MIN;
    assert!(gateway.usage.used + minimums < 200 * MIB, "{:?}", gateway.usage);
}

#[test]
fn one_download_over_100_ms_gets_three_round_trips_of_a_gigabit_link() {
    let mut gateway = Gateway::new(100_000);
    assert!(gateway.stall_after(100 * MIB).size > 3 * 12_500_000);
    // Two such readers that stall leave spare credit for new streams.
    gateway.stall_after(100 * MIB);
    assert!(gateway.path.spare_credit(0, gateway.usage) > 512 * KIB, "{:?}", gateway.usage);
}

#[test]
fn on_a_long_path_only_a_fast_reader_gets_a_large_window_early() {
    assert!(Gateway::new(100_000).stall_after(2_500_000).size > 2 * 12_500_000);
    assert!(Gateway::new(100_000).stall_after(300 * KIB).size < 5 * MIB);
    let mut gateway = Gateway::new(100_000);
    let mut slow = gateway.open();
    for _ in 0..200 {
        gateway.round(&mut slow, 100 * KIB);
        assert!(slow.size < 8 * MIB, "{slow:?}");
    }
}

#[test]
fn a_moved_flow_keeps_its_window() {
    let mut gateway = Gateway::new(20_000);
    let previous = gateway.stall_after(20 * MIB);
    let mut next = gateway.open();
    next.continue_from(&previous);
    assert!(next.consume(0));
    assert!(next.update(gateway.path, gateway.usage, gateway.now) > 4 * MIB);
}

proptest! {
    /// Both ends agree on the credit, and a reader that has taken everything is never left waiting.
    #[test]
    fn a_stream_never_hangs(
        steps in prop::collection::vec((0..4u8, 1..300 * KIB, 0..300 * MIB), 1..200),
    ) {
        let Gateway { path, mut now, .. } = Gateway::new(20_000);
        let mut window = ReceiveWindow::default();
        let mut credit = SendCredit::default();
        let mut unread = 0;
        for (step, bytes, used) in steps {
            match step {
                0 => {
                    window.handle_borrowed(credit.borrow(bytes, used / 64));
                    let sent = bytes.min(credit.available());
                    credit.spend(sent);
                    unread += sent;
                }
                1 => window.handle_returned(credit.release_unused()),
                2 => now += Duration::from_micros(bytes as u64),
                _ => {
                    let taken = bytes.min(unread);
                    unread -= taken;
                    if window.consume(taken) {
                        let usage = MemoryUsage { limit: 256 * MIB, used };
                        credit.handle_grant(window.update(path, usage, now));
                    }
                }
            }
            prop_assert_eq!(window.outstanding(), unread + credit.available());
            prop_assert!(window.outstanding() > 0);
        }
    }
}
