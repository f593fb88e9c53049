use super::*;

#[test]
fn queues_and_records_shrink_with_the_rate_of_the_path() {
    for (path, window, round_trip_us, queue_kib, record_kib) in [
        ("a data centre", 14_480, 100, 128, 16),
        ("an idle path of 20 ms", 14_480, 20_000, 128, 16),
        ("100 ms, before slow start", 14_480, 100_000, 16, 2),
        ("1 Gbit/s at 100 ms", 12_500_000, 100_000, 128, 16),
        ("3 Mbit/s", 15_000, 40_000, 64, 8),
        ("1 Mbit/s behind a full queue", 250_000, 2_000_000, 16, 2),
        ("after a timeout", 1_448, 5_000_000, 16, 2),
        ("without statistics", 0, 0, 128, 16),
        ("the largest window", u32::MAX, 1, 128, 16),
    ] {
        let limit = SendQueueLimit::for_path(window, Duration::from_micros(round_trip_us));
        let expected = (queue_kib * 1024, record_kib * 1024);
        assert_eq!((limit.bytes(), limit.record_bytes()), expected, "{path}");
    }
}
