//! The fuzz target for the log's frame and record parsers, also used for regression tests.

use super::frame::{self, FrameRead};
use super::record::WalRecord;

/// Parses `bytes` as a segment, then checks that they round-trip as a payload and as records.
pub fn records(bytes: &[u8]) {
    let _ = frame::read(bytes, 0, 1);
    let written = frame::encode(1, bytes);
    let expected = FrameRead::Frame { payload: bytes, next: written.len() };
    assert_eq!(frame::read(&written, 0, 1), expected);
    let Some(records) = WalRecord::decode_all(bytes) else { return };
    let mut again = Vec::new();
    records.iter().for_each(|record| record.encode(&mut again));
    assert_eq!(WalRecord::decode_all(&again), Some(records));
}
