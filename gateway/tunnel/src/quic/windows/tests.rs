use super::*;

const MIB: u64 = 1024 * 1024;

#[test]
fn the_send_window_grows_on_a_long_path_up_to_the_memory_budget() {
    let window = |round_trip_ms, congestion_window, used| {
        let usage = MemoryUsage { limit: 256 << 20, used };
        send_window(Duration::from_millis(round_trip_ms), congestion_window * MIB, MIB, usage) / MIB
    };
    assert_eq!([window(1, 50, 0), window(20, 0, 0), window(20, 3, 0)], [1, 1, 12]);
    assert_eq!([window(20, 50, 0), window(20, 50, 160 << 20), window(20, 50, 1 << 30)], [48, 8, 1]);
}
