//! The headers of a message: classifies them by name and validates those that affect framing.

use bytes::Bytes;
use rialto_routing::normalize::{MethodOverride, is_override_header};

use super::{ByteRange, HttpVersion, neutral};
use crate::error::CodecError;
use crate::{grpc, limits};

mod entries;

use entries::HeaderEntries;

/// How a header is forwarded. It is determined once, during parsing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderKind {
    EndToEnd,
    /// Not forwarded (RFC 9110 section 7.6.1): hop-by-hop by definition, or listed in Connection.
    HopByHop,
    Host,
    ContentLength,
    TransferEncoding,
    Expect,
    TraceParent,
    Connection,
    Upgrade,
}

impl HeaderKind {
    fn is_editable(self) -> bool {
        matches!(self, Self::EndToEnd | Self::HopByHop | Self::TraceParent)
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct HeaderEntry {
    name: ByteRange,
    value: ByteRange,
    kind: HeaderKind,
}

/// The headers of one message, in their original order.
#[derive(Debug, Clone)]
pub struct HeaderList {
    /// The head as received. Edits leave it unchanged.
    pub head: Bytes,
    /// The text that edits have added. Its ranges continue after the end of `head`.
    added: Vec<u8>,
    is_edited: bool,
    list: HeaderEntries,
    pub(super) content_length: Option<u64>,
    pub(super) chunked: bool,
    pub close: bool,
    /// Whether Connection names Upgrade, so that the offer is meant for this hop.
    pub(super) offers_upgrade: bool,
    has_method_override: bool,
}

/// An upgrade to a protocol that begins like this would carry requests past routes and policies.
const HTTP_CARRIERS: [&[u8]; 4] = [b"h2", b"h3", b"http", b"tls"];
pub const WEBSOCKET: &[u8] = b"websocket";

impl HeaderList {
    pub(super) fn from_http1(
        head: Bytes,
        parsed: &[httparse::Header<'_>],
        version: HttpVersion,
    ) -> Result<Self, CodecError> {
        let mut list = HeaderEntries::new();
        for header in parsed {
            let name = header.name.as_bytes();
            list.push(HeaderEntry {
                name: ByteRange::locate(name, &head),
                value: ByteRange::locate(header.value, &head),
                kind: classify(name),
            });
        }
        let mut headers = Self::unchecked(head, list);
        headers.read_framing(version)?;
        headers.read_connection()?;
        Ok(headers)
    }

    /// Reads the header `lines` of a neutral head, up to and including its empty line.
    pub(super) fn parse_neutral(head: &Bytes, mut lines: &[u8]) -> Result<Self, CodecError> {
        let mut list = HeaderEntries::new();
        while lines != b"\r\n" {
            let (line, rest) = neutral::split_line(lines)?;
            let (name @ [_, ..], [b':', value @ ..]) = line.split_at(count_token_bytes(line))
            else {
                return Err(CodecError::HeaderName);
            };
            list.push(HeaderEntry {
                name: ByteRange::locate(name, head),
                value: ByteRange::locate(value.trim_ascii(), head),
                kind: classify_neutral(name)?,
            });
            lines = rest;
        }
        let mut headers = Self::unchecked(head.clone(), list);
        headers.read_framing(HttpVersion::Http2)?;
        Ok(headers)
    }

    fn unchecked(head: Bytes, list: HeaderEntries) -> Self {
        Self {
            has_method_override: list.iter().any(|it| is_override_header(it.name.get(&head))),
            head,
            added: Vec::new(),
            is_edited: false,
            list,
            content_length: None,
            chunked: false,
            close: false,
            offers_upgrade: false,
        }
    }

    #[inline]
    pub fn get(&self, range: ByteRange) -> &[u8] {
        let (start, end) = (range.start as usize, range.end as usize);
        let received = self.head.len();
        self.head.get(start..end).unwrap_or_else(|| &self.added[start - received..end - received])
    }

    /// The size of the head as received, and of the text that edits have added.
    pub fn size(&self) -> usize {
        self.head.len() + self.added.len()
    }

    pub fn store(&mut self, text: &[u8]) -> ByteRange {
        let range = ByteRange::new(self.size(), text.len());
        if self.added.is_empty() {
            self.added.reserve(limits::HTTP_HEAD_EDIT_BYTES);
        }
        self.added.extend_from_slice(text);
        self.is_edited = true;
        range
    }

    pub fn add(&mut self, name: &[u8], value: &[u8]) {
        let kind = classify(name);
        if kind.is_editable() {
            // The header is meant for the next hop, even if it goes no further.
            let kind = if kind == HeaderKind::HopByHop { HeaderKind::EndToEnd } else { kind };
            self.has_method_override |= is_override_header(name);
            let entry = HeaderEntry { name: self.store(name), value: self.store(value), kind };
            self.list.push(entry);
        }
    }

    pub fn remove(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        let mut list = std::mem::take(&mut *self.list);
        let count = list.len();
        list.retain(|header| !(header.kind.is_editable() && is_removed(self.get(header.name))));
        self.is_edited |= list.len() < count;
        *self.list = list;
    }

    pub(super) fn remove_kind(&mut self, kind: HeaderKind) {
        self.list.retain(|header| header.kind != kind);
        self.is_edited = true;
    }

    /// Returns the range of the value.
    pub fn set_host(&mut self, host: &[u8]) -> ByteRange {
        let kind = HeaderKind::Host;
        let entry = HeaderEntry { name: self.store(b"host"), value: self.store(host), kind };
        self.list.retain(|header| header.kind != kind);
        self.list.insert(0, entry);
        entry.value
    }

    #[inline]
    pub fn method_override(&self) -> MethodOverride<'_> {
        if !self.has_method_override {
            return MethodOverride::None;
        }
        MethodOverride::from_headers(self.end_to_end())
    }

    /// The start line with its CRLF, if encoding the headers would reproduce the rest of the head:
    /// every hop forwards each of them, and each is written as `name: value`.
    pub(crate) fn start_line_if_canonical(&self) -> Option<&[u8]> {
        let mut rest = self.head.strip_suffix(b"\r\n").filter(|_| !self.is_edited)?;
        for header in self.list.iter().rev() {
            match header.kind {
                HeaderKind::EndToEnd
                | HeaderKind::Host
                | HeaderKind::ContentLength
                | HeaderKind::TraceParent => {}
                HeaderKind::HopByHop
                | HeaderKind::TransferEncoding
                | HeaderKind::Expect
                | HeaderKind::Connection
                | HeaderKind::Upgrade => return None,
            }
            rest = header.value.strip_from(rest.strip_suffix(b"\r\n")?)?;
            rest = header.name.strip_from(rest.strip_suffix(b": ")?)?;
        }
        Some(rest)
    }

    pub fn count(&self) -> usize {
        self.list.len()
    }

    /// Whether trailers may follow the body and the receiver needs them.
    pub(crate) fn expects_trailers(&self) -> bool {
        self.value(b"trailer").is_some() || self.value(b"content-type").is_some_and(grpc::is_native)
    }

    pub fn iter(&self) -> impl Iterator<Item = (HeaderKind, &[u8], &[u8])> {
        self.list.iter().map(|header| (header.kind, self.get(header.name), self.get(header.value)))
    }

    /// The names and values of the headers that are forwarded.
    pub fn end_to_end(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.forwarded().filter_map(|(name, value)| Some((std::str::from_utf8(name).ok()?, value)))
    }

    /// Like `collect`, but allocates once.
    pub fn collect_end_to_end(&self) -> Vec<(&str, &[u8])> {
        let mut headers = Vec::with_capacity(self.count());
        headers.extend(self.end_to_end());
        headers
    }

    fn forwarded(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.iter()
            .filter(|(kind, _, _)| !matches!(kind, HeaderKind::HopByHop | HeaderKind::Connection))
            .map(|(_, name, value)| (name, value))
    }

    pub(super) fn of_kind(&self, wanted: HeaderKind) -> impl Iterator<Item = &[u8]> {
        let headers = self.list.iter().filter(move |header| header.kind == wanted);
        headers.map(|header| self.get(header.value))
    }

    /// The forwarded values of a header.
    pub fn values<'a>(&'a self, wanted: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let named =
            self.forwarded().filter(|(name, _)| name.eq_ignore_ascii_case(wanted.as_bytes()));
        named.map(|(_, value)| value)
    }

    /// The first value of a header. `wanted` is its lower-case name.
    pub fn value(&self, wanted: &[u8]) -> Option<&[u8]> {
        let mut headers = self.list.iter().filter(|header| header.name.len() == wanted.len());
        let found = headers.find(|header| self.get(header.name).eq_ignore_ascii_case(wanted));
        found.map(|header| self.get(header.value))
    }

    /// The supported protocol that the sender upgrades to, or offers to.
    pub fn upgrade(&self) -> Option<&[u8]> {
        if !self.offers_upgrade {
            return None;
        }
        let offers = self.of_kind(HeaderKind::Upgrade).flat_map(|offer| offer.split(is_comma));
        let is_allowed = |offer: &&[u8]| {
            let begins = |it: &[u8]| {
                offer.get(..it.len()).is_some_and(|start| start.eq_ignore_ascii_case(it))
            };
            offer.splitn(2, |byte| *byte == b'/').all(is_token)
                && !HTTP_CARRIERS.into_iter().any(begins)
        };
        let offer = offers.map(<[u8]>::trim_ascii).find(is_allowed)?;
        Some(if offer.eq_ignore_ascii_case(WEBSOCKET) { WEBSOCKET } else { offer })
    }

    /// The authority of an absolute-form target overrides Host (RFC 9112 section 3.2.2), for rules
    /// and for the endpoint. `authority` must be a slice of the head.
    pub(super) fn replace_host(&mut self, authority: &[u8]) {
        let authority = ByteRange::locate(authority, &self.head);
        for header in self.list.iter_mut().filter(|header| header.kind == HeaderKind::Host) {
            header.value = authority;
        }
    }

    /// Accepts one numeric Content-Length, one Transfer-Encoding of `chunked`, or neither. RFC 9112
    /// lets a recipient merge identical repeated lengths; rejecting them rules out any disagreement
    /// between parsers.
    fn read_framing(&mut self, version: HttpVersion) -> Result<(), CodecError> {
        let (length, length_repeated) = self.first_of_kind(HeaderKind::ContentLength);
        let (coding, coding_repeated) = self.first_of_kind(HeaderKind::TransferEncoding);
        if length_repeated {
            return Err(CodecError::ContentLengthRepeated);
        }
        if coding.is_some() {
            if version == HttpVersion::Http10 {
                return Err(CodecError::TransferEncodingInHttp10);
            }
            if length.is_some() {
                return Err(CodecError::LengthWithChunked);
            }
        }
        if coding_repeated || coding.is_some_and(|coding| !coding.eq_ignore_ascii_case(b"chunked"))
        {
            return Err(CodecError::TransferEncoding);
        }
        let content_length = length.map(parse_length).transpose()?;
        self.chunked = coding.is_some();
        self.content_length = content_length;
        Ok(())
    }

    #[inline]
    fn first_of_kind(&self, wanted: HeaderKind) -> (Option<&[u8]>, bool) {
        let mut values = self.of_kind(wanted);
        let first = values.next();
        (first, values.next().is_some())
    }

    fn read_connection(&mut self) -> Result<(), CodecError> {
        let mut option_count = 0;
        for index in 0..self.list.len() {
            if self.list[index].kind != HeaderKind::Connection {
                continue;
            }
            let head = self.head.clone();
            let value = self.list[index].value.get(&head);
            for option in value.split(|&byte| byte == b',').map(<[u8]>::trim_ascii) {
                if option.is_empty() {
                    continue;
                }
                option_count += 1;
                if option_count > limits::HTTP_CONNECTION_OPTIONS_MAX {
                    return Err(CodecError::Connection);
                }
                self.apply_connection_option(option, &head)?;
            }
        }
        Ok(())
    }

    /// Applies one Connection option. It must not strip a header that determines routing or
    /// identity, because the endpoint must get what the rules evaluated.
    fn apply_connection_option(&mut self, option: &[u8], head: &[u8]) -> Result<(), CodecError> {
        const MUST_FORWARD: [&[u8]; 4] =
            [b"authorization", b"cookie", b"content-type", b"set-cookie"];
        if option.eq_ignore_ascii_case(b"close") {
            self.close = true;
            return Ok(());
        }
        match classify(option) {
            HeaderKind::Host
            | HeaderKind::ContentLength
            | HeaderKind::TransferEncoding
            | HeaderKind::TraceParent
            | HeaderKind::Expect => return Err(CodecError::Connection),
            HeaderKind::Upgrade => {
                self.offers_upgrade = true;
                return Ok(());
            }
            HeaderKind::Connection | HeaderKind::HopByHop => return Ok(()),
            HeaderKind::EndToEnd => {}
        }
        if MUST_FORWARD.iter().any(|name| option.eq_ignore_ascii_case(name)) {
            return Err(CodecError::Connection);
        }
        for header in self.list.iter_mut() {
            if header.name.get(head).eq_ignore_ascii_case(option) {
                header.kind = HeaderKind::HopByHop;
            }
        }
        Ok(())
    }
}

fn is_comma(byte: &u8) -> bool {
    *byte == b','
}

/// HTTP/2 has no hop-by-hop headers: those that it does not forbid belong to the application.
fn classify_neutral(name: &[u8]) -> Result<HeaderKind, CodecError> {
    match classify(name) {
        HeaderKind::Connection | HeaderKind::Upgrade => Err(CodecError::Connection),
        HeaderKind::TransferEncoding => Err(CodecError::TransferEncoding),
        HeaderKind::HopByHop => {
            let is_forbidden = name.eq_ignore_ascii_case(b"keep-alive")
                || name.eq_ignore_ascii_case(b"proxy-connection");
            Ok(if is_forbidden { HeaderKind::HopByHop } else { HeaderKind::EndToEnd })
        }
        kind @ (HeaderKind::EndToEnd
        | HeaderKind::Host
        | HeaderKind::ContentLength
        | HeaderKind::Expect
        | HeaderKind::TraceParent) => Ok(kind),
    }
}

/// Classifies a header name by the rules of HTTP/1.1.
pub(crate) fn classify(name: &[u8]) -> HeaderKind {
    let is = |known: &[u8]| name.eq_ignore_ascii_case(known);
    match name.len() {
        2 if is(b"te") => HeaderKind::HopByHop,
        4 if is(b"host") => HeaderKind::Host,
        6 if is(b"expect") => HeaderKind::Expect,
        7 if is(b"upgrade") => HeaderKind::Upgrade,
        10 if is(b"connection") => HeaderKind::Connection,
        10 if is(b"keep-alive") => HeaderKind::HopByHop,
        11 if is(b"traceparent") => HeaderKind::TraceParent,
        14 if is(b"content-length") => HeaderKind::ContentLength,
        14 if is(b"http2-settings") => HeaderKind::HopByHop,
        17 if is(b"transfer-encoding") => HeaderKind::TransferEncoding,
        6.. if name[..6].eq_ignore_ascii_case(b"proxy-") => HeaderKind::HopByHop,
        _ => HeaderKind::EndToEnd,
    }
}

/// Accepts digits only, and only values that fit a signed 64-bit parser.
pub(crate) fn parse_length(value: &[u8]) -> Result<u64, CodecError> {
    const DIGITS_MAX: usize = 18;
    if value.is_empty() || value.len() > DIGITS_MAX || !value.iter().all(u8::is_ascii_digit) {
        return Err(CodecError::ContentLength);
    }
    Ok(value.iter().fold(0, |length, digit| length * 10 + u64::from(digit - b'0')))
}

/// How white space between a header name and its colon is handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SpaceBeforeColon {
    Refused,
    Removed,
}

