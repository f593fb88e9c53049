//! The plaintext of one TLS record: heads and payloads of several flows' frames, in turn.

use std::io::IoSlice;

use bytes::Bytes;

use super::frame::{DataHeader, HEADER_BYTES};
use crate::limits;

/// RFC 8446 5.1: the most bytes of a record.
const RECORD_BYTES: usize = 1 << 14;

/// Payloads that are not copied; each costs two slices of the write.
const PAYLOADS: usize = 31;

/// Enough for every payload, the bytes before it, and those after the last.
pub(super) const SLICES: usize = 2 * PAYLOADS + 1;

#[derive(Debug, Default)]
pub(super) struct RecordBuilder {
    /// Heads, frames without data, and small payloads.
    copied: Vec<u8>,
    /// The others, and how much of `copied` goes before each.
    payloads: Vec<(usize, Bytes)>,
    length: usize,
}

impl RecordBuilder {
    pub(super) fn clear(&mut self) {
        self.copied.clear();
        self.payloads.clear();
        self.length = 0;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.length == 0
    }

    pub(super) fn length(&self) -> usize {
        self.length
    }

    /// How many bytes of a flow fit behind a head.
    pub(super) fn room(&self) -> usize {
        if self.payloads.len() == PAYLOADS {
            return 0;
        }
        (RECORD_BYTES - self.length).saturating_sub(HEADER_BYTES)
    }

    /// Takes what fits of frames without data, and says how much that was.
    pub(super) fn put_frames(&mut self, frames: &[u8]) -> usize {
        let taken = frames.len().min(RECORD_BYTES - self.length);
        self.copied.extend_from_slice(&frames[..taken]);
        self.length += taken;
        taken
    }

    pub(super) fn put_header(&mut self, data: DataHeader, length: usize) {
        data.encode(length, &mut self.copied);
        self.length += HEADER_BYTES;
    }

    pub(super) fn put_payload(&mut self, payload: Bytes) {
        self.length += payload.len();
        // Past the bound on slices, too: a flow's chunks may be many.
        if payload.len() <= limits::TLS_COPIED_BYTES_MAX || self.payloads.len() == PAYLOADS {
            self.copied.extend_from_slice(&payload);
        } else {
            self.payloads.push((self.copied.len(), payload));
        }
    }

    /// All bytes in their order; returns the number of slices.
    pub(super) fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>; SLICES]) -> usize {
        let (mut count, mut from) = (0, 0);
        let mut put = |bytes: &'a [u8]| {
            if !bytes.is_empty() {
                slices[count] = IoSlice::new(bytes);
                count += 1;
            }
        };
        for (until, payload) in &self.payloads {
            put(&self.copied[from..*until]);
            put(payload);
            from = *until;
        }
        put(&self.copied[from..]);
        count
    }
}
