use proptest::prelude::*;
use raft::eraftpb::{ConfState, Entry, HardState};

use super::super::disk::memory::MemoryDisk;
use super::*;

const SMALL: Sizes = Sizes { segment_bytes: 4 * 1024, frame_bytes: 1024 };
const LARGE: Sizes = Sizes { segment_bytes: 16 * 1024, frame_bytes: 8 * 1024 };

#[test]
fn appended_entries_survive_a_reopen() {
    let (disk, expected) = written(40, SMALL);
    assert_eq!(opened(&disk).expect("an undamaged log"), expected);
}

#[test]
fn a_later_entry_with_a_lower_index_truncates_the_log() {
    let (disk, _) = written(5, SMALL);
    let mut log = reopen(&disk, SMALL);
    log.append(&mut disk.clone(), batch(3..=3, 9, 2)).expect("a working disk");
    let found = opened(&disk).expect("an undamaged log");
    let terms: Vec<u64> = found.entries.iter().map(|entry| entry.term).collect();
    assert_eq!(terms, [1, 1, 9]);
}

#[test]
fn one_batch_is_one_flush() {
    let (disk, _) = written(0, LARGE);
    let mut log = reopen(&disk, LARGE);
    let before = disk.sync_count();
    log.append(&mut disk.clone(), batch(1..=40, 1, 0)).expect("a working disk");
    assert_eq!(disk.sync_count() - before, 1);
}

#[test]
fn compaction_removes_only_segments_below_the_snapshot() {
    let (disk, mut expected) = written(100, SMALL);
    let mut log = reopen(&disk, SMALL);
    let segments = log.segment_count();
    let mark = SnapshotMark {
        snapshot: LogPosition { index: 80, term: 1 },
        base: LogPosition { index: 70, term: 1 },
    };
    let batch = LogBatch { snapshot_mark: Some(mark), ..LogBatch::default() };
    log.append(&mut disk.clone(), batch).expect("a working disk");
    log.compact(&mut disk.clone()).expect("a working disk");
    assert!(log.segment_count() < segments && segments > 5);
    expected.snapshot_mark = mark;
    expected.entries.drain(..70);
    let found = opened(&disk).expect("a compacted log");
    assert_eq!(found, expected);
    // Reopening gives the same result, and a missing segment is detected.
    assert_eq!(opened(&disk).expect("a compacted log"), expected);
    let mut disk = disk.fork();
    let first = disk.names().remove(0);
    disk.remove(&first).expect("a file just listed");
    assert!(matches!(opened(&disk), Err(Error::Missing { .. })));
}

#[test]
fn an_installed_snapshot_discards_the_old_log() {
    let (disk, _) = written(10, SMALL);
    let mut log = reopen(&disk, SMALL);
    let base = LogPosition { index: 50, term: 3 };
    let mut installed = batch(51..=52, 3, 50);
    installed.snapshot_mark = Some(SnapshotMark { snapshot: base, base });
    log.append(&mut disk.clone(), installed).expect("a working disk");
    let found = opened(&disk).expect("an undamaged log");
    let indexes: Vec<u64> = found.entries.iter().map(|entry| entry.index).collect();
    assert_eq!((indexes, found.hard_state.commit), (vec![51, 52], 50));
}

#[test]
fn a_tail_replaced_across_segments_is_not_corruption_after_compaction() {
    for base in 60..120 {
        let disk = MemoryDisk::default();
        let mut log = begun(&disk);
        for index in 1..=100 {
            log.append(&mut disk.clone(), batch(index..=index, 1, 0)).expect("a working disk");
        }
        for index in 60..=120 {
            log.append(&mut disk.clone(), batch(index..=index, 2, 0)).expect("a working disk");
        }
        let position = LogPosition { index: base, term: 2 };
        let snapshot_mark = Some(SnapshotMark { snapshot: position, base: position });
        let marked = LogBatch { snapshot_mark, ..LogBatch::default() };
        log.append(&mut disk.clone(), marked).expect("a working disk");
        log.compact(&mut disk.clone()).expect("a working disk");
        let found = opened(&disk).unwrap_or_else(|error| panic!("base {base}: {error}"));
        let found: Vec<(u64, u64)> = found.entries.iter().map(|it| (it.index, it.term)).collect();
        let expected: Vec<(u64, u64)> = (base + 1..=120).map(|index| (index, 2)).collect();
        assert_eq!(found, expected, "base {base}");
    }
}

