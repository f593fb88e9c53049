//! A request or response as a filter sees it, and the ABI's encoding of headers.

use std::sync::Arc;

use bytes::{BufMut as _, Bytes};

use crate::limits;

/// A lower-case name and a value. Pseudo-headers, such as `:path`, are among them.
pub(crate) type Header = (Bytes, Bytes);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Message {
    /// Copied on the first write.
    pub(crate) headers: Arc<Vec<Header>>,
    pub(crate) has_body: bool,
    /// The whole body, if it is buffered.
    pub(crate) body: Option<Bytes>,
}

impl Message {
    pub(crate) fn values<'a>(&'a self, name: &[u8]) -> impl Iterator<Item = &'a Bytes> {
        self.headers.iter().filter(move |(own, _)| own == name).map(|(_, value)| value)
    }

    pub(crate) fn value(&self, name: &[u8]) -> Option<&Bytes> {
        self.values(name).next()
    }

    pub(crate) fn header_bytes(&self) -> usize {
        self.headers.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.headers.len() > limits::HEADERS_MAX || self.header_bytes() > limits::HEADER_BYTES_MAX
    }
}

/// As in Envoy, `host` is another name for `:authority`.
pub(crate) fn header_name(name: &[u8]) -> Bytes {
    if name.eq_ignore_ascii_case(b"host") {
        return Bytes::from_static(b":authority");
    }
    name.to_ascii_lowercase().into()
}

/// The count, then each pair's two lengths, then the texts, each followed by NUL.
pub(crate) fn encode_headers(headers: &[Header]) -> Vec<u8> {
    let texts = || headers.iter().flat_map(|(name, value)| [name, value]);
    let mut out = Vec::with_capacity(4 + texts().map(|it| it.len() + 5).sum::<usize>());
    out.put_u32_le(headers.len() as u32);
    texts().for_each(|text| out.put_u32_le(text.len() as u32));
    for text in texts() {
        out.put_slice(text);
        out.put_u8(0);
    }
    out
}

/// `None` if the encoding is broken or has too many headers.
pub(crate) fn decode_headers(encoded: &Bytes) -> Option<Vec<Header>> {
    // SDKs write an empty map as nothing, or as one NUL.
    if matches!(encoded[..], [] | [0]) {
        return Some(Vec::new());
    }
    let number = |at: usize| {
        let bytes = encoded.get(at * 4..)?.first_chunk()?;
        Some(u32::from_le_bytes(*bytes) as usize)
    };
    let count = number(0).filter(|count| *count <= limits::HEADERS_MAX)?;
    let mut start = 4 + count * 8;
    let mut text = |at: usize| {
        let range = start..start + number(at)?;
        start = range.end + 1;
        (start <= encoded.len()).then(|| encoded.slice(range))
    };
    (0..count).map(|at| Some((header_name(&text(1 + at * 2)?), text(2 + at * 2)?))).collect()
}
