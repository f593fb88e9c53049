//! Log frames. One flush writes one frame, laid out so that a torn write can be told from
//! corruption.
//!
//! ```text
//! | magic 4 | flags 4 | length 4 | payload crc 4 | sequence 8 | header crc 4 | payload | end mark 4 | zeros |
//! ^ multiple of SECTOR
//! ^ next
//! ```
//!
//! Each frame starts on a new sector, so no write touches a sector with acknowledged bytes. The
//! file is prefilled with zeros, so a torn write leaves a whole sector of zeros or a missing end
//! mark. A flipped bit leaves neither.

/// The unit of atomic disk writes.
pub(super) const SECTOR: usize = 512;
pub(super) const HEADER_BYTES: usize = 28;

const MAGIC: [u8; 4] = *b"RFRM";
const END_MARK: [u8; 4] = *b"DONE";
/// Set if the payload itself contains a sector of zeros. Then only the end mark reveals a torn
/// write.
const FLAG_ZERO_SECTOR: u32 = 1;

/// The result of reading at one position of a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FrameRead<'a> {
    Frame {
        payload: &'a [u8],
        next: usize,
    },
    /// Zeros from here on.
    End,
    /// The write that a crash interrupted; it was never acknowledged.
    Torn,
    Damaged {
        offset: usize,
        what: &'static str,
    },
}

/// Bytes on disk of a frame with a payload of this length.
pub(super) fn size(payload: usize) -> usize {
    (HEADER_BYTES + payload + END_MARK.len()).next_multiple_of(SECTOR)
}

pub(super) fn encode(sequence: u64, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![0; size(payload.len())];
    frame[HEADER_BYTES..HEADER_BYTES + payload.len()].copy_from_slice(payload);
    let end = HEADER_BYTES + payload.len();
    frame[end..end + END_MARK.len()].copy_from_slice(&END_MARK);
    frame[0..4].copy_from_slice(&MAGIC);
    let flags = if has_zero_sector(&frame[..end + END_MARK.len()]) { FLAG_ZERO_SECTOR } else { 0 };
    frame[4..8].copy_from_slice(&flags.to_le_bytes());
    // The segment size limits a frame to far below 4 GiB.
    frame[8..12].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    frame[12..16].copy_from_slice(&crc32fast::hash(payload).to_le_bytes());
    frame[16..24].copy_from_slice(&sequence.to_le_bytes());
    let header_crc = crc32fast::hash(&frame[..24]);
    frame[24..28].copy_from_slice(&header_crc.to_le_bytes());
    frame
}

/// Reads the frame at `position`, which must have the number `sequence`.
pub(super) fn read(segment: &[u8], position: usize, sequence: u64) -> FrameRead<'_> {
    let rest = &segment[position..];
    if rest.len() < SECTOR {
        return FrameRead::End;
    }
    let Some(header) = FrameHeader::parse(rest) else {
        return classify_bad_header(rest, position, sequence);
    };
    let end = HEADER_BYTES + header.length;
    if size(header.length) > rest.len() {
        return FrameRead::Damaged {
            offset: position,
            what: "a record reaches beyond its segment",
        };
    }
    let payload = &rest[HEADER_BYTES..end];
    let next = size(header.length);
    if crc32fast::hash(payload) == header.payload_crc {
        if header.sequence != sequence {
            return FrameRead::Damaged { offset: position, what: "a record is out of sequence" };
        }
        return FrameRead::Frame { payload, next: position + next };
    }
    if has_later_frame(&rest[next..], sequence) {
        return FrameRead::Damaged { offset: position, what: "the checksum of a record is wrong" };
    }
    let whole = &rest[..end + END_MARK.len()];
    let end_mark_missing = whole[end..] == [0; END_MARK.len()];
    let sector_missing = header.flags & FLAG_ZERO_SECTOR == 0 && has_zero_sector(whole);
    if end_mark_missing || sector_missing {
        return FrameRead::Torn;
    }
    FrameRead::Damaged { offset: position, what: "the checksum of the last record is wrong" }
}

/// Classifies an unreadable header as the end of the log, a torn write, or corruption.
fn classify_bad_header(rest: &[u8], position: usize, sequence: u64) -> FrameRead<'_> {
    if is_zero(rest) {
        return FrameRead::End;
    }
    if has_later_frame(&rest[SECTOR..], sequence) {
        return FrameRead::Damaged { offset: position, what: "the header of a record is damaged" };
    }
    let first_sector_missing = is_zero(&rest[..HEADER_BYTES]);
    let cut_inside_header = is_zero(&rest[HEADER_BYTES..]);
    if first_sector_missing || cut_inside_header {
        return FrameRead::Torn;
    }
    FrameRead::Damaged { offset: position, what: "the header of the last record is damaged" }
}

/// Whether `rest` has a valid frame that was written after the frame `sequence`.
fn has_later_frame(rest: &[u8], sequence: u64) -> bool {
    rest.chunks(SECTOR).enumerate().any(|(index, sector)| {
        let Some(header) = FrameHeader::parse(sector) else { return false };
        let start = index * SECTOR + HEADER_BYTES;
        header.sequence > sequence
            && rest
                .get(start..start + header.length)
                .is_some_and(|payload| crc32fast::hash(payload) == header.payload_crc)
    })
}

fn has_zero_sector(frame: &[u8]) -> bool {
    frame.chunks(SECTOR).any(is_zero)
}

/// Compares whole sectors for speed: most of a segment is zeros, and all of it is scanned.
fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(SECTOR).all(|sector| *sector == [0; SECTOR][..sector.len()])
}

struct FrameHeader {
    flags: u32,
    length: usize,
    payload_crc: u32,
    sequence: u64,
}

impl FrameHeader {
    fn parse(bytes: &[u8]) -> Option<FrameHeader> {
        let header = bytes.first_chunk::<HEADER_BYTES>()?;
        let number = |at: usize| {
            u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
        };
        if header[..4] != MAGIC || number(24) != crc32fast::hash(&header[..24]) {
            return None;
        }
        Some(FrameHeader {
            flags: number(4),
            length: number(8) as usize,
            payload_crc: number(12),
            sequence: u64::from(number(16)) | u64::from(number(20)) << 32,
        })
    }
}
