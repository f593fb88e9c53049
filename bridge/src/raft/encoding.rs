//! Converts raft's messages and log entries into the types that the rest of a member uses.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType, Message, MessageType};

use super::MemberId;
use super::log::LogPosition;

/// Unique across members and restarts, because `boot_count` increases each time the log is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestId {
    pub(super) member: u64,
    pub(super) boot_count: u64,
    pub(super) counter: u64,
}

#[derive(Debug)]
pub(super) struct OutgoingRaftMessage {
    pub(super) to: MemberId,
    pub(super) message: Bytes,
    pub(super) kind: MessageKind,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum MessageKind {
    Append,
    /// Usually announces a commit.
    EmptyAppend,
    /// Names the file that must arrive before the message.
    Snapshot(LogPosition),
    Other,
}

#[derive(Debug)]
pub(super) struct Committed {
    pub(super) index: u64,
    pub(super) id: Option<RequestId>,
    pub(super) kind: CommittedKind,
}

#[derive(Debug)]
pub(super) enum CommittedKind {
    /// A new leader's first entry.
    Noop,
    Command(Bytes),
    Membership(ConfChangeV2),
}

impl RequestId {
    pub(super) fn to_bytes(self) -> Vec<u8> {
        let parts = [self.member, self.boot_count, self.counter];
        parts.iter().flat_map(|part| part.to_le_bytes()).collect()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<RequestId> {
        let ([member, boot, counter], []) = bytes.as_chunks::<8>() else { return None };
        Some(RequestId {
            member: u64::from_le_bytes(*member),
            boot_count: u64::from_le_bytes(*boot),
            counter: u64::from_le_bytes(*counter),
        })
    }
}

pub(super) fn encode_messages(messages: Vec<Message>) -> Vec<OutgoingRaftMessage> {
    let convert = |message: Message| {
        let to = MemberId::new(message.to)?;
        let kind = if message.msg_type == MessageType::MsgSnapshot {
            let metadata = message.get_snapshot().get_metadata();
            MessageKind::Snapshot(LogPosition { index: metadata.index, term: metadata.term })
        } else if message.msg_type != MessageType::MsgAppend {
            MessageKind::Other
        } else if message.entries.is_empty() {
            MessageKind::EmptyAppend
        } else {
            MessageKind::Append
        };
        let message = message.write_to_bytes().expect("raft's messages have no required fields");
        Some(OutgoingRaftMessage { to, message: message.into(), kind })
    };
    messages.into_iter().filter_map(convert).collect()
}

pub(super) fn committed_entry(mut entry: Entry) -> Committed {
    let id = RequestId::from_bytes(&entry.context);
    let kind = match entry.get_entry_type() {
        EntryType::EntryNormal if entry.data.is_empty() && id.is_none() => CommittedKind::Noop,
        EntryType::EntryNormal => CommittedKind::Command(entry.take_data()),
        EntryType::EntryConfChangeV2 => match ConfChangeV2::parse_from_bytes(&entry.data) {
            Ok(change) => CommittedKind::Membership(change),
            Err(_) => CommittedKind::Noop,
        },
        // `ConfChange` (v1) is never proposed here.
        EntryType::EntryConfChange => CommittedKind::Noop,
    };
    Committed { index: entry.index, id, kind }
}
