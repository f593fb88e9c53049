use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::http2::frame::flag::{ACK, END_HEADERS, END_STREAM, PADDED};
use crate::http2::frame::{
    CONTINUATION, DATA, GOAWAY, HEADERS, PING, RST_STREAM, SETTINGS, WINDOW_UPDATE,
};
use crate::http2::fuzz;
use crate::http2::hpack::tests::{from_text, to_text};

mod expansion;
mod flow_control;
mod shutdown;

const POST: &str = ":method=POST|:scheme=http|:path=/|";

#[test]
fn a_request_arrives_whole_however_its_bytes_are_split() {
    let block = from_text(POST);
    let input = [
        raw(HEADERS, PADDED, 1, &[&[2], &block[..5], &[0, 0]].concat()),
        raw(CONTINUATION, END_HEADERS, 1, &block[5..]),
        raw(DATA, PADDED, 1, b"\x01ab\0"),
        raw(0xfa, 0, 1, b"unknown"),
        raw(DATA, 0, 1, b"c"),
        headers(1, END_STREAM, "x=1"),
    ]
    .concat();
    for size in 1..=input.len() {
        let mut session = start(PeerRole::Client);
        input.chunks(size).for_each(|piece| session.feed(piece));
        let request = session.accept().expect("a request");
        assert_eq!(request.head, "\x11POST /\r\n\r\n");
        let trailers = MessageEnd::Trailers("x: 1\r\n".into());
        assert_eq!(session.read(request.key), ("\0\0\0\0\x03abc".into(), Some(trailers)));
    }
}

#[test]
fn a_malformed_request_ends_only_its_stream() {
    let with_length = |flags| headers(1, flags, &format!("{POST}content-length=2"));
    for frames in [
        vec![headers(1, 0, ":method=POST"), raw(DATA, 0, 1, b"in flight")],
        vec![with_length(END_STREAM)],
        vec![with_length(0), raw(DATA, END_STREAM, 1, b"a")],
        vec![with_length(0), raw(DATA, 0, 1, b"abc")],
        vec![headers(1, 0, POST), headers(1, 0, "x=1")],
    ] {
        let mut session = start(PeerRole::Client);
        session.feed(&frames.concat());
        assert_eq!(session.sent(), ["1 reset PROTOCOL_ERROR"]);
    }
}

#[test]
fn a_broken_rule_of_the_connection_fails_all_streams() {
    for (input, code) in [
        (raw(DATA, 0, 5, b"idle"), "PROTOCOL_ERROR"),
        (raw(DATA, PADDED, 3, b"\x01"), "PROTOCOL_ERROR"),
        (headers(4, 0, POST), "PROTOCOL_ERROR"),
        (headers(1, 0, POST), "PROTOCOL_ERROR"),
        (raw(CONTINUATION, 0, 3, b""), "PROTOCOL_ERROR"),
        ([raw(HEADERS, 0, 5, b""), raw(PING, 0, 0, &[0; 8])].concat(), "PROTOCOL_ERROR"),
        (raw(frame::PRIORITY, 0, 3, &[0, 0, 0, 3, 0]), "PROTOCOL_ERROR"),
        (raw(PING, 0, 0, b"short"), "FRAME_SIZE_ERROR"),
        (b"GET".to_vec(), "FRAME_SIZE_ERROR"),
        (raw(HEADERS, END_HEADERS, 5, b"\x80"), "COMPRESSION_ERROR"),
        (window_update(0, frame::LARGEST_U31), "FLOW_CONTROL_ERROR"),
    ] {
        let mut session = start(PeerRole::Client);
        let key = session.request(3);
        session.receive(&input).expect_err(code);
        assert_eq!(session.sent(), [format!("goaway 3 {code}")]);
        assert_eq!(session.failure(key), Some(StreamFailure::ConnectionClosed));
    }
}

