//! Gives the same frames to our HTTP/2 server and to the `h2` crate's. Either may be the stricter
//! one, but a request that both accept must have the same method, target and headers.

use std::collections::BTreeMap;

use futures::FutureExt as _;
use rialto_gateway_http::http2::fuzz::{encode_block, request_heads};
use tokio::io::AsyncWriteExt as _;

const PREFACE_AND_SETTINGS: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

type Headers = BTreeMap<Vec<u8>, Vec<Vec<u8>>>;

/// `bytes` are a client's frames. Returns the number of requests that were compared.
pub(crate) fn frames(mut bytes: &[u8]) -> usize {
    let frames = std::iter::from_fn(|| {
        let [high, middle, low, ..] = *bytes else { return None };
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        bytes.split_off(..9 + length).map(<[u8]>::to_vec)
    });
    compare(&frames.collect::<Vec<_>>())
}

/// `bytes` are the header blocks of one connection, each after a byte with its length. Returns the
/// number of requests that were compared.
pub(crate) fn header_blocks(mut bytes: &[u8]) -> usize {
    let frames = (1..).step_by(2).map_while(|stream| {
        let length = usize::from(*bytes.split_off_first()?);
        Some(headers_frame(stream, bytes.split_off(..length)?))
    });
    compare(&frames.collect::<Vec<_>>())
}

fn compare(frames: &[Vec<u8>]) -> usize {
    let mut compared = 0;
    for pair in request_heads(frames).into_iter().zip(requests_of_h2(frames)) {
        match pair {
            (Some(ours), Some(theirs)) if theirs.method != http::Method::CONNECT => {
                assert_same(&ours, &theirs);
                assert_h2_decodes_our_encoding(&theirs.headers);
                compared += 1;
            }
            (None, None) => {}
            // After a malformed block, `h2` may have stopped filling its HPACK table.
            _ => break,
        }
    }
    compared
}

fn assert_same(ours: &[u8], theirs: &http::request::Parts) {
    let mut lines = ours.split(|byte| *byte == b'\n').filter_map(|line| line.strip_suffix(b"\r"));
    let target = theirs.uri.path_and_query().map_or("", |target| target.as_str());
    let start = format!("{} {target}", theirs.method);
    let shown = ours.escape_ascii();
    assert!(lines.next().is_some_and(|line| line.ends_with(start.as_bytes())), "{shown}: {start}");
    let headers = lines.filter(|line| !line.is_empty()).map(|line| {
        let colon = line.iter().position(|byte| *byte == b':').expect("a header line");
        (&line[..colon], &line[colon + 2..])
    });
    let mut expected = by_name(pairs(&theirs.headers));
    if let Some(authority) = theirs.uri.authority() {
        expected.insert(b"host".into(), vec![authority.as_str().into()]);
    }
    assert_eq!(by_name(headers), expected, "{shown}");
}

fn assert_h2_decodes_our_encoding(headers: &http::HeaderMap) {
    let start = [(":method", "POST"), (":scheme", "http"), (":path", "/")];
    let start = start.into_iter().map(|(name, value)| (name.as_bytes(), value.as_bytes()));
    // The frame ends its stream, which a length above zero would contradict.
    let sent = || pairs(headers).filter(|(name, _)| name != b"content-length");
    let frame = headers_frame(1, &encode_block(start.chain(sent())));
    let decoded = requests_of_h2(&[frame]).pop().flatten().expect("h2 accepts our block");
    assert_eq!(by_name(pairs(&decoded.headers)), by_name(sent()));
}

/// For each frame, the request that it completes. Ends at a connection error.
fn requests_of_h2(frames: &[Vec<u8>]) -> Vec<Option<http::request::Parts>> {
    let (mut client, server) = tokio::io::duplex(1 << 24);
    let mut send = |bytes: &[u8]| client.write_all(bytes).now_or_never()?.ok();
    send(PREFACE_AND_SETTINGS);
    let handshake = h2::server::handshake(server).now_or_never().expect("the preface has arrived");
    let mut connection = handshake.expect("a valid preface");
    // Dropping a stream would reset it.
    let mut open = Vec::new();
    let receive = |frame: &Vec<u8>| {
        send(frame)?;
        let Some(accepted) = connection.accept().now_or_never() else { return Some(None) };
        let (request, responder) = accepted?.ok()?;
        let (head, body) = request.into_parts();
        open.push((body, responder));
        Some(Some(head))
    };
    frames.iter().map_while(receive).collect()
}

fn pairs(headers: &http::HeaderMap) -> impl Iterator<Item = (&[u8], &[u8])> {
    headers.iter().map(|(name, value)| (name.as_str().as_bytes(), value.as_bytes()))
}

/// Joins cookies, as RFC 9113 section 8.2.3 allows.
fn by_name<'a>(headers: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Headers {
    let mut grouped = Headers::new();
    for (name, value) in headers {
        grouped.entry(name.to_vec()).or_default().push(value.to_vec());
    }
    if let Some(cookies) = grouped.get_mut(&b"cookie"[..]) {
        *cookies = vec![cookies.join(&b"; "[..])];
    }
    grouped
}

/// A HEADERS frame with END_STREAM and END_HEADERS.
fn headers_frame(stream: u32, block: &[u8]) -> Vec<u8> {
    let length = u32::try_from(block.len()).expect("a small block").to_be_bytes();
    [&length[1..], &[1, 5], &stream.to_be_bytes(), block].concat()
}
