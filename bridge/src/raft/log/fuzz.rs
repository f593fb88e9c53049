//! Any bytes as what a disk holds, for fuzzing and for what fuzzing found.

use super::frame::{self, FrameRead};
use super::record::WalRecord;

/// As a segment they are judged; as a payload they come back, and so do the records in it.
pub fn records(bytes: &[u8]) {
    let _ = frame::read(bytes, 0, 1);
    let written = frame::encode(1, bytes);
    assert_eq!(
        frame::read(&written, 0, 1),
        FrameRead::Frame { payload: bytes, next: written.len() }
    );
    let Some(records) = WalRecord::decode_all(bytes) else { return };
    let mut again = Vec::new();
    records.iter().for_each(|record| record.encode(&mut again));
    assert_eq!(WalRecord::decode_all(&again), Some(records));
}
