//! The Huffman code of HPACK (RFC 7541 section 5.2).
//!
//! The code is canonical: sorted by length and then by symbol, each code follows from the one
//! before it. The tables are therefore computed from the lengths alone.

/// The length in bits of each byte's code (RFC 7541 appendix B).
#[rustfmt::skip]
static LENGTHS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
     6, 10, 10, 12, 13,  6,  8, 11, 10, 10,  8, 11,  8,  6,  6,  6,
     5,  5,  5,  6,  6,  6,  6,  6,  6,  6,  7,  8, 15,  6, 12, 10,
    13,  6,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,
     7,  7,  7,  7,  7,  7,  7,  7,  8,  7,  8, 13, 19, 13, 14,  6,
    15,  5,  6,  5,  6,  5,  6,  6,  6,  5,  7,  7,  6,  6,  6,  5,
     6,  7,  6,  5,  5,  6,  7,  7,  7,  7,  7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];

static TABLES: CodeTables = CodeTables::new();

/// Codes are aligned to the left of their `u32`.
struct CodeTables {
    by_symbol: [u32; 256],
    /// All symbols, in the order of their codes.
    sorted: [u8; 256],
    /// The symbol and the length of the code that a byte begins with. The length is zero if the
    /// code is longer than the byte.
    by_first_byte: [(u8, u8); 256],
    /// The code after all others. It must not occur in a string.
    end_of_string: u32,
}

impl CodeTables {
    const fn new() -> Self {
        let mut by_symbol = [0; 256];
        let mut sorted = [0; 256];
        let mut by_first_byte = [(0, 0); 256];
        let (mut code, mut count, mut length) = (0u32, 0, 1);
        while count < sorted.len() {
            let mut symbol = 0;
            while symbol < LENGTHS.len() {
                if LENGTHS[symbol] == length {
                    by_symbol[symbol] = code;
                    sorted[count] = symbol as u8;
                    count += 1;
                    let mut byte = code >> 24;
                    code += 1 << (32 - length);
                    while length <= 8 && byte < code >> 24 {
                        by_first_byte[byte as usize] = (symbol as u8, length);
                        byte += 1;
                    }
                }
                symbol += 1;
            }
            length += 1;
        }
        Self { by_symbol, sorted, by_first_byte, end_of_string: code }
    }

    /// The symbol that `bits` begin with, and its length. `None` for the end of the string.
    fn lookup(&self, bits: u32) -> Option<(u8, u8)> {
        if let short @ (_, 1..) = self.by_first_byte[(bits >> 24) as usize] {
            return Some(short);
        }
        if bits >= self.end_of_string {
            return None;
        }
        let after = self.sorted.partition_point(|it| self.by_symbol[usize::from(*it)] <= bits);
        let symbol = self.sorted[after - 1];
        Some((symbol, LENGTHS[usize::from(symbol)]))
    }
}

/// Appends the decoded string to `out`. Returns `None` if `input` is invalid.
pub(super) fn decode(mut input: &[u8], out: &mut Vec<u8>) -> Option<()> {
    // `count` bits of input, followed by ones, which is also how a string is padded.
    let (mut bits, mut count) = (u64::MAX, 0u8);
    loop {
        if count < 32 {
            for byte in input.split_off(..input.len().min(4))? {
                bits ^= u64::from(!byte) << (56 - count);
                count += 8;
            }
        }
        let Some((symbol, length)) = TABLES.lookup((bits >> 32) as u32) else {
            return (count < 8).then_some(());
        };
        count = count.checked_sub(length)?;
        bits = !(!bits << length);
        out.push(symbol);
    }
}

pub(super) fn encoded_size(input: &[u8]) -> usize {
    input.iter().map(|byte| usize::from(LENGTHS[usize::from(*byte)])).sum::<usize>().div_ceil(8)
}

pub(super) fn encode(input: &[u8], out: &mut Vec<u8>) {
    let (mut bits, mut count) = (0u64, 0u8);
    for symbol in input.iter().map(|byte| usize::from(*byte)) {
        bits |= u64::from(TABLES.by_symbol[symbol]) << (32 - count);
        count += LENGTHS[symbol];
        if count >= 32 {
            out.extend_from_slice(&bits.to_be_bytes()[..4]);
            bits <<= 32;
            count -= 32;
        }
    }
    let padded = bits | u64::MAX >> count;
    out.extend_from_slice(&padded.to_be_bytes()[..count.div_ceil(8).into()]);
}