/// Finds the error in the first invalid line of a head that `httparse` rejected.
pub(super) fn diagnose(head: &[u8], space: SpaceBeforeColon) -> CodecError {
    for line in head.split(|&byte| byte == b'\n').skip(1) {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.is_empty() {
            break;
        }
        let Some(colon) = line.iter().position(|&byte| byte == b':') else {
            return CodecError::HeaderName;
        };
        let name = &line[..colon];
        if !is_token(name) {
            let trimmed = name.trim_ascii_end();
            match space {
                _ if !is_token(trimmed) => return CodecError::HeaderName,
                SpaceBeforeColon::Refused => return CodecError::SpaceBeforeColon,
                SpaceBeforeColon::Removed => {}
            }
        }
    }
    CodecError::HeaderValue
}

/// RFC 9110 section 5.6.2.
pub(crate) fn is_token(name: &[u8]) -> bool {
    !name.is_empty() && count_token_bytes(name) == name.len()
}

/// The length of the token that `text` begins with.
fn count_token_bytes(text: &[u8]) -> usize {
    const IS_TOKEN: [bool; 256] = {
        let allowed = b"!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz";
        let mut table = [false; 256];
        let mut index = 0;
        while index < allowed.len() {
            table[allowed[index] as usize] = true;
            table[allowed[index].to_ascii_uppercase() as usize] = true;
            index += 1;
        }
        table
    };
    text.iter().position(|byte| !IS_TOKEN[usize::from(*byte)]).unwrap_or(text.len())
}