#[test]
fn every_flipped_byte_is_harmless_or_reported() {
    let (disk, expected) = written(12, SMALL);
    let mut refused = 0;
    for name in disk.names() {
        let whole = disk.content(&name);
        for at in 0..whole.len() {
            let damaged = disk.fork();
            let mut bytes = whole.clone();
            bytes[at] ^= 1 << (at % 8);
            damaged.replace(&name, bytes);
            match opened(&damaged) {
                Ok(found) => assert_same(&found, &expected, &format!("{name} byte {at}")),
                Err(Error::Damaged { path, offset, .. }) => {
                    refused += 1;
                    assert_eq!(path.to_str(), Some(name.as_str()));
                    assert!(offset <= at as u64, "byte {at} is reported at {offset}");
                }
                Err(other) => panic!("{name} byte {at}: {other}"),
            }
        }
    }
    assert!(refused > 3_000, "only {refused} of the flips were noticed");
}

#[test]
fn a_file_truncated_at_any_offset_is_rejected() {
    let (disk, _) = written(12, SMALL);
    for name in disk.names() {
        let whole = disk.content(&name);
        for length in 0..whole.len() {
            let damaged = disk.fork();
            damaged.replace(&name, whole[..length].to_vec());
            assert!(opened(&damaged).is_err(), "{name} cut to {length} bytes was taken");
        }
    }
}

#[test]
fn a_zeroed_tail_loses_only_the_unfinished_write() {
    let (disk, before) = written(5, LARGE);
    let name = disk.names().remove(0);
    let mut log = reopen(&disk, LARGE);
    let start = log.position;
    log.append(&mut disk.clone(), batch(6..=20, 1, 5)).expect("a working disk");
    let after = opened(&disk.fork()).expect("an undamaged log");
    let whole = disk.content(&name);
    let end = whole.iter().rposition(|byte| *byte != 0).expect("a written log") + 1;
    for cut in start..end {
        let torn = disk.fork();
        let mut bytes = whole.clone();
        bytes[cut..].fill(0);
        torn.replace(&name, bytes);
        let found = opened(&torn).expect("a torn tail is no damage");
        assert!(found.entries == before.entries || found.entries == after.entries, "cut at {cut}");
        let again = opened(&torn).expect("a log whose tail was cut");
        assert_eq!((again.entries, again.torn_write), (found.entries, None), "cut at {cut}");
    }
}

#[test]
fn acknowledged_entries_survive_power_loss_whichever_sectors_persist() {
    for mask in 0..64_u32 {
        let (disk, expected) = written(5, SMALL);
        let mut log = reopen(&disk, SMALL);
        disk.fail_next_sync();
        let lost = log.append(&mut disk.clone(), batch(6..=20, 1, 5));
        assert!(matches!(lost, Err(Error::Io { action: "flush", .. })));
        disk.crash(|sector| mask & (1 << sector) != 0);
        let found = opened(&disk).expect("a power cut is no damage");
        assert_eq!(found.entries[..5], expected.entries[..], "sectors {mask:b}");
    }
}

#[test]
fn data_readable_after_a_failed_flush_is_synced_before_use() {
    let (disk, _) = written(3, SMALL);
    let mut log = reopen(&disk, SMALL);
    disk.fail_next_sync();
    log.append(&mut disk.clone(), batch(4..=4, 1, 3)).expect_err("a failing flush");
    let (_, found) = open(&disk).expect("a log");
    assert_eq!(found.entries.len(), 4);
    disk.crash(|_| false);
    assert_eq!(opened(&disk).expect("a log").entries, found.entries);
}

#[test]
fn a_crash_before_the_first_flush_leaves_no_log() {
    let disk = MemoryDisk::default();
    disk.fail_next_sync();
    assert!(Wal::create(&mut disk.clone(), SMALL, 7, InitialState::default()).is_err());
    disk.crash(|_| false);
    assert!(open(&disk).is_none());
    assert!(disk.names().is_empty());
}

