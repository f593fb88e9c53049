//! The records inside a frame: kind, length, body.

use protobuf::Message;
use raft::eraftpb::{ConfState, Entry, HardState};

/// The index and term of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::raft) struct LogPosition {
    pub(in crate::raft) index: u64,
    pub(in crate::raft) term: u64,
}

/// The members as of an applied index.
#[derive(Debug, Clone, PartialEq, Default)]
pub(in crate::raft) struct Membership {
    pub(in crate::raft) index: u64,
    pub(in crate::raft) conf_state: ConfState,
}

/// Records that a snapshot file is durable, and that entries up to `base` can be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::raft) struct SnapshotMark {
    pub(in crate::raft) snapshot: LogPosition,
    pub(in crate::raft) base: LogPosition,
}

/// The member that owns this log, and how many times it has opened it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::raft) struct LogOwner {
    pub(in crate::raft) member: u64,
    pub(in crate::raft) boot_count: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum WalRecord {
    Owner(LogOwner),
    HardState(HardState),
    Membership(Membership),
    SnapshotMark(SnapshotMark),
    Entry(Entry),
}

const OWNER: u8 = 1;
const HARD_STATE: u8 = 2;
const MEMBERSHIP: u8 = 3;
const SNAPSHOT_MARK: u8 = 4;
const ENTRY: u8 = 5;
const PREFIX_BYTES: usize = 5;

impl WalRecord {
    pub(super) fn encode(&self, payload: &mut Vec<u8>) {
        let start = payload.len();
        payload.extend([0; PREFIX_BYTES]);
        let kind = self.encode_body(payload);
        let (prefix, body) = payload[start..].split_at_mut(PREFIX_BYTES);
        prefix[0] = kind;
        prefix[1..].copy_from_slice(&(body.len() as u32).to_le_bytes());
    }

    /// Returns the record's kind.
    fn encode_body(&self, payload: &mut Vec<u8>) -> u8 {
        match self {
            WalRecord::Owner(owner) => {
                encode_u64s(&[owner.member, owner.boot_count], payload);
                OWNER
            }
            WalRecord::HardState(state) => {
                encode_protobuf(state, payload);
                HARD_STATE
            }
            WalRecord::Membership(membership) => {
                encode_u64s(&[membership.index], payload);
                encode_protobuf(&membership.conf_state, payload);
                MEMBERSHIP
            }
            WalRecord::SnapshotMark(SnapshotMark { snapshot, base }) => {
                encode_u64s(&[snapshot.index, snapshot.term, base.index, base.term], payload);
                SNAPSHOT_MARK
            }
            WalRecord::Entry(entry) => {
                encode_protobuf(entry, payload);
                ENTRY
            }
        }
    }

    /// Decodes a payload with a valid checksum. Returns `None` if a newer version wrote it.
    pub(super) fn decode_all(mut payload: &[u8]) -> Option<Vec<WalRecord>> {
        let mut records = Vec::new();
        while !payload.is_empty() {
            let prefix = payload.first_chunk::<PREFIX_BYTES>()?;
            let length = u32::from_le_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
            let body = payload.get(PREFIX_BYTES..PREFIX_BYTES + length)?;
            records.push(WalRecord::decode(prefix[0], body)?);
            payload = &payload[PREFIX_BYTES + length..];
        }
        Some(records)
    }

    fn decode(kind: u8, body: &[u8]) -> Option<WalRecord> {
        match kind {
            OWNER => {
                let [member, boot] = decode_u64s(body)?;
                Some(WalRecord::Owner(LogOwner { member, boot_count: boot }))
            }
            HARD_STATE => HardState::parse_from_bytes(body).ok().map(WalRecord::HardState),
            MEMBERSHIP => {
                let (index, conf_state) = body.split_at_checked(8)?;
                let [index] = decode_u64s(index)?;
                let conf_state = ConfState::parse_from_bytes(conf_state).ok()?;
                Some(WalRecord::Membership(Membership { index, conf_state }))
            }
            SNAPSHOT_MARK => {
                let [index, term, base_index, base_term] = decode_u64s(body)?;
                Some(WalRecord::SnapshotMark(SnapshotMark {
                    snapshot: LogPosition { index, term },
                    base: LogPosition { index: base_index, term: base_term },
                }))
            }
            ENTRY => Entry::parse_from_bytes(body).ok().map(WalRecord::Entry),
            _ => None,
        }
    }
}

fn encode_protobuf(message: &impl Message, payload: &mut Vec<u8>) {
    message.write_to_vec(payload).expect("raft's messages have no required fields");
}

fn encode_u64s(numbers: &[u64], payload: &mut Vec<u8>) {
    payload.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
}

fn decode_u64s<const COUNT: usize>(body: &[u8]) -> Option<[u64; COUNT]> {
    if body.len() != COUNT * 8 {
        return None;
    }
    let mut numbers = [0; COUNT];
    for (number, bytes) in numbers.iter_mut().zip(body.chunks_exact(8)) {
        *number = u64::from_le_bytes(*bytes.first_chunk()?);
    }
    Some(numbers)
}
