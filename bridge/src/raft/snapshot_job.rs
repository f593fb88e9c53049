//! The part of taking a snapshot that can run on any thread.

use super::StateEncoder;
use super::snapshot::RaftSnapshot;
use super::storage::SnapshotInfo;

/// A copy of the state at one log position. Encoding it needs neither the replica nor the disk.
pub(super) struct SnapshotJob {
    pub(super) info: SnapshotInfo,
    pub(super) encode_state: StateEncoder,
}

pub(super) struct EncodedSnapshot {
    pub(super) info: SnapshotInfo,
    pub(super) file: Vec<u8>,
}

impl SnapshotJob {
    pub(super) fn run(self) -> EncodedSnapshot {
        let SnapshotInfo { position, conf_state } = self.info.clone();
        let file = RaftSnapshot { position, conf_state, state: (self.encode_state)() }.encode();
        EncodedSnapshot { info: self.info, file }
    }
}