#[test]
fn a_commit_index_beyond_the_log_is_detected() {
    let (disk, _) = written(5, SMALL);
    let mut log = reopen(&disk, SMALL);
    let hard_state = HardState { commit: 9, ..HardState::default() };
    let batch = LogBatch { hard_state: Some(hard_state), ..LogBatch::default() };
    log.append(&mut disk.clone(), batch).expect("a working disk");
    assert!(matches!(opened(&disk), Err(Error::Short { commit: 9, last: 5, .. })));
}

/// The operations that Raft may perform on a log.
#[derive(Debug, Clone)]
enum Step {
    Append {
        count: u64,
    },
    /// A new leader overwrites uncommitted entries.
    Replace {
        back: u64,
        count: u64,
    },
    /// A local snapshot, which retains some earlier entries.
    Snapshot {
        trailing: u64,
    },
    /// A snapshot from the leader, covering entries that this member lacks.
    Install {
        ahead: u64,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1_u64..30).prop_map(|count| Step::Append { count }),
        2 => (1_u64..60, 1_u64..60).prop_map(|(back, count)| Step::Replace { back, count }),
        2 => (0_u64..20).prop_map(|trailing| Step::Snapshot { trailing }),
        1 => (0_u64..40).prop_map(|ahead| Step::Install { ahead }),
    ]
}

/// Runs the steps; without `compacts` no segment is ever removed.
fn run(steps: &[Step], compacts: bool) -> MemoryDisk {
    let disk = MemoryDisk::default();
    let mut log = begun(&disk);
    let mut terms = vec![0];
    let mut base = 0;
    let mut commit = 0;
    let mut term = 1;
    for step in steps {
        let last = terms.len() as u64 - 1;
        let appended = |first: u64, count: u64, term: u64, commit: u64| {
            batch(first..=first + count - 1, term, commit)
        };
        let batch = match *step {
            Step::Append { count } => {
                terms.extend(vec![term; count as usize]);
                appended(last + 1, count, term, commit)
            }
            Step::Replace { back, count } => {
                term += 1;
                let first = last.saturating_sub(back).max(commit) + 1;
                terms.truncate(first as usize);
                terms.extend(vec![term; count as usize]);
                appended(first, count, term, commit)
            }
            Step::Snapshot { trailing } => {
                commit = last;
                let at = |index: u64| LogPosition { index, term: terms[index as usize] };
                base = last.saturating_sub(trailing).max(base);
                let mark = SnapshotMark { snapshot: at(last), base: at(base) };
                let hard_state = HardState { term, vote: 7, commit, ..HardState::default() };
                let hard_state = Some(hard_state);
                LogBatch { snapshot_mark: Some(mark), hard_state, ..LogBatch::default() }
            }
            Step::Install { ahead } => {
                term += 1;
                commit = last + 1 + ahead;
                terms.resize(commit as usize + 1, term);
                base = commit;
                let position = LogPosition { index: commit, term };
                let mark = SnapshotMark { snapshot: position, base: position };
                let hard_state = HardState { term, vote: 7, commit, ..HardState::default() };
                let hard_state = Some(hard_state);
                LogBatch { snapshot_mark: Some(mark), hard_state, ..LogBatch::default() }
            }
        };
        log.append(&mut disk.clone(), batch).expect("a working disk");
        if compacts {
            log.compact(&mut disk.clone()).expect("a working disk");
        }
    }
    disk
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn recovery_does_not_depend_on_which_segments_were_compacted(
        steps in prop::collection::vec(step(), 1..16),
    ) {
        let whole = opened(&run(&steps, false)).expect("an undamaged log");
        prop_assert_eq!(opened(&run(&steps, true)).expect("a compacted log"), whole);
    }

    /// Writes random batches, cuts the power during one more, and flips a bit. Recovery never loses
    /// an acknowledged entry or returns different bytes.
    #[test]
    fn crashes_and_bit_flips_lose_nothing_silently(
        batches in prop::collection::vec((1_u64..6, 0_usize..900), 1..12),
        mask in any::<u64>(),
        flip in prop::option::of((any::<prop::sample::Index>(), 0_u8..8)),
    ) {
        let disk = MemoryDisk::default();
        let mut log = Wal::create(&mut disk.clone(), SMALL, 7, InitialState::default())
            .expect("a working disk");
        let mut acknowledged = Vec::new();
        let (last, earlier) = batches.split_last().expect("at least one batch");
        for (count, size) in earlier {
            let entries = sized(acknowledged.len() as u64 + 1, *count, *size);
            acknowledged.extend(entries.clone());
            let batch = LogBatch { entries, ..LogBatch::default() };
            log.append(&mut disk.clone(), batch).expect("a working disk");
        }
        let entries = sized(acknowledged.len() as u64 + 1, last.0, last.1);
        disk.fail_next_sync();
        log.append(&mut disk.clone(), LogBatch { entries, ..LogBatch::default() })
            .expect_err("a disk that cannot flush");
        disk.crash(|sector| mask & (1 << (sector % 64)) != 0);
        if let Some((at, bit)) = flip {
            let names = disk.names();
            let name = &names[at.index(names.len())];
            let mut bytes = disk.content(name);
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
            disk.replace(name, bytes);
        }
        match opened(&disk) {
            Ok(found) => {
                prop_assert!(found.entries.len() >= acknowledged.len());
                prop_assert_eq!(&found.entries[..acknowledged.len()], &acknowledged[..]);
            }
            Err(error) => prop_assert!(flip.is_some(), "refused without damage: {}", error),
        }
    }
}

