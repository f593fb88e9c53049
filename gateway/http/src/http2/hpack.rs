//! HPACK header compression (RFC 7541).
//!
//! The encoder has no dynamic table. Many callers share a connection to an endpoint, and a table
//! would let one of them guess another's headers from the size of its own (RFC 7541 section 7.1).

use super::error::{ErrorCode, Violation};
use crate::limits;

mod huffman;
mod table;

use table::HeaderTable;
pub(crate) use table::{TABLE_BYTES, entry_size};

/// Tells the decoder that the dynamic table has the size zero.
pub(crate) const EMPTY_TABLE_UPDATE: u8 = SIZE_UPDATE;

const INDEXED: u8 = 0x80;
const LITERAL_WITH_INDEXING: u8 = 0x40;
const SIZE_UPDATE: u8 = 0x20;
const LITERAL_NEVER_INDEXED: u8 = 0x10;
const LITERAL: u8 = 0x00;
const HUFFMAN: u8 = 0x80;

pub(crate) const FAR_TOO_LARGE: Violation =
    Violation::flood("a header block is far above `http.http2.headerBytesMax`");
const INVALID: Violation =
    ErrorCode::COMPRESSION_ERROR.because("a header block is not valid HPACK");

/// Decodes the header blocks of one connection, in their order.
#[derive(Debug, Default)]
pub(crate) struct HpackDecoder {
    table: HeaderTable,
    /// The name and the value of the current literal.
    literal: Vec<u8>,
}

impl HpackDecoder {
    /// Calls `on_header` with each name and value of a complete block, and returns their size. A
    /// block can expand several thousand times, so decoding fails above `size_max`.
    pub(crate) fn decode(
        &mut self,
        mut block: &[u8],
        size_max: usize,
        mut on_header: impl FnMut(&[u8], &[u8]),
    ) -> Result<usize, Violation> {
        while let [SIZE_UPDATE..LITERAL_WITH_INDEXING, ..] = block {
            let size = take_integer(&mut block, 5).filter(|size| *size <= TABLE_BYTES);
            self.table.resize(size.ok_or(INVALID)?);
        }
        let mut size = 0;
        while !block.is_empty() {
            let (name, value) = self.take_header(&mut block).ok_or(INVALID)?;
            size += entry_size(name, value);
            if size > size_max {
                return Err(FAR_TOO_LARGE);
            }
            on_header(name, value);
        }
        self.literal.clear();
        self.literal.shrink_to(limits::HTTP2_KEPT_HEAD_BYTES_MAX);
        Ok(size)
    }

    fn take_header(&mut self, block: &mut &[u8]) -> Option<(&[u8], &[u8])> {
        let (prefix_bits, is_stored) = match *block.first()? {
            INDEXED.. => return self.table.get(take_integer(block, 7)?),
            LITERAL_WITH_INDEXING.. => (6, true),
            SIZE_UPDATE.. => return None,
            _ => (4, false),
        };
        self.literal.clear();
        match take_integer(block, prefix_bits)? {
            0 => take_string(block, &mut self.literal)?,
            index => self.literal.extend_from_slice(self.table.get(index)?.0),
        }
        let name_bytes = self.literal.len();
        take_string(block, &mut self.literal)?;
        let (name, value) = self.literal.split_at(name_bytes);
        if is_stored {
            self.table.insert(name, value);
        }
        Some((name, value))
    }
}

#[inline]
fn take_integer(input: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let mask = (1 << prefix_bits) - 1;
    let mut value = usize::from(*input.split_off_first()?) & mask;
    if value < mask {
        return Some(value);
    }
    // 28 bits are more than any length or index needs.
    for shift in [0, 7, 14, 21] {
        let byte = *input.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn take_string(input: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    let is_huffman = input.first()? & HUFFMAN != 0;
    let length = take_integer(input, 7)?;
    let bytes = input.split_off(..length)?;
    if is_huffman {
        return huffman::decode(bytes, out);
    }
    out.extend_from_slice(bytes);
    Some(())
}

/// Appends one header to a block. `name` may have any case.
pub(crate) fn encode_header(name: &[u8], value: &[u8], out: &mut Vec<u8>) {
    if let Some(index) = table::find_header(name, value) {
        return put_integer(INDEXED, 7, index, out);
    }
    let index = table::find_name(name);
    let is_credential = index.is_some_and(table::is_credential);
    let kind = if is_credential { LITERAL_NEVER_INDEXED } else { LITERAL };
    put_integer(kind, 4, index.unwrap_or(0), out);
    if index.is_none() {
        put_integer(0, 7, name.len(), out);
        out.extend(name.iter().map(u8::to_ascii_lowercase));
    }
    if value.len() >= limits::HTTP2_HUFFMAN_BYTES_MIN {
        let length = huffman::encoded_size(value);
        if length < value.len() {
            put_integer(HUFFMAN, 7, length, out);
            return huffman::encode(value, out);
        }
    }
    put_integer(0, 7, value.len(), out);
    out.extend_from_slice(value);
}

fn put_integer(kind: u8, prefix_bits: u32, value: usize, out: &mut Vec<u8>) {
    let mask = (1 << prefix_bits) - 1;
    out.push(kind | value.min(mask) as u8);
    let Some(mut rest) = value.checked_sub(mask) else { return };
    while rest >= 0x80 {
        out.push(0x80 | rest as u8);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
pub(crate) mod tests;
