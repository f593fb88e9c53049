//! Any bytes as what gateways say to each other, for fuzzing and for what fuzzing found.

use bytes::BytesMut;

use super::{header, message, tls};

pub fn frames(bytes: &[u8]) {
    header::fuzz_decode(bytes);
    tls::fuzz_decode(bytes);
    let mut messages = BytesMut::from(bytes);
    while let Ok(Some(_)) = message::decode(&mut messages) {}
}