fn begun(disk: &MemoryDisk) -> Wal {
    Wal::create(&mut disk.clone(), SMALL, 7, InitialState::default()).expect("a working disk")
}

fn reopen(disk: &MemoryDisk, sizes: Sizes) -> Wal {
    Wal::open(&mut disk.clone(), sizes).expect("an undamaged log").expect("a log").0
}

fn open(disk: &MemoryDisk) -> Option<(Wal, Recovered)> {
    Wal::open(&mut disk.clone(), SMALL).expect("an undamaged log")
}

/// Opens the log. `owner` is left out of the comparison because it counts opens.
fn opened(disk: &MemoryDisk) -> Result<Recovered, Error> {
    let (_, mut recovered) = Wal::open(&mut disk.clone(), SMALL)?.expect("a log that was begun");
    assert_eq!(recovered.owner.member, 7);
    recovered.owner = LogOwner::default();
    Ok(recovered)
}

/// A log of `count` entries in batches of one, and its expected contents.
fn written(count: u64, sizes: Sizes) -> (MemoryDisk, Recovered) {
    let disk = MemoryDisk::default();
    let mut beginning = InitialState::default();
    beginning.membership.conf_state.voters.push(7);
    let mut log = Wal::create(&mut disk.clone(), sizes, 7, beginning).expect("a working disk");
    let mut expected = Recovered::default();
    expected.membership.conf_state.voters.push(7);
    for index in 1..=count {
        let batch = batch(index..=index, 1, index - 1);
        expected.entries.extend(batch.entries.clone());
        expected.hard_state = batch.hard_state.clone().unwrap_or_default();
        log.append(&mut disk.clone(), batch).expect("a working disk");
    }
    if count > 0 {
        let mut conf_state = ConfState::default();
        conf_state.voters.extend([7, 8]);
        expected.membership = Membership { index: count, conf_state };
        let membership = Some(expected.membership.clone());
        let batch = LogBatch { membership, ..LogBatch::default() };
        log.append(&mut disk.clone(), batch).expect("a working disk");
    }
    (disk, expected)
}

fn batch(indexes: std::ops::RangeInclusive<u64>, term: u64, commit: u64) -> LogBatch {
    let entries = indexes.map(|index| entry(index, term, 150)).collect();
    let hard_state = HardState { term, vote: 7, commit, ..HardState::default() };
    LogBatch { entries, hard_state: Some(hard_state), ..LogBatch::default() }
}

fn sized(first: u64, count: u64, size: usize) -> Vec<Entry> {
    (first..first + count).map(|index| entry(index, 1, size)).collect()
}

fn entry(index: u64, term: u64, size: usize) -> Entry {
    let data = format!("{index:08}").repeat(size / 8 + 1).into_bytes();
    Entry { index, term, data: data.into(), ..Entry::default() }
}

fn assert_same(found: &Recovered, expected: &Recovered, place: &str) {
    let found = Recovered { torn_write: None, ..found.clone() };
    assert_eq!(&found, expected, "{place}");
}
