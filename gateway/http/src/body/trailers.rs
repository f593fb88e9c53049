//! Trailers: their syntax, and which names HTTP/1.1 allows (RFC 9112 section 7.1.2).

use bytes::BytesMut;
use rialto_routing::load_report::LoadReport;

use crate::error::CodecError;
use crate::head::{is_token, neutral};

/// Returns whether the trailer `section` of a chunked body ends with its empty line. Call it after
/// each byte; it validates each line when the line is complete.
pub(super) fn is_complete(
    section: &[u8],
    is_forbidden: impl Fn(&[u8]) -> bool,
) -> Result<bool, CodecError> {
    if !section.ends_with(b"\n") {
        return Ok(false);
    }
    let Some(lines) = section.strip_suffix(b"\r\n") else { return Err(CodecError::BareLineFeed) };
    let start = lines.iter().rposition(|&byte| byte == b'\n').map_or(0, |feed| feed + 1);
    let line = &lines[start..];
    if line.is_empty() {
        return Ok(true);
    }
    if is_forbidden(checked_name(line)?) {
        return Err(CodecError::ForbiddenTrailer);
    }
    Ok(false)
}

/// Checks the trailers of a body in the neutral form, which may have any name.
pub(super) fn check_neutral(mut section: &[u8]) -> Result<(), CodecError> {
    while !section.is_empty() {
        let (line, rest) = neutral::split_line(section).map_err(|_| CodecError::TrailerSyntax)?;
        checked_name(line)?;
        section = rest;
    }
    Ok(())
}

/// Iterates over the names and values of a validated section.
pub(super) fn entries(section: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    section.split(|&byte| byte == b'\n').filter_map(|line| {
        let colon = line.iter().position(|&byte| byte == b':')?;
        Some((&line[..colon], line[colon + 1..].trim_ascii()))
    })
}

/// Removes the load reports from a validated section, and returns the last.
pub(super) fn take_load_report(section: &mut BytesMut) -> LoadReport {
    let mut report = LoadReport::default();
    for line in std::mem::take(section).split_inclusive(|&byte| byte == b'\n') {
        match entries(line).find_map(|(name, value)| LoadReport::from_header(name, value)) {
            Some(found) => report = found,
            None => section.extend_from_slice(line),
        }
    }
    report
}

fn checked_name(line: &[u8]) -> Result<&[u8], CodecError> {
    let colon = line.iter().position(|&byte| byte == b':').ok_or(CodecError::TrailerSyntax)?;
    let (name, value) = line.split_at(colon);
    let value_is_plain = value.iter().all(|&byte| byte == b'\t' || (byte >= b' ' && byte != 0x7f));
    if !is_token(name) || !value_is_plain {
        return Err(CodecError::TrailerSyntax);
    }
    Ok(name)
}

/// Names that would change how a receiver frames the message or handles its connection.
pub(super) fn affects_framing(name: &[u8]) -> bool {
    const NAMES: [&[u8]; 8] = [
        b"connection",
        b"content-length",
        b"host",
        b"keep-alive",
        b"proxy-connection",
        b"te",
        b"transfer-encoding",
        b"upgrade",
    ];
    NAMES.iter().any(|known| name.eq_ignore_ascii_case(known))
}

/// Names that are not allowed in trailers (RFC 9110 section 6.5.1). Framing, routing, request
/// modifiers, authentication and content format are evaluated before the body. A receiver that
/// merges trailers into the headers would evaluate them again.
pub(super) fn is_header_only(name: &[u8]) -> bool {
    const NAMES: [&[u8]; 13] = [
        b"authorization",
        b"cache-control",
        b"content-encoding",
        b"content-range",
        b"content-type",
        b"cookie",
        b"expect",
        b"max-forwards",
        b"range",
        b"set-cookie",
        b"traceparent",
        b"trailer",
        b"www-authenticate",
    ];
    let prefixes: [&[u8]; 3] = [b"proxy-", b"if-", b"x-forwarded-"];
    affects_framing(name)
        || NAMES.iter().any(|known| name.eq_ignore_ascii_case(known))
        || prefixes.iter().any(|prefix| {
            name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        })
}
