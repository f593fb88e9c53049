//! State machine snapshot files. They are written atomically and checksummed per block, and the
//! last two are kept.
//!
//! ```text
//! | magic 8 | index 8 | term 8 | body length 8 | crc 4 | { block of up to 64 KiB | crc 4 }... |
//! ```
//!
//! The body is the length-prefixed membership, then the state. Peers are sent the same bytes.

use std::io;
use std::path::PathBuf;

use crate::limits::RAFT_SNAPSHOTS_KEPT;
use bytes::{Buf as _, BufMut as _};
use protobuf::Message;
use raft::eraftpb::ConfState;

use super::disk::Disk;
use super::log::LogPosition;

#[cfg(test)]
mod tests;

const MAGIC: [u8; 8] = *b"RIALTOS1";
const HEADER_BYTES: usize = 36;
const CRC: usize = 4;
const BLOCK_BYTES: usize = 64 * 1024;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct RaftSnapshot {
    pub(super) position: LogPosition,
    pub(super) conf_state: ConfState,
    pub(super) state: Vec<u8>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "cannot {action} the snapshot file `{path}`; the node stops because the state on disk is \
         unknown"
    )]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "snapshot file `{path}` is damaged at byte {offset}: {what}; move this node's data \
         directory away and join again as a new member"
    )]
    Damaged { path: PathBuf, offset: u64, what: &'static str },
    #[error(
        "snapshot file `{path}` is missing, and the log begins after it; restore it, or move this \
         node's data directory away and join again as a new member"
    )]
    Missing { path: PathBuf },
}

/// Corruption in snapshot bytes, which need not come from a local file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the snapshot is damaged at byte {offset}: {what}")]
pub(super) struct Corruption {
    pub(super) offset: u64,
    pub(super) what: &'static str,
}

impl RaftSnapshot {
    pub(super) fn encode(&self) -> Vec<u8> {
        let conf_state =
            self.conf_state.write_to_bytes().expect("raft's messages have no required fields");
        let conf_length = (conf_state.len() as u32).to_le_bytes();
        let mut body = conf_length.chain(&conf_state[..]).chain(&self.state[..]);
        let length = body.remaining();
        let mut file =
            Vec::with_capacity(HEADER_BYTES + length + length.div_ceil(BLOCK_BYTES) * CRC);
        file.extend(MAGIC);
        for field in [self.position.index, self.position.term, length as u64] {
            file.extend(field.to_le_bytes());
        }
        file.extend(crc32fast::hash(&file).to_le_bytes());
        while body.has_remaining() {
            let start = file.len();
            file.put((&mut body).take(BLOCK_BYTES));
            file.extend(crc32fast::hash(&file[start..]).to_le_bytes());
        }
        file
    }

    pub(super) fn decode(file: &[u8]) -> Result<RaftSnapshot, Corruption> {
        let damage = |offset: usize, what| Corruption { offset: offset as u64, what };
        let header =
            file.first_chunk::<HEADER_BYTES>().ok_or(damage(0, "the header is cut short"))?;
        let field = |at: usize| {
            header[at..].first_chunk().map_or(0, |bytes: &[u8; 8]| u64::from_le_bytes(*bytes))
        };
        if header[..8] != MAGIC || header[32..] != crc32fast::hash(&header[..32]).to_le_bytes() {
            return Err(damage(0, "the header is wrong"));
        }
        let body_length = field(24) as usize;
        let length = HEADER_BYTES + body_length + body_length.div_ceil(BLOCK_BYTES) * CRC;
        if file.len() != length {
            let offset = file.len().min(length);
            return Err(damage(offset, "the file length does not match its header"));
        }
        let mut body = Vec::with_capacity(body_length);
        let mut offset = HEADER_BYTES;
        for block in file[HEADER_BYTES..].chunks(BLOCK_BYTES + CRC) {
            let (content, crc) = block.split_at(block.len() - CRC);
            if crc != crc32fast::hash(content).to_le_bytes() {
                return Err(damage(offset, "the checksum of a block is wrong"));
            }
            body.extend(content);
            offset += block.len();
        }
        let unreadable = damage(HEADER_BYTES, "the membership cannot be read");
        let Some(conf_length) = body.first_chunk::<4>().map(|bytes| u32::from_le_bytes(*bytes))
        else {
            return Err(unreadable);
        };
        let state_at = 4 + conf_length as usize;
        let Some(Ok(conf_state)) = body.get(4..state_at).map(ConfState::parse_from_bytes) else {
            return Err(unreadable);
        };
        let state = body.split_off(state_at);
        let position = LogPosition { index: field(8), term: field(16) };
        Ok(RaftSnapshot { position, conf_state, state })
    }
}

/// Durable on return.
pub(super) fn save(disk: &mut dyn Disk, position: LogPosition, file: &[u8]) -> Result<(), Error> {
    let name = file_name(position);
    disk.create(&name, file, file.len() as u64)
        .map_err(|source| io_error(disk, "write", &name, source))
}

pub(super) fn load(disk: &dyn Disk, position: LogPosition) -> Result<RaftSnapshot, Error> {
    let path = file_path(disk, position);
    let file = match disk.read(&file_name(position)) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(Error::Missing { path });
        }
        Err(source) => return Err(Error::Io { action: "read", path, source }),
    };
    let snapshot = RaftSnapshot::decode(&file).map_err(|Corruption { offset, what }| {
        Error::Damaged { path: path.clone(), offset, what }
    })?;
    if snapshot.position != position {
        let what = "its position does not match the file name";
        return Err(Error::Damaged { path, offset: 8, what });
    }
    Ok(snapshot)
}

/// Keeps the last two snapshots up to `newest`. Also removes later ones, which no log refers to.
pub(super) fn remove_old(disk: &mut dyn Disk, newest: LogPosition) -> Result<(), Error> {
    let found = list(disk)?;
    let superseded = found.iter().filter(|position| position.index <= newest.index).rev();
    let unreferenced = found.iter().filter(|position| position.index > newest.index);
    for position in superseded.skip(RAFT_SNAPSHOTS_KEPT).chain(unreferenced) {
        let name = file_name(*position);
        disk.remove(&name).map_err(|source| io_error(disk, "remove", &name, source))?;
    }
    Ok(())
}

/// All snapshot files, oldest first.
pub(super) fn list(disk: &dyn Disk) -> Result<Vec<LogPosition>, Error> {
    let names = disk.list().map_err(|source| io_error(disk, "list", "", source))?;
    let mut found: Vec<LogPosition> = names.iter().filter_map(|name| parse_name(name)).collect();
    found.sort_unstable_by_key(|position| (position.index, position.term));
    Ok(found)
}

pub(super) fn file_path(disk: &dyn Disk, position: LogPosition) -> PathBuf {
    disk.path(&file_name(position))
}

fn io_error(disk: &dyn Disk, action: &'static str, name: &str, source: io::Error) -> Error {
    Error::Io { action, path: disk.path(name), source }
}

fn file_name(position: LogPosition) -> String {
    format!("snapshot-{:016}-{:08}.bin", position.index, position.term)
}

fn parse_name(name: &str) -> Option<LogPosition> {
    let (index, term) = name.strip_prefix("snapshot-")?.strip_suffix(".bin")?.split_once('-')?;
    Some(LogPosition { index: index.parse().ok()?, term: term.parse().ok()? })
}
