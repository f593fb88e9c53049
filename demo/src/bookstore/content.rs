//! Deterministic download content and its checksum.

use bytes::Bytes;

pub(crate) const CHECKSUM_HEADER: &str = "x-checksum";
const CHUNK_BYTES: usize = 64 * 1024;

/// The first `size` bytes of an endless sequence, in chunks.
#[derive(Debug)]
pub(crate) struct TestPayload {
    left: u64,
    state: u64,
}

impl TestPayload {
    pub(crate) fn new(size: u64) -> Self {
        Self { left: size, state: 0x0BAD_5EED_0BAD_5EED }
    }

    /// The CRC-32 of the whole payload.
    pub(crate) fn checksum(self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        self.for_each(|chunk| hasher.update(&chunk));
        hasher.finalize()
    }
}

impl Iterator for TestPayload {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let size = CHUNK_BYTES.min(usize::try_from(self.left).unwrap_or(CHUNK_BYTES));
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        while chunk.len() < size {
            // xorshift64 (Marsaglia 2003).
            self.state ^= self.state << 13;
            self.state ^= self.state >> 7;
            self.state ^= self.state << 17;
            chunk.extend_from_slice(&self.state.to_le_bytes());
        }
        chunk.truncate(size);
        self.left -= size as u64;
        (size > 0).then(|| chunk.into())
    }
}

#[cfg(test)]
mod tests;
