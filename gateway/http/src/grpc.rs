//! gRPC helpers: status codes, `grpc-timeout` and `grpc-message`.

use std::fmt::Write;
use std::time::Duration;

const OK: u16 = 0;
const CANCELLED: u16 = 1;
const UNKNOWN: u16 = 2;
pub const DEADLINE_EXCEEDED: u16 = 4;
const PERMISSION_DENIED: u16 = 7;
pub const RESOURCE_EXHAUSTED: u16 = 8;
const UNIMPLEMENTED: u16 = 12;
const INTERNAL: u16 = 13;
pub const UNAVAILABLE: u16 = 14;
const UNAUTHENTICATED: u16 = 16;

/// Maps an HTTP status to a gRPC status as gRPC clients do, except that timeouts become
/// `DEADLINE_EXCEEDED`.
pub fn status_from_http(http: u16) -> u16 {
    match http {
        200 => OK,
        400 => INTERNAL,
        401 => UNAUTHENTICATED,
        403 => PERMISSION_DENIED,
        404 | 501 | 505 => UNIMPLEMENTED,
        408 | 504 => DEADLINE_EXCEEDED,
        413 | 429 | 431 => RESOURCE_EXHAUSTED,
        500.. => UNAVAILABLE,
        _ => UNKNOWN,
    }
}

/// The status that a gRPC client reports for a stream that was reset with this HTTP/2 error code
/// (gRPC's PROTOCOL-HTTP2, "Errors").
pub fn status_from_reset(code: u32) -> u16 {
    const REFUSED_STREAM: u32 = 0x7;
    const CANCEL: u32 = 0x8;
    const ENHANCE_YOUR_CALM: u32 = 0xb;
    const INADEQUATE_SECURITY: u32 = 0xc;
    match code {
        REFUSED_STREAM => UNAVAILABLE,
        CANCEL => CANCELLED,
        ENHANCE_YOUR_CALM => RESOURCE_EXHAUSTED,
        INADEQUATE_SECURITY => PERMISSION_DENIED,
        _ => INTERNAL,
    }
}

/// Whether a `content-type` is gRPC itself. gRPC-Web has its status in the body, not in trailers.
pub fn is_native(content_type: &[u8]) -> bool {
    content_type.strip_prefix(b"application/grpc").is_some_and(|rest| !rest.starts_with(b"-web"))
}

/// The canonical name of a status; `UNKNOWN` for an undefined number.
pub fn status_name(status: u16) -> &'static str {
    const NAMES: [&str; 17] = [
        "OK",
        "CANCELLED",
        "UNKNOWN",
        "INVALID_ARGUMENT",
        "DEADLINE_EXCEEDED",
        "NOT_FOUND",
        "ALREADY_EXISTS",
        "PERMISSION_DENIED",
        "RESOURCE_EXHAUSTED",
        "FAILED_PRECONDITION",
        "ABORTED",
        "OUT_OF_RANGE",
        "UNIMPLEMENTED",
        "INTERNAL",
        "UNAVAILABLE",
        "DATA_LOSS",
        "UNAUTHENTICATED",
    ];
    NAMES.get(usize::from(status)).copied().unwrap_or(NAMES[usize::from(UNKNOWN)])
}

pub(crate) fn parse_status(value: &[u8]) -> Option<u16> {
    std::str::from_utf8(value.trim_ascii()).ok()?.parse().ok()
}

/// Parses a `grpc-timeout` value: up to eight digits and a unit.
pub(crate) fn parse_timeout(value: &[u8]) -> Option<Duration> {
    let (unit, digits) = value.split_last()?;
    if !(1..=8).contains(&digits.len()) || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let count = digits.iter().fold(0, |count, digit| count * 10 + u64::from(digit - b'0'));
    Some(match unit {
        b'H' => Duration::from_secs(count * 3_600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    })
}

/// A value for `grpc-timeout`, rounded up to the finest unit that fits into eight digits.
pub(crate) fn format_timeout(timeout: Duration) -> String {
    const EIGHT_DIGITS: u128 = 99_999_999;
    let units = [('u', 1_000), ('m', 1_000_000), ('S', 1_000_000_000), ('M', 60_000_000_000)];
    for (unit, nanos) in units {
        // The protocol asks for a positive number.
        let count = timeout.as_nanos().div_ceil(nanos).max(1);
        if count <= EIGHT_DIGITS {
            return format!("{count}{unit}");
        }
    }
    format!("{}H", u128::from(timeout.as_secs().div_ceil(3_600)).min(EIGHT_DIGITS))
}

pub fn encode_message(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b' '..=b'~' if byte != b'%' => encoded.push(byte.into()),
            _ => write!(encoded, "%{byte:02X}").expect("a String takes all"),
        }
    }
    encoded
}

#[cfg(test)]
mod tests;
