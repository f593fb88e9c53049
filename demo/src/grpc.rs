//! Encodes and decodes the bookstore's only gRPC message, which has a string in field 1.

use bytes::Bytes;
use prost::Message as _;

pub(crate) const CONTENT_TYPE: &str = "application/grpc";

/// Encodes a message with the gRPC prefix: the compression flag and the length.
pub(crate) fn encode(text: &str) -> Bytes {
    let message = text.to_owned().encode_to_vec();
    let length = u32::try_from(message.len()).expect("a short text");
    [&[0][..], &length.to_be_bytes()[..], &message[..]].concat().into()
}

/// Returns the text of a message, or `None` if it has another shape.
pub(crate) fn decode(framed: &[u8]) -> Option<Vec<u8>> {
    let [0, _, _, _, _, message @ ..] = framed else { return None };
    Vec::<u8>::decode(message).ok()
}

#[cfg(test)]
mod tests;
