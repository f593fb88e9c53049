//! Decodes header blocks into the neutral form, and checks them by RFC 9113 section 8.
//!
//! The neutral form is made of lines, so no byte that could end a line or a name may pass.

use std::ops::Range;

use bytes::BytesMut;

use super::error::Violation;
use super::hpack::{self, HpackDecoder};
use crate::head::neutral::Flags;
use crate::head::{count_printable, is_token, parse_length};
use crate::hop::write_header;
use crate::{grpc, limits};

pub(crate) const TOO_LARGE: Violation = Violation::protocol("the headers are too large");
const WRONG_PSEUDO_HEADERS: Violation =
    Violation::protocol("a pseudo-header is missing, repeated, misplaced or invalid");

/// The HTTP/1.1 upgrade headers that correspond to a WebSocket request over HTTP/2 (RFC 8441).
const WEBSOCKET: &[u8] = b"connection: upgrade\r\nupgrade: websocket\r\n";
/// HTTP/1.1 requires a key, but any value works. An HTTP/2 client's own key is kept, because some
/// clients verify the response against it.
const WEBSOCKET_KEY: &[u8] = b"sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// The most recent header block of a connection. Its buffers are reused for the next one.
#[derive(Debug, Default)]
pub struct HeaderBlock {
    /// The values of the pseudo-headers, and then a line for each other header.
    text: Vec<u8>,
    /// A request's cookies, each after a line feed.
    cookies: Vec<u8>,
    summary: BlockSummary,
}

#[derive(Debug, Default)]
struct BlockSummary {
    pseudo: [Option<Range<usize>>; 6],
    lines_start: usize,
    has_regular_header: bool,
    content_length: Option<u64>,
    is_grpc: bool,
    has_websocket_key: bool,
    defect: Option<Violation>,
}

#[derive(Debug, Clone, Copy)]
enum Pseudo {
    Method,
    Scheme,
    Authority,
    Path,
    Protocol,
    Status,
}

