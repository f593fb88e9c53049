//! Carries the datagrams of one UDP flow between two gateways.
//!
//! A datagram that fits in a packet is sent as an unreliable QUIC datagram (RFC 9221). Larger ones,
//! and all over TCP, are sent on the flow's stream as `length u16 | payload`.

use std::task::{Context, Poll};

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::{RecvStream, SendStream, StreamError};

const LENGTH_BYTES: usize = 2;

#[derive(Debug)]
pub struct DatagramSender {
    stream: SendStream,
    /// The rest of a partially written frame.
    partial: Bytes,
}

impl DatagramSender {
    pub fn new(stream: SendStream) -> Self {
        Self { stream, partial: Bytes::new() }
    }

    /// Sends the datagrams. Those that the stream has no room for are dropped, as a network would
    /// do, because they would arrive too late.
    pub fn send(
        &mut self,
        context: &mut Context<'_>,
        datagrams: &[Bytes],
    ) -> Result<(), StreamError> {
        let needs_stream = |datagram: &&Bytes| !self.stream.send_datagram(datagram);
        let left: Vec<&Bytes> = datagrams.iter().filter(needs_stream).collect();
        for datagram in left {
            if self.poll_flush(context)?.is_pending() {
                break;
            }
            self.partial = encode_frames(std::slice::from_ref(datagram));
        }
        self.poll_flush(context).map(|_| ())
    }

    /// Sends the datagrams that precede the peer's acceptance. They all use the stream, so none
    /// overtakes the header.
    pub async fn send_first(&mut self, datagrams: &[Bytes]) -> Result<(), StreamError> {
        self.stream.write_chunk(encode_frames(datagrams)).await
    }

    /// Writes the rest of a partially written frame.
    pub fn poll_flush(&mut self, context: &mut Context<'_>) -> Result<Poll<()>, StreamError> {
        while !self.partial.is_empty() {
            let mut chunks = [std::mem::take(&mut self.partial)];
            let poll = self.stream.poll_write_chunks(context, &mut chunks);
            let [rest] = chunks;
            match poll {
                Poll::Ready(Ok(written)) if written.chunks > 0 => {}
                Poll::Ready(Ok(_)) => self.partial = rest,
                Poll::Ready(Err(error)) => return Err(error),
                Poll::Pending => {
                    self.partial = rest;
                    return Ok(Poll::Pending);
                }
            }
        }
        Ok(Poll::Ready(()))
    }

    /// Signals that no more datagrams follow.
    pub fn finish(&mut self) {
        // Fails only if the peer has already stopped reading.
        let _ = self.stream.finish();
    }
}

#[derive(Debug)]
pub struct DatagramReceiver {
    stream: RecvStream,
    /// An incomplete frame read from the stream.
    partial: BytesMut,
}

impl DatagramReceiver {
    pub fn new(stream: RecvStream) -> Self {
        Self { stream, partial: BytesMut::new() }
    }

    /// Appends the received datagrams to `into`. Returns `false` once the peer has finished the
    /// stream.
    pub fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, StreamError>> {
        let len_before = into.len();
        loop {
            let mut chunk = [Bytes::new()];
            match self.stream.poll_read_chunks(context, &mut chunk) {
                Poll::Ready(Ok(Some(_))) => {
                    self.partial.extend_from_slice(&chunk[0]);
                    while let Some(datagram) = split_frame(&mut self.partial) {
                        into.push(datagram);
                    }
                }
                Poll::Ready(Ok(None)) => {
                    self.stream.take_datagrams(into);
                    return Poll::Ready(Ok(false));
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => break,
            }
        }
        // Do this after polling the stream, so later datagrams wake the task.
        self.stream.take_datagrams(into);
        if into.len() > len_before { Poll::Ready(Ok(true)) } else { Poll::Pending }
    }
}

fn encode_frames(datagrams: &[Bytes]) -> Bytes {
    let length = datagrams.iter().map(|datagram| LENGTH_BYTES + datagram.len()).sum();
    let mut frames = BytesMut::with_capacity(length);
    for datagram in datagrams {
        frames.put_u16(u16::try_from(datagram.len()).expect("a datagram's length has 16 bits"));
        frames.put_slice(datagram);
    }
    frames.freeze()
}

/// Splits one complete datagram off the front.
fn split_frame(bytes: &mut BytesMut) -> Option<Bytes> {
    let length = usize::from(u16::from_be_bytes(*bytes.first_chunk::<LENGTH_BYTES>()?));
    if bytes.len() < LENGTH_BYTES + length {
        return None;
    }
    bytes.advance(LENGTH_BYTES);
    Some(bytes.split_to(length).freeze())
}
