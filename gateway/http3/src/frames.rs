//! Follows the frame boundaries of a request stream, for three cases that `h3` gets wrong: it
//! buffers a frame of any length, takes an empty DATA frame for the end of the body, and misses a
//! stream that ends inside one.

const DATA: u64 = 0;

#[derive(Debug, Default)]
pub(crate) struct FrameScanner {
    /// The bytes so far of a frame's type and length.
    header: Vec<u8>,
    payload_left: u64,
    /// The length of the longest frame other than DATA.
    pub(crate) longest: u64,
    pub(crate) empty_data_frames: u64,
}

impl FrameScanner {
    pub(crate) fn scan(&mut self, mut bytes: &[u8]) {
        loop {
            let skipped = self.payload_left.min(bytes.len() as u64);
            self.payload_left -= skipped;
            let [next, rest @ ..] = &bytes[skipped as usize..] else { return };
            bytes = rest;
            self.header.push(*next);
            let mut header = &self.header[..];
            if let Some(kind) = varint(&mut header)
                && let Some(length) = varint(&mut header)
            {
                match kind {
                    DATA => self.empty_data_frames += u64::from(length == 0),
                    _ => self.longest = self.longest.max(length),
                }
                self.payload_left = length;
                self.header.clear();
            }
        }
    }

    pub(crate) fn is_inside_frame(&self) -> bool {
        self.payload_left > 0 || !self.header.is_empty()
    }
}

/// RFC 9000, section 16.
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let first = *bytes.split_off_first()?;
    let rest = bytes.split_off(..(1 << (first >> 6)) - 1)?;
    Some(rest.iter().fold(u64::from(first & 0x3f), |all, byte| all << 8 | u64::from(*byte)))
}

#[cfg(test)]
mod tests;
