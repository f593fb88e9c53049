//! Fuzzing entry point: parses arbitrary bytes as an HTTP/1.1 or neutral message. Regression tests
//! use it too.

use bytes::Bytes;

use super::body::{BodyDecoder, BodyOutput};
use super::chunks::Chunks;
use super::error::CodecError;
use super::head::neutral::Flags;
use super::head::{RequestHead, ResponseHead};
use super::head_reader::HeadReader;

/// The first byte picks where the rest is split. The result must not depend on the split.
pub fn messages(bytes: &[u8]) {
    let Some((&split, message)) = bytes.split_first() else { return };
    let (first, second) = message.split_at(usize::from(split).min(message.len()));
    // A whole neutral head skips the reader's checks, so the parser may name another defect.
    let is_neutral = Flags::parse(message).is_some();
    for decode in [decode_request, decode_response] {
        let (in_two, whole) = (decode(&[first, second]), decode(&[message]));
        if !(is_neutral && in_two.is_err() && whole.is_err()) {
            assert_eq!(in_two, whole);
        }
    }
}

fn decode_request(pieces: &[&[u8]]) -> Result<Vec<u8>, CodecError> {
    read(pieces, HeadReader::for_request().allow_neutral(), |head| {
        Ok(BodyDecoder::new(RequestHead::parse(head)?.framing(), BodyOutput::AsReceived))
    })
}

fn decode_response(pieces: &[&[u8]]) -> Result<Vec<u8>, CodecError> {
    read(pieces, HeadReader::for_response().allow_neutral(), |head| {
        Ok(BodyDecoder::new(ResponseHead::parse(head)?.framing(false), BodyOutput::DataOnly))
    })
}

/// Returns the forwarded body bytes.
fn read(
    pieces: &[&[u8]],
    mut reader: HeadReader,
    begin: impl Fn(Bytes) -> Result<BodyDecoder, CodecError>,
) -> Result<Vec<u8>, CodecError> {
    let mut body = None;
    let mut forwarded = Chunks::default();
    for piece in pieces {
        let mut rest = Bytes::copy_from_slice(piece);
        if body.is_none() {
            body = reader.push(&mut rest)?.map(&begin).transpose()?;
        }
        let Some(body) = &mut body else { continue };
        body.decode(&mut rest, &mut forwarded)?;
    }
    Ok(std::iter::from_fn(|| forwarded.pop()).flatten().collect())
}
