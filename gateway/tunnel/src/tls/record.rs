//! Builds the plaintext of one TLS record from the frames of several streams.

use std::io::IoSlice;

use bytes::Bytes;

use super::frame::{DataHeader, HEADER_BYTES};
use crate::limits;

/// The maximum plaintext size of a record (RFC 8446 5.1).
const RECORD_BYTES: usize = 1 << 14;
// A frame with data must not span records, because a `Close` frame may follow any record.
const _: () = assert!(limits::TLS_DIRECT_FRAMES_BYTES_MAX + HEADER_BYTES <= RECORD_BYTES);

/// Payloads that are not copied; each costs two slices of the write.
const PAYLOADS: usize = 31;

/// Enough for every payload, the bytes before it, and those after the last.
pub(super) const SLICES: usize = 2 * PAYLOADS + 1;

#[derive(Debug)]
pub(super) struct RecordBuilder {
    /// Frame headers, control frames and small payloads.
    copied: Vec<u8>,
    /// Large payloads, each with the offset in `copied` at which it belongs.
    payloads: Vec<(usize, Bytes)>,
    length: usize,
    /// Queued data fills a record up to this length. Encoded frames may exceed it.
    target_length: usize,
}

impl Default for RecordBuilder {
    fn default() -> Self {
        Self { copied: Vec::new(), payloads: Vec::new(), length: 0, target_length: RECORD_BYTES }
    }
}

impl RecordBuilder {
    pub(super) fn set_target_length(&mut self, bytes: usize) {
        self.target_length = bytes.min(RECORD_BYTES);
    }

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

    /// Payload bytes that still fit after another frame header.
    pub(super) fn room(&self) -> usize {
        if self.payloads.len() == PAYLOADS {
            return 0;
        }
        self.target_length.saturating_sub(self.length + HEADER_BYTES)
    }

    /// Appends as many bytes of encoded control frames as fit, and returns their number.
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
        // Also copy once the slices are used up, because a stream may have many chunks.
        if payload.len() <= limits::TLS_COPIED_BYTES_MAX || self.payloads.len() == PAYLOADS {
            self.copied.extend_from_slice(&payload);
        } else {
            self.payloads.push((self.copied.len(), payload));
        }
    }

    /// Fills `slices` with the record's bytes in order, and returns the number of slices.
    pub(super) fn fill_slices<'a>(&'a self, slices: &mut [IoSlice<'a>; SLICES]) -> usize {
        let mut count = 0;
        let mut from = 0;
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
