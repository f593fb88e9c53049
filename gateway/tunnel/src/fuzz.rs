//! Feeds arbitrary bytes to the tunnel's parsers, for fuzzing and its regression tests.

use bytes::BytesMut;

use super::{header, message, tls};

pub fn frames(bytes: &[u8]) {
    header::fuzz_decode(bytes);
    tls::fuzz_decode(bytes);
    let mut messages = BytesMut::from(bytes);
    while let Ok(Some(_)) = message::decode(&mut messages) {}
}
