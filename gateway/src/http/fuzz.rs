//! Any bytes as an HTTP/1.1 or neutral message, for fuzzing and for what fuzzing found.

use bytes::Bytes;

use super::body::{Body, Output};
use super::chunks::Chunks;
use super::collect::Collector;
use super::defect::Defect;
use super::head::{RequestHead, ResponseHead};

/// The first byte says where the rest is cut: what is read must not depend on it.
pub fn messages(bytes: &[u8]) {
    let Some((&cut, message)) = bytes.split_first() else { return };
    let (first, second) = message.split_at(usize::from(cut).min(message.len()));
    assert_eq!(request(&[first, second]), request(&[message]));
    assert_eq!(response(&[first, second]), response(&[message]));
}

fn request(pieces: &[&[u8]]) -> Result<Vec<u8>, Defect> {
    read(pieces, Collector::for_request().or_neutral(), |head| {
        Ok(Body::new(RequestHead::parse(head)?.framing(), Output::AsReceived))
    })
}

fn response(pieces: &[&[u8]]) -> Result<Vec<u8>, Defect> {
    read(pieces, Collector::for_response().or_neutral(), |head| {
        Ok(Body::new(ResponseHead::parse(head)?.framing(false), Output::DataOnly))
    })
}

/// What is passed on of the content.
fn read(
    pieces: &[&[u8]],
    mut collector: Collector,
    begin: impl Fn(Bytes) -> Result<Body, Defect>,
) -> Result<Vec<u8>, Defect> {
    let (mut body, mut passed) = (None, Chunks::default());
    for piece in pieces {
        let mut rest = Bytes::copy_from_slice(piece);
        if body.is_none() {
            body = collector.push(&mut rest)?.map(&begin).transpose()?;
        }
        let Some(body) = &mut body else { continue };
        body.take(&mut rest, &mut passed)?;
    }
    Ok(std::iter::from_fn(|| passed.pop()).flatten().collect())
}
