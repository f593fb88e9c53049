//! Any bytes as an HTTP/1.1 or neutral message, for fuzzing and for what fuzzing found.

use bytes::Bytes;

use super::body::{BodyDecoder, BodyOutput};
use super::chunks::Chunks;
use super::error::CodecError;
use super::head::{RequestHead, ResponseHead};
use super::head_reader::HeadReader;

/// The first byte says where the rest is cut: what is read must not depend on it.
pub fn messages(bytes: &[u8]) {
    let Some((&split, message)) = bytes.split_first() else { return };
    let (first, second) = message.split_at(usize::from(split).min(message.len()));
    assert_eq!(request(&[first, second]), request(&[message]));
    assert_eq!(response(&[first, second]), response(&[message]));
}

fn request(pieces: &[&[u8]]) -> Result<Vec<u8>, CodecError> {
    read(pieces, HeadReader::for_request().allow_neutral(), |head| {
        Ok(BodyDecoder::new(RequestHead::parse(head)?.framing(), BodyOutput::AsReceived))
    })
}

fn response(pieces: &[&[u8]]) -> Result<Vec<u8>, CodecError> {
    read(pieces, HeadReader::for_response().allow_neutral(), |head| {
        Ok(BodyDecoder::new(ResponseHead::parse(head)?.framing(false), BodyOutput::DataOnly))
    })
}

/// What is passed on of the content.
fn read(
    pieces: &[&[u8]],
    mut reader: HeadReader,
    begin: impl Fn(Bytes) -> Result<BodyDecoder, CodecError>,
) -> Result<Vec<u8>, CodecError> {
    let (mut body, mut forwarded) = (None, Chunks::default());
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