#[test]
fn a_refused_request_still_updates_the_header_table() {
    let mut session = start(PeerRole::Client);
    session.config.streams_max = 1;
    let first = session.request(1);
    session.feed(&raw(HEADERS, END_HEADERS, 3, b"\x83\x86\x44\x02/a"));
    session.release(first);
    assert_eq!(session.sent(), ["3 reset REFUSED_STREAM", "1 reset CANCEL"]);
    session.feed(&raw(HEADERS, END_HEADERS, 5, b"\x83\x86\xbe"));
    assert_eq!(session.accept().expect("a request").head, "\x11POST /a\r\n\r\n");
}

#[test]
fn a_smaller_header_table_is_confirmed_once() {
    let mut session = start(PeerRole::Endpoint);
    session.feed(&setting(1, 0));
    session.sent();
    for first_byte in [0x20, 0] {
        session.call();
        assert_eq!(session.output()[frame::HEADER_BYTES], first_byte);
        session.sent();
    }
}

#[test]
fn an_early_response_stops_the_upload_without_an_error() {
    let mut session = start(PeerRole::Client);
    let key = session.request(1);
    session.send_headers(key, true, |out| out.push(0x88)).expect("open");
    session.release(key);
    session.feed(&[raw(DATA, 0, 1, b"in flight"), headers(1, END_STREAM, "x=1")].concat());
    assert_eq!(session.sent(), ["1 :status=200| end", "1 reset NO_ERROR"]);
}

#[test]
fn data_after_the_clients_own_reset_is_rejected_once() {
    let mut session = start(PeerRole::Client);
    session.request(1);
    session.feed(&[raw(RST_STREAM, 0, 1, &[0; 4]), raw(DATA, 0, 1, b"late").repeat(2)].concat());
    assert_eq!(session.sent(), ["1 reset STREAM_CLOSED"]);
}

#[test]
fn the_last_frame_of_a_short_response_is_not_forwarded() {
    let mut session = start(PeerRole::Endpoint);
    let key = session.call();
    session.feed(&headers(1, 0, ":status=200|content-length=9"));
    session.read(key);
    session.feed(&raw(DATA, END_STREAM, 1, b"short"));
    let failure = StreamFailure::ResetLocally(ErrorCode::PROTOCOL_ERROR);
    assert_eq!(session.read(key), (String::new(), Some(MessageEnd::FailedInBody(failure))));
}

#[test]
fn a_complete_response_survives_a_reset() {
    let mut session = start(PeerRole::Endpoint);
    let key = session.call();
    session.feed(&[headers(1, 0, ":status=103"), headers(1, 0, ":status=413")].concat());
    session.feed(&[raw(DATA, END_STREAM, 1, b"no"), raw(RST_STREAM, 0, 1, &[0; 4])].concat());
    let message = "\x10103\r\n\r\n\x11413\r\n\r\n\0\0\0\0\x02no";
    assert_eq!(session.read(key), (message.into(), Some(MessageEnd::Trailers(Bytes::new()))));
}

#[test]
fn a_peer_that_does_not_read_cannot_grow_the_output() {
    let ping = raw(PING, 0, 0, &[0; 8]);
    let mut client = start(PeerRole::Client);
    while client.wants_input() {
        client.feed(&ping);
    }
    client.sent();
    assert!(client.wants_input());

    let mut endpoint = start(PeerRole::Endpoint);
    for _ in 0..2 {
        endpoint.sent();
        endpoint.feed(&ping.repeat(limits::HTTP2_UNSENT_ACKS_MAX));
    }
    assert_eq!(endpoint.receive(&ping).expect_err("a flood").code, ErrorCode::ENHANCE_YOUR_CALM);
}

proptest! {
    #[test]
    fn no_sequence_of_frames_breaks_a_session(size: u8, frames in vec(any_frame(), 0..40)) {
        fuzz::http2(&[vec![size], headers(1, 0, POST), headers(3, 0, POST), frames.concat()].concat());
    }
}

fn any_frame() -> impl Strategy<Value = Vec<u8>> {
    let id = || proptest::sample::select(&[1u32, 3][..]);
    prop_oneof![
        20 => (id(), 0..2_000usize).prop_map(|(id, size)| raw(DATA, 0, id, &vec![0; size])),
        10 => (id(), 1..500u32).prop_map(|(id, increment)| window_update(id, increment)),
        10 => (0..1_000u32).prop_map(|window| setting(4, window)),
        2 => id().prop_map(|id| headers(id, END_STREAM, "x=1")),
        2 => id().prop_map(|id| raw(RST_STREAM, 0, id, &[0; 4])),
        1 => (0..11u8, any::<u8>(), 0..6u32, vec(any::<u8>(), 0..9))
            .prop_map(|(kind, flags, id, payload)| raw(kind, flags, id, &payload)),
    ]
}

