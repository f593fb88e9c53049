//! Hides empty DATA frames from `h2`, unless they amount to a flood.
//!
//! `h2` closes a connection at its 101st empty DATA frame, however old the connection is, and this
//! is not configurable. Node.js sends one for every empty write. Such a frame has no effect, so its
//! type is rewritten to an unknown one, which a receiver must ignore (RFC 9113 section 4.1).

use crate::limits;

const PREFACE_BYTES: usize = 24;
const LENGTH_BYTES: usize = 3;
/// Type, flags and stream.
const HEADER_REST_BYTES: usize = 6;
const DATA: u8 = 0;
const UNKNOWN_TYPE: u8 = 0xfa;

/// Tracks the frame boundaries of one connection.
#[derive(Debug)]
pub(super) struct EmptyFrames {
    /// Bytes before the next frame.
    skip: usize,
    /// The part of the next frame's length that has arrived, and how many bytes that is.
    length: usize,
    length_bytes: usize,
    /// How many more empty frames may be hidden. Each non-empty frame restores one.
    credit: usize,
    credit_max: usize,
}

impl EmptyFrames {
    pub(super) fn for_client() -> Self {
        Self::new(PREFACE_BYTES, limits::HTTP2_EMPTY_FRAMES_MAX)
    }

    pub(super) fn for_endpoint() -> Self {
        Self::new(0, usize::MAX)
    }

    fn new(skip: usize, credit: usize) -> Self {
        Self { skip, length: 0, length_bytes: 0, credit, credit_max: credit }
    }

    /// Rewrites the next `bytes` of the connection in place. A frame whose header is split between
    /// two calls is left unchanged.
    pub(super) fn mask_empty_frames(&mut self, mut bytes: &mut [u8]) {
        while self.skip < bytes.len() {
            bytes = &mut bytes[self.skip..];
            if let (0, 1.., [0, 0, 0, kind @ DATA, 0, ..]) =
                (self.length_bytes, self.credit, &mut *bytes)
            {
                *kind = UNKNOWN_TYPE;
                self.credit -= 1;
            }
            self.length = self.length << 8 | usize::from(bytes[0]);
            self.length_bytes += 1;
            self.skip = 1;
            if self.length_bytes == LENGTH_BYTES {
                if self.length > 0 && self.credit < self.credit_max {
                    self.credit += 1;
                }
                self.skip += HEADER_REST_BYTES + std::mem::take(&mut self.length);
                self.length_bytes = 0;
            }
        }
        self.skip -= bytes.len();
    }
}

#[cfg(test)]
mod tests;
