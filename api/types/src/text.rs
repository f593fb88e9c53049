//! Decodes text files that users write, and shortens lists in messages. Windows programs save
//! UTF-16, or UTF-8 with a byte order mark.

mod parse_errors;

pub use parse_errors::humanize_error;

/// Why a file is not text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    #[error("line {line} is not UTF-8 (byte 0x{byte:02X}); save it as UTF-8")]
    Utf8 { line: usize, byte: u8 },
    #[error("it has a UTF-16 byte order mark but is not valid UTF-16; save it as UTF-8")]
    Utf16,
}

/// Decodes UTF-8 or UTF-16.
pub fn decode(bytes: Vec<u8>) -> Result<String, EncodingError> {
    let unit = match bytes.get(..2) {
        Some([0xff, 0xfe]) => u16::from_le_bytes,
        Some([0xfe, 0xff]) => u16::from_be_bytes,
        _ => return decode_utf8(bytes),
    };
    let (pairs, rest) = bytes[2..].as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok().filter(|_| rest.is_empty()).ok_or(EncodingError::Utf16)
}

/// PEM as parsers expect it: not in UTF-16, and without byte order marks, of which a chain has one
/// for each file that it was joined from.
pub fn plain_pem(bytes: &[u8]) -> Vec<u8> {
    decode(bytes.to_vec()).map_or_else(|_| bytes.to_vec(), |it| it.replace('\u{feff}', "").into())
}

fn decode_utf8(bytes: Vec<u8>) -> Result<String, EncodingError> {
    match String::from_utf8(bytes) {
        Ok(text) => Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text)),
        Err(error) => {
            let at = error.utf8_error().valid_up_to();
            let bytes = error.as_bytes();
            let line = 1 + bytes[..at].iter().filter(|byte| **byte == b'\n').count();
            Err(EncodingError::Utf8 { line, byte: bytes[at] })
        }
    }
}

/// Joins the first `shown_max` items and counts the rest. The replicated state stores such lists,
/// so the wording must not change.
pub fn abbreviate<T: ToString>(items: &[T], shown_max: usize) -> String {
    let shown = items.iter().take(shown_max).map(T::to_string).collect::<Vec<_>>().join(", ");
    match items.len().saturating_sub(shown_max) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests;
