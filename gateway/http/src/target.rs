//! Parses request targets (RFC 9112 section 3.2) and validates Host.
//!
//! `rialto_routing::authorize` decides whether a path is safe to match against rules.

use std::net::Ipv6Addr;

use bytes::{BufMut, Bytes, BytesMut};

use super::error::CodecError;

/// The parts of a request target, borrowed from the head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestTarget<'a> {
    /// From an absolute-form target.
    pub(crate) authority: Option<&'a [u8]>,
    /// Starts with `/`, or is `*`, or is empty: an absolute form may leave out the path.
    pub(crate) path: &'a [u8],
    /// Without the question mark.
    pub(crate) query: Option<&'a [u8]>,
}

/// Accepts origin-form, absolute-form with `http`, and `*` for OPTIONS.
#[inline]
pub(crate) fn parse<'a>(method: &[u8], target: &'a [u8]) -> Result<RequestTarget<'a>, CodecError> {
    if target == b"*" {
        if method != b"OPTIONS" {
            return Err(CodecError::Target);
        }
        return Ok(RequestTarget { authority: None, path: target, query: None });
    }
    let (authority, rest) = if target.starts_with(b"/") {
        (None, target)
    } else {
        let (authority, rest) = split_authority(target)?;
        (Some(authority), rest)
    };
    let (path, query) = match rest.iter().position(|&byte| byte == b'?') {
        Some(mark) => (&rest[..mark], Some(&rest[mark + 1..])),
        None => (rest, None),
    };
    let query_is_plain = query.is_none_or(|query| query.iter().all(|&byte| is_query_byte(byte)));
    if !query_is_plain || !path.iter().all(|&byte| is_path_byte(byte)) {
        return Err(CodecError::TargetCharacter);
    }
    Ok(RequestTarget { authority, path, query })
}

fn split_authority(target: &[u8]) -> Result<(&[u8], &[u8]), CodecError> {
    const SCHEME: &[u8] = b"http://";
    let scheme = target.get(..SCHEME.len()).ok_or(CodecError::Target)?;
    if !scheme.eq_ignore_ascii_case(SCHEME) {
        return Err(CodecError::Target);
    }
    let rest = &target[SCHEME.len()..];
    let end = rest.iter().position(|byte| matches!(byte, b'/' | b'?')).unwrap_or(rest.len());
    check_host(&rest[..end])?;
    Ok(rest.split_at(end))
}

/// Host is `NAME`, `NAME:PORT`, `ADDRESS:PORT` or `[ADDRESS]:PORT`; never empty, never with a user.
pub(crate) fn check_host(host: &[u8]) -> Result<(), CodecError> {
    let (name, port) = match host {
        [b'[', inside @ ..] => {
            let close =
                inside.iter().position(|&byte| byte == b']').ok_or(CodecError::HostInvalid)?;
            let address = &inside[..close];
            if !str::from_utf8(address).is_ok_and(|text| text.parse::<Ipv6Addr>().is_ok()) {
                return Err(CodecError::HostInvalid);
            }
            (address, &inside[close + 1..])
        }
        plain => {
            let colon = plain.iter().position(|&byte| byte == b':').unwrap_or(plain.len());
            let name = &plain[..colon];
            if !name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(byte)) {
                return Err(CodecError::HostInvalid);
            }
            (name, &plain[colon..])
        }
    };
    let port_is_number = match port {
        [] => true,
        [b':', digits @ ..] => digits.len() <= 5 && digits.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    if name.is_empty() || !port_is_number {
        return Err(CodecError::HostInvalid);
    }
    Ok(())
}

/// Percent-encodes the bytes of a request line that are not UTF-8, such as a query in Latin-1.
/// `end` is the offset after the line.
pub(crate) fn escape_invalid_utf8(head: Bytes, end: usize) -> Bytes {
    let Some(space) = head[..end].iter().position(|&byte| byte == b' ') else { return head };
    if std::str::from_utf8(&head[space..end]).is_ok() {
        return head;
    }
    let mut escaped = BytesMut::from(&head[..space]);
    for chunk in head[space..end].utf8_chunks() {
        escaped.put_slice(chunk.valid().as_bytes());
        chunk.invalid().iter().for_each(|&byte| escaped.put_slice(&percent_encoded(byte)));
    }
    escaped.put_slice(&head[end..]);
    escaped.freeze()
}

pub(crate) fn percent_encoded(byte: u8) -> [u8; 3] {
    let digit = |value: u8| b"0123456789ABCDEF"[usize::from(value)];
    [b'%', digit(byte >> 4), digit(byte & 0xf)]
}

/// A backslash is rejected because some servers treat it as a slash.
fn is_path_byte(byte: u8) -> bool {
    is_query_byte(byte) && byte != b'\\'
}

/// Clients send more than RFC 3986 allows, such as braces, quotes and UTF-8, and servers accept it.
fn is_query_byte(byte: u8) -> bool {
    byte > b' ' && !matches!(byte, b'#' | 0x7f)
}
