//! Request normalization: the ways in which servers may interpret a request's method, host and
//! path.
//!
//! Gateways forward method and path unchanged. A rule that depends on them must therefore hold for
//! every interpretation that the server may use. Policies and routes use these functions to list
//! the interpretations, and then reject the request or apply the stricter result.

use std::borrow::Cow;

/// The method that a request's headers ask the server to use in place of the real one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MethodOverride<'a> {
    None,
    Method(&'a str),
    /// The request names several methods, or something that is not a method.
    Ambiguous,
}

impl<'a> MethodOverride<'a> {
    pub fn from_headers(headers: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Self {
        let overrides = headers.into_iter().filter(|(name, _)| is_override_header(name.as_bytes()));
        overrides.fold(Self::None, |found, (_, value)| found.merge_value(value))
    }

    /// Adds the `_method` query parameter, which frameworks honour in a POST.
    pub(crate) fn with_query(self, method: &str, query: Option<&'a str>) -> Self {
        let Some(query) = query.filter(|_| method.eq_ignore_ascii_case("POST")) else {
            return self;
        };
        let pairs = query.split(['&', ';']).filter_map(|pair| pair.split_once('='));
        let overrides = pairs.filter(|(name, _)| percent_decode(name).eq(*b"_method"));
        overrides.fold(self, |found, (_, value)| found.merge_value(value.as_bytes()))
    }

    fn merge_value(self, value: &'a [u8]) -> Self {
        let value = value.trim_ascii();
        if value.is_empty() {
            return self;
        }
        let is_method = |text: &&str| text.bytes().all(|b| b.is_ascii_alphabetic() || b == b'-');
        match (self, std::str::from_utf8(value).ok().filter(is_method)) {
            (Self::None, Some(method)) => Self::Method(method),
            (Self::Method(first), Some(method)) if first.eq_ignore_ascii_case(method) => self,
            _ => Self::Ambiguous,
        }
    }
}

/// Whether a header of this name may override the method.
#[inline]
pub fn is_override_header(name: &[u8]) -> bool {
    ["x-http-method-override", "x-http-method", "x-method-override"]
        .iter()
        .any(|known| is_same_header(name, known))
}

/// Whether some server takes one name for the other. CGI and WSGI servers do not tell `_` from `-`.
#[inline]
pub fn is_same_header(name: &[u8], other: &str) -> bool {
    let canonical = |&byte: &u8| if byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    name.len() == other.len()
        && name.iter().map(canonical).eq(other.as_bytes().iter().map(canonical))
}

/// The method as seen by servers that ignore its case, such as Flask and Django.
pub(crate) fn upper_case(method: &str) -> Cow<'_, str> {
    if method.bytes().any(|byte| byte.is_ascii_lowercase()) {
        return Cow::Owned(method.to_ascii_uppercase());
    }
    Cow::Borrowed(method)
}

/// A host name without the root's trailing dot, and the port if `authority` has one.
pub(crate) fn split_host(authority: &[u8]) -> (&[u8], Option<&[u8]>) {
    let colon = authority.iter().rposition(|byte| *byte == b':');
    let colon = colon.filter(|colon| authority[colon + 1..].iter().all(u8::is_ascii_digit));
    let name = &authority[..colon.unwrap_or(authority.len())];
    (name.strip_suffix(b".").unwrap_or(name), colon.map(|colon| &authority[colon + 1..]))
}

/// Whether all servers read the path alike, apart from its case and a trailing slash.
pub(crate) fn is_canonical_path(path: &str) -> bool {
    path.bytes().all(|byte| byte.is_ascii() && !matches!(byte, b'%' | b';' | b'\\'))
        && !path.contains("//")
        && !path.contains("/.")
}

/// Whether a server, or a proxy and the server behind it, may find a `.` or `..` segment.
pub(crate) fn has_dot_segment(path: &str) -> bool {
    if !path.contains('%') && !path.contains("/.") && !path.contains("\\.") {
        return false;
    }
    let path = decode_separators(&decode_separators(path).replace("%25", "%"));
    strip_parameters(&path).split('/').any(|segment| matches!(segment, "." | ".."))
}

/// The path after each combination of the steps that servers take before they route a request:
/// removing `;` parameters, decoding, and merging slashes. Dot segments stay.
pub(crate) fn path_variants(path: &str) -> Vec<String> {
    let steps = [strip_parameters, decode_separators, strip_parameters, merge_slashes];
    let mut readings = vec![path.to_owned()];
    for step in steps {
        let stepped: Vec<String> = readings.iter().map(|reading| step(reading)).collect();
        readings.extend(stepped);
        readings.sort_unstable();
        readings.dedup();
    }
    readings
}

/// Servlet containers read `/a;x=1/b` as `/a/b`.
fn strip_parameters(path: &str) -> String {
    let segments = path.split('/').map(|it| it.split_once(';').map_or(it, |(name, _)| name));
    segments.collect::<Vec<_>>().join("/")
}

/// Decodes unreserved characters (RFC 3986, section 2.3), `/` and `;`, and reads `\` as `/`.
fn decode_separators(path: &str) -> String {
    let mut pieces = path.split('%');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let byte = escaped_byte(piece.as_bytes());
        match byte.filter(|byte| byte.is_ascii_alphanumeric() || b"-._~/\\;".contains(byte)) {
            Some(byte) => {
                text.push(byte.into());
                text.push_str(&piece[2..]);
            }
            None => {
                text.push('%');
                text.push_str(piece);
            }
        }
    }
    text.replace('\\', "/")
}

fn merge_slashes(path: &str) -> String {
    let mut text = String::with_capacity(path.len());
    for character in path.chars() {
        if character != '/' || !text.ends_with('/') {
            text.push(character);
        }
    }
    text
}

/// The bytes of a text with `%XX` decoded. A `%` without two hex digits stays.
pub(crate) fn percent_decode(text: &str) -> impl Iterator<Item = u8> {
    let mut rest = text.as_bytes();
    std::iter::from_fn(move || {
        let (first, after) = rest.split_first()?;
        let escaped = if *first == b'%' { escaped_byte(after) } else { None };
        rest = if escaped.is_some() { &after[2..] } else { after };
        Some(escaped.unwrap_or(*first))
    })
}

/// The byte that the two hex digits at the start of `digits` stand for.
fn escaped_byte(digits: &[u8]) -> Option<u8> {
    let digit = |at: usize| char::from(*digits.get(at)?).to_digit(16);
    u8::try_from(digit(0)? * 16 + digit(1)?).ok()
}