impl HeaderBlock {
    /// For HTTP/3, which has another compression and the same rules.
    pub fn from_fields<'a>(mut fields: impl Iterator<Item = (&'a str, &'a [u8])>) -> Self {
        let mut block = Self::default();
        block.summary.defect =
            fields.try_for_each(|(name, value)| block.add(name.as_bytes(), value)).err();
        block
    }

    /// Returns the decoded size. Fails only if the connection's compression state is lost. A
    /// malformed or oversized block is reported when it is used, and ends only its own stream.
    pub(crate) fn decode(
        &mut self,
        encoded: &[u8],
        hpack: &mut HpackDecoder,
        size_max: usize,
    ) -> Result<usize, Violation> {
        let mut size = 0;
        hpack.decode(encoded, size_max * limits::HTTP2_DECODED_MULTIPLE_MAX, |name, value| {
            if self.summary.defect.is_none() {
                size += hpack::entry_size(name, value);
                self.summary.defect =
                    if size > size_max { Some(TOO_LARGE) } else { self.add(name, value).err() };
            }
        })
    }

    /// Prepares for the next block.
    pub(crate) fn clear(&mut self) {
        self.summary = BlockSummary::default();
        for buffer in [&mut self.text, &mut self.cookies] {
            buffer.clear();
            buffer.shrink_to(limits::HTTP2_KEPT_HEAD_BYTES_MAX);
        }
    }

    fn add(&mut self, name: &[u8], value: &[u8]) -> Result<(), Violation> {
        let is_forbidden = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
        if value[count_printable(value)..].iter().any(is_forbidden) {
            return Err(Violation::protocol("a header value has a control character"));
        }
        if let [b':', name @ ..] = name {
            return self.add_pseudo(name, value);
        }
        if !is_token(name) || name.iter().any(u8::is_ascii_uppercase) {
            return Err(Violation::protocol("a header name is not a lower-case token"));
        }
        // Some servers accept only the lower-case spelling.
        let wants_trailers = name == b"te" && value.eq_ignore_ascii_case(b"trailers");
        let value = if wants_trailers { b"trailers" } else { value };
        if is_connection_specific(name, value) {
            return Err(Violation::protocol("a header is specific to HTTP/1.1 connections"));
        }
        self.summary.has_regular_header = true;
        match name {
            b"host" if self.pseudo(Pseudo::Authority).is_some() => return Ok(()),
            b"cookie" if self.pseudo(Pseudo::Method).is_some() => {
                self.cookies.push(b'\n');
                self.cookies.extend_from_slice(value);
                return Ok(());
            }
            // The parser of the neutral form rejects an invalid or repeated length.
            b"content-length" => self.summary.content_length = parse_length(value).ok(),
            b"content-type" => self.summary.is_grpc = grpc::is_native(value),
            b"sec-websocket-key" => self.summary.has_websocket_key = true,
            _ => {}
        }
        self.text.extend_from_slice(name);
        self.text.extend_from_slice(b": ");
        self.text.extend_from_slice(value);
        self.text.extend_from_slice(b"\r\n");
        Ok(())
    }

    fn add_pseudo(&mut self, name: &[u8], value: &[u8]) -> Result<(), Violation> {
        let pseudo = match name {
            b"method" => Pseudo::Method,
            b"scheme" => Pseudo::Scheme,
            b"authority" => Pseudo::Authority,
            b"path" => Pseudo::Path,
            b"protocol" => Pseudo::Protocol,
            b"status" => Pseudo::Status,
            _ => return Err(WRONG_PSEUDO_HEADERS),
        };
        if self.summary.has_regular_header || self.pseudo(pseudo).is_some() {
            return Err(WRONG_PSEUDO_HEADERS);
        }
        self.text.extend_from_slice(value);
        self.summary.pseudo[pseudo as usize] = Some(self.summary.lines_start..self.text.len());
        self.summary.lines_start = self.text.len();
        Ok(())
    }

    fn pseudo(&self, pseudo: Pseudo) -> Option<&[u8]> {
        self.summary.pseudo[pseudo as usize].clone().map(|range| &self.text[range])
    }

    pub(crate) fn pseudo_count(&self) -> usize {
        self.summary.pseudo.iter().flatten().count()
    }

    fn lines(&self) -> &[u8] {
        &self.text[self.summary.lines_start..]
    }

    fn check(&self) -> Result<(), Violation> {
        self.summary.defect.map_or(Ok(()), Err)
    }

    pub(crate) fn content_length(&self) -> Option<u64> {
        self.summary.content_length
    }

    pub(crate) fn is_websocket(&self) -> bool {
        self.pseudo(Pseudo::Protocol).is_some_and(|it| it.eq_ignore_ascii_case(b"websocket"))
    }

    /// About the size of the head in the neutral form.
    pub(crate) fn head_size_hint(&self) -> usize {
        self.text.len() + self.cookies.len() + 32
    }

    /// Returns the block as a request head in the neutral form. A WebSocket request is written as
    /// HTTP/1.1, which is how every endpoint gets it.
    pub fn to_request(&self, has_body: bool) -> Result<BytesMut, Violation> {
        self.check()?;
        let (method, target) = self.method_and_target().ok_or(WRONG_PSEUDO_HEADERS)?;
        let mut head = BytesMut::with_capacity(self.head_size_hint());
        if self.is_websocket() {
            let key = if self.summary.has_websocket_key { b"" } else { WEBSOCKET_KEY };
            for part in [b"GET ", target, b" HTTP/1.1\r\n", WEBSOCKET, key] {
                head.extend_from_slice(part);
            }
        } else {
            Flags { has_body, is_last: false }.write(&mut head);
            for part in [method, b" ", target, b"\r\n"] {
                head.extend_from_slice(part);
            }
        }
        if let Some(authority) = self.pseudo(Pseudo::Authority) {
            write_header(b"host", authority, &mut head);
        }
        head.extend_from_slice(self.lines());
        self.write_cookies(&mut head);
        head.extend_from_slice(b"\r\n");
        Ok(head)
    }

    /// RFC 9113 sections 8.3.1 and 8.5, and RFC 8441 section 4.
    fn method_and_target(&self) -> Option<(&[u8], &[u8])> {
        let method = self.pseudo(Pseudo::Method).filter(|method| is_token(method))?;
        let is_connect = method == b"CONNECT";
        let has_protocol = self.pseudo(Pseudo::Protocol).is_some();
        if self.pseudo(Pseudo::Status).is_some() || (has_protocol && !is_connect) {
            return None;
        }
        let target = if is_connect && !has_protocol {
            self.pseudo(Pseudo::Authority).filter(|_| self.pseudo_count() == 2)?
        } else {
            self.pseudo(Pseudo::Scheme).filter(|scheme| is_token(scheme))?;
            let path = self.pseudo(Pseudo::Path).filter(|it| matches!(*it, [b'/', ..] | b"*"))?;
            // Some clients send a URL's fragment, which is not part of the target.
            path.split(|byte| *byte == b'#').next()?
        };
        (!target.iter().any(u8::is_ascii_whitespace)).then_some((method, target))
    }

    /// Routes match on all cookies together. In gRPC, each value of a name is its own entry.
    fn write_cookies(&self, head: &mut BytesMut) {
        let Some(cookies) = self.cookies.strip_prefix(b"\n") else { return };
        let mut separator: &[u8] = b"cookie: ";
        for cookie in cookies.split(|byte| *byte == b'\n') {
            head.extend_from_slice(separator);
            head.extend_from_slice(cookie);
            separator = if self.summary.is_grpc { b"\r\ncookie: " } else { b"; " };
        }
        head.extend_from_slice(b"\r\n");
    }

    /// Returns the status and the header lines of a response.
    pub(crate) fn as_response(&self) -> Result<(&[u8], &[u8]), Violation> {
        self.check()?;
        match self.pseudo(Pseudo::Status) {
            Some(status @ [b'1'..=b'9', b'0'..=b'9', b'0'..=b'9']) if self.pseudo_count() == 1 => {
                Ok((status, self.lines()))
            }
            _ => Err(WRONG_PSEUDO_HEADERS),
        }
    }

    /// Returns the lines of a trailer section.
    pub fn as_trailers(&self) -> Result<&[u8], Violation> {
        self.check()?;
        if self.pseudo_count() == 0 { Ok(self.lines()) } else { Err(WRONG_PSEUDO_HEADERS) }
    }
}

/// Writes a response head in the neutral form.
pub fn write_response(status: &[u8], lines: &[u8], flags: Flags, out: &mut BytesMut) {
    flags.write(out);
    for part in [status, b"\r\n", lines, b"\r\n"] {
        out.extend_from_slice(part);
    }
}

/// Whether HTTP/2 forbids the header (RFC 9113 section 8.2.2).
pub fn is_connection_specific(name: &[u8], value: &[u8]) -> bool {
    let is = |known: &[u8]| name.eq_ignore_ascii_case(known);
    match name.len() {
        2 => is(b"te") && value != b"trailers",
        7 => is(b"upgrade"),
        10 => is(b"connection") || is(b"keep-alive"),
        16 => is(b"proxy-connection"),
        17 => is(b"transfer-encoding"),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
