//! Encodes and decodes the bookstore's only gRPC message, which has a string in field 1.

use bytes::{BufMut as _, Bytes, BytesMut};

pub(crate) const CONTENT_TYPE: &str = "application/grpc";

/// The protobuf tag of field 1, length-delimited.
const TEXT_FIELD: u8 = 0x0a;

/// Encodes a message with the gRPC prefix: the compression flag and the length.
pub(crate) fn encode(text: &str) -> Bytes {
    let mut message = BytesMut::new();
    if !text.is_empty() {
        message.put_u8(TEXT_FIELD);
        let mut length = text.len();
        while length >= 0x80 {
            message.put_u8(0x80 | u8::try_from(length & 0x7f).expect("seven bits"));
            length >>= 7;
        }
        message.put_u8(u8::try_from(length).expect("seven bits"));
        message.put_slice(text.as_bytes());
    }
    let mut framed = BytesMut::with_capacity(5 + message.len());
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len()).expect("a short text"));
    framed.put(message);
    framed.freeze()
}

/// Returns the text of a message, or `None` if it has another shape.
pub(crate) fn decode(framed: &[u8]) -> Option<&[u8]> {
    let [0, _, _, _, _, TEXT_FIELD, rest @ ..] = framed else { return None };
    let length_bytes = rest.iter().position(|byte| byte & 0x80 == 0)? + 1;
    Some(&rest[length_bytes..])
}

#[cfg(test)]
mod tests;