/// A session whose handshake is complete.
fn start(role: PeerRole) -> Http2Session {
    let mut session = Http2Session::new(role, Http2Config::default(), &MemoryBudget::default());
    session.feed(session.preface_left);
    session.feed(&[raw(SETTINGS, 0, 0, b""), raw(SETTINGS, ACK, 0, b"")].concat());
    session.consume_output(session.output.len());
    session
}

impl Http2Session {
    fn feed(&mut self, input: &[u8]) {
        self.receive(input).expect("the connection stays open");
    }

    /// Receives and accepts a client's request.
    fn request(&mut self, id: StreamId) -> StreamKey {
        self.feed(&headers(id, 0, POST));
        self.accept().expect("a request").key
    }

    /// Sends a request to an endpoint.
    fn call(&mut self) -> StreamKey {
        let key = self.open_stream(false).expect("room for a stream");
        self.send_headers(key, false, |out| out.extend(from_text(POST))).expect("open");
        key
    }

    fn read(&mut self, key: StreamKey) -> (String, Option<MessageEnd>) {
        let (mut chunks, mut end) = (Chunks::default(), None);
        let context = Context::from_waker(Waker::noop());
        let mut on_end = |it, _: &mut FrameEncoder| {
            end = Some(it);
            Ok(())
        };
        while self.poll_read(key, &context, &mut on_end, &mut chunks) == Poll::Ready(Ok(true)) {}
        (chunks.iter().flatten().map(|byte| char::from(*byte)).collect(), end)
    }

    /// Takes all output, and describes its frames.
    fn sent(&mut self) -> Vec<String> {
        let mut bytes = Vec::new();
        while let output @ [_, ..] = self.output() {
            let count = output.len().min(1_000);
            bytes.extend(&output[..count]);
            self.consume_output(count);
        }
        let mut bytes = &bytes[..];
        std::iter::from_fn(|| Frame::take(&mut bytes).expect("valid")).map(describe).collect()
    }
}

fn describe(frame: Frame<'_>) -> String {
    let Frame { kind, stream, payload, .. } = frame;
    let number = |at: usize| u32::from_be_bytes(*payload[at..].first_chunk().expect("a number"));
    let end = if frame.has(END_STREAM) { " end" } else { "" };
    match kind {
        DATA => format!("{stream} data {}{end}", payload.len()),
        HEADERS => {
            let text = to_text(&mut HpackDecoder::default(), payload).expect("HPACK");
            format!("{stream} {text}{end}")
        }
        RST_STREAM => format!("{stream} reset {}", ErrorCode(number(0))),
        WINDOW_UPDATE => format!("{stream} window {}", number(0)),
        GOAWAY => format!("goaway {} {}", number(0), ErrorCode(number(4))),
        SETTINGS | PING if frame.has(ACK) => "ack".into(),
        SETTINGS => format!("setting {} {}", payload[1], number(2)),
        PING => "ping".into(),
        _ => panic!("{frame:?}"),
    }
}

fn raw(kind: u8, flags: u8, stream: StreamId, payload: &[u8]) -> Vec<u8> {
    [&frame::header(kind, flags, stream, payload.len()), payload].concat()
}

fn headers(stream: StreamId, flags: u8, text: &str) -> Vec<u8> {
    raw(HEADERS, END_HEADERS | flags, stream, &from_text(text))
}

fn setting(id: u8, value: u32) -> Vec<u8> {
    raw(SETTINGS, 0, 0, &[&[0, id][..], &value.to_be_bytes()].concat())
}

fn window_update(stream: StreamId, increment: u32) -> Vec<u8> {
    raw(WINDOW_UPDATE, 0, stream, &increment.to_be_bytes())
}
