use super::*;

const MIB: usize = 1024 * 1024;

#[test]
fn the_default_budget_is_a_quarter_of_the_container() {
    assert_eq!(default_budget(None), 256 * MIB);
    assert_eq!(default_budget(Some(1024 * MIB)), 256 * MIB);
    assert_eq!(default_budget(Some(4096 * MIB)), 1024 * MIB);
    assert_eq!(default_budget(Some(32 * MIB)), 16 * MIB);
}

#[test]
fn any_number_of_shares_stays_below_the_threshold() {
    for (priority, threshold) in
        [(Priority::Low, 64), (Priority::Normal, 96), (Priority::High, 160)]
    {
        let mut usage = MemoryUsage { limit: 256 * MIB, used: 0 };
        for _ in 0..10_000 {
            usage.used += usage.buffer_limit(priority);
        }
        assert_eq!(usage.used.div_ceil(MIB), threshold);
    }
}

#[test]
fn reads_get_smaller_as_the_budget_fills() {
    let size = |used| MemoryUsage { limit: 256 * MIB, used: used * MIB }.read_size(64 * 1024);
    assert_eq!([size(0), size(100), size(300)], [64 * 1024, 16 * 1024, 4 * 1024]);
}

#[test]
fn a_shared_window_grows_in_steps_and_is_not_taken_away_by_others() {
    let window = |used, held, wanted| {
        MemoryUsage { limit: 256 * MIB, used: used * MIB }.shared_window(held * MIB, wanted * MIB)
            / MIB
    };
    assert_eq!([window(0, 0, 8), window(0, 0, 100), window(300, 40, 100)], [8, 28, 40]);
    assert_eq!(window(300, 40, 4), 4);
}

#[test]
fn a_large_buffer_has_room_only_while_the_budget_is_mostly_free() {
    let usage = |used| MemoryUsage { limit: 256 * MIB, used: used * MIB };
    assert!(usage(0).has_room_for(MIB));
    assert!(!usage(200).has_room_for(MIB));
    assert!(usage(256).has_room_for(limits::MEMORY_READ_BYTES_MIN));
}
