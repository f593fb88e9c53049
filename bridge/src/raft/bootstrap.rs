//! Creates a log that starts from a given state with a single member, for bootstrap and recovery.

use std::path::Path;

use raft::eraftpb::ConfState;

use super::MemberId;
use super::disk::{Disk, OpenDirError, RaftDir};
use super::log::{self, InitialState, LogPosition, Membership, Sizes, SnapshotMark, Wal};
use super::offline::LogEnd;
use super::snapshot::{self, RaftSnapshot};

#[derive(Debug, thiserror::Error)]
pub enum InitLogError {
    #[error(transparent)]
    Dir(#[from] OpenDirError),
    #[error("the new log cannot be written")]
    Log(#[from] log::Error),
    #[error("the state cannot be written")]
    Snapshot(#[from] snapshot::Error),
}

/// Initializes an empty directory so that `member` continues alone from `state`, at the index after
/// `end`.
pub fn init_log(
    dir: &Path,
    member: MemberId,
    end: LogEnd,
    state: Vec<u8>,
) -> Result<(), InitLogError> {
    let mut disk = RaftDir::open(dir)?;
    let position = LogPosition { index: end.index + 1, term: end.term + 1 };
    let initial = initial_state(&mut disk, member, position, state)?;
    Wal::create(&mut disk, Sizes::default(), member.get(), initial)?;
    Ok(())
}

pub(super) fn initial_state(
    disk: &mut dyn Disk,
    member: MemberId,
    position: LogPosition,
    state: Vec<u8>,
) -> Result<InitialState, snapshot::Error> {
    let mut conf_state = ConfState::default();
    conf_state.voters.push(member.get());
    let snapshot = RaftSnapshot { position, conf_state, state };
    snapshot::save(disk, position, &snapshot.encode())?;
    let mut initial = InitialState {
        snapshot_mark: SnapshotMark { snapshot: position, base: position },
        membership: Membership { index: position.index, conf_state: snapshot.conf_state },
        ..InitialState::default()
    };
    initial.hard_state.term = position.term;
    initial.hard_state.commit = position.index;
    Ok(initial)
}
