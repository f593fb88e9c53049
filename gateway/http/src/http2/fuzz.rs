//! Fuzzing entry point: feeds arbitrary bytes to an HTTP/2 session. Regression tests use it too.

use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use rialto_gateway_io::memory::MemoryBudget;

use super::frame::{self, Frame};
use super::session::{Http2Session, PeerRole, StreamKey};
use crate::chunks::Chunks;
use crate::config::Http2Config;

/// The first byte picks the size of the reads. Between reads, each stream echoes what it has
/// received. The output must consist of whole frames, and no memory may stay charged.
pub fn http2(bytes: &[u8]) {
    let Some((&size, input)) = bytes.split_first() else { return };
    for role in [PeerRole::Client, PeerRole::Endpoint] {
        let budget = MemoryBudget::default();
        let (mut session, mut keys) = start(role, &budget);
        for piece in input.chunks(usize::from(size) + 1) {
            let received = session.receive(piece).and_then(|()| session.resume());
            keys.extend(std::iter::from_fn(|| session.accept()).map(|request| request.key));
            keys.retain(|key| echo(&mut session, *key));
            let mut output = session.output();
            let count = output.len();
            while Frame::take(&mut output).expect("a valid frame").is_some() {}
            assert!(output.is_empty());
            session.consume_output(count);
            if received.is_err() {
                break;
            }
        }
        keys.into_iter().for_each(|key| session.release(key));
        assert_eq!(budget.usage().used, 0);
    }
}

/// For each of a client's frames, the head of the request that it completes, in the neutral form.
/// Ends at a connection error.
pub fn request_heads(frames: &[Vec<u8>]) -> Vec<Option<Bytes>> {
    let (mut session, _) = start(PeerRole::Client, &MemoryBudget::default());
    let receive = |frame: &Vec<u8>| {
        session.receive(frame).and_then(|()| session.resume()).ok()?;
        Some(session.accept().map(|request| request.head))
    };
    frames.iter().map_while(receive).collect()
}

pub fn encode_block<'a>(headers: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Vec<u8> {
    let mut block = Vec::new();
    headers.for_each(|(name, value)| super::hpack::encode_header(name, value, &mut block));
    block
}

fn start(role: PeerRole, budget: &MemoryBudget) -> (Http2Session, Vec<StreamKey>) {
    let config = Http2Config { streams_max: 8, ..Http2Config::default() };
    let mut session = Http2Session::new(role, config, budget);
    let mut keys = Vec::new();
    match role {
        PeerRole::Client => session.receive(frame::PREFACE).expect("the preface"),
        PeerRole::Endpoint => {
            session.consume_output(frame::PREFACE.len());
            keys.extend([false, true, false].into_iter().filter_map(|it| session.open_stream(it)));
        }
    }
    session.receive(&frame::header(frame::SETTINGS, 0, 0, 0)).expect("empty settings");
    (session, keys)
}

/// Returns whether the stream is still in use.
fn echo(session: &mut Http2Session, key: StreamKey) -> bool {
    let context = Context::from_waker(Waker::noop());
    if session.poll_sent(key, &context).is_pending() {
        return true;
    }
    let mut data = Chunks::from(Bytes::from_static(b"echo"));
    let Poll::Ready(read) = session.poll_read(key, &context, |_, _| Ok(()), &mut data) else {
        return true;
    };
    let is_open = session.send_data(key, &mut data, read != Ok(true)).is_ok();
    if !is_open {
        session.release(key);
    }
    is_open
}
