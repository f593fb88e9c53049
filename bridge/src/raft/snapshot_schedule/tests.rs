use super::*;

const MIB: usize = 1024 * 1024;

fn entries_until_due(snapshot_bytes: usize, command_bytes: usize) -> u64 {
    let mut schedule = SnapshotSchedule::new(10_000);
    schedule.record_command(MIB);
    schedule.restart();
    schedule.record_size(snapshot_bytes);
    let due = (1..1_000_000).find(|entries| {
        schedule.record_command(command_bytes);
        schedule.is_due(*entries)
    });
    due.expect("a snapshot is due at some point")
}

#[test]
fn the_interval_grows_with_the_state_up_to_a_limit() {
    assert_eq!(entries_until_due(MIB, 256), 10_000);
    assert_eq!(entries_until_due(5 * MIB, 256), 20_480);
    assert_eq!(entries_until_due(200 * MIB, 256), 50_000);
}

#[test]
fn large_commands_cause_an_early_snapshot_whatever_the_size_of_the_state() {
    assert_eq!(entries_until_due(0, MIB), 64);
    assert_eq!(entries_until_due(200 * MIB, MIB), 64);
}

#[test]
fn a_request_holds_until_the_next_snapshot_starts() {
    let mut schedule = SnapshotSchedule::new(10_000);
    schedule.request();
    // A snapshot that started before the request does not satisfy it.
    schedule.record_size(MIB);
    assert!(schedule.is_due(1));
    schedule.restart();
    assert!(!schedule.is_due(1));
}
