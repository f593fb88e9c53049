//! What gateways know of gRPC over HTTP/2: its statuses, its deadlines, and how it is answered.

use std::fmt::Write;
use std::time::Duration;

const OK: u16 = 0;
const UNKNOWN: u16 = 2;
pub(crate) const DEADLINE_EXCEEDED: u16 = 4;
const PERMISSION_DENIED: u16 = 7;
const RESOURCE_EXHAUSTED: u16 = 8;
const UNIMPLEMENTED: u16 = 12;
const INTERNAL: u16 = 13;
pub(crate) const UNAVAILABLE: u16 = 14;

/// What tells a caller of gRPC the same as a status of HTTP: as clients map it that get one, except
/// for a time that is up, which has a status of its own.
pub(crate) fn status_of(http: u16) -> u16 {
    match http {
        200 => OK,
        400 => INTERNAL,
        403 => PERMISSION_DENIED,
        404 | 501 | 505 => UNIMPLEMENTED,
        408 | 504 => DEADLINE_EXCEEDED,
        429 | 431 => RESOURCE_EXHAUSTED,
        500.. => UNAVAILABLE,
        _ => UNKNOWN,
    }
}

/// As people write it; a number that gRPC does not know is what it calls unknown.
pub(crate) fn name(status: u16) -> &'static str {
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

/// The value of `grpc-status`.
pub(crate) fn parse_status(value: &[u8]) -> Option<u16> {
    std::str::from_utf8(value.trim_ascii()).ok()?.parse().ok()
}

/// The value of `grpc-timeout`: up to eight digits and a unit.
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

/// Text as `grpc-message` has it.
pub(crate) fn encode_message(text: &str) -> String {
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
