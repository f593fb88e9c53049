//! `quinn`'s streams for `h3`. Unlike `h3-quinn`, it limits and charges what `h3` has buffered,
//! tells when a client cancels, and resets a response that is dropped unfinished.

use std::cell::RefCell;
use std::error::Error;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, Shared};
use h3::error::Code;
use h3::quic::{self, ConnectionErrorIncoming, StreamErrorIncoming, StreamId, WriteBuf};
use quinn::{ConnectionError, VarInt};
use rialto_gateway_io::memory::{MemoryBudget, Reservation};

use crate::frames::FrameScanner;
use crate::limits;

type StreamPoll<T> = Poll<Result<T, StreamErrorIncoming>>;
type Waiting<T> = Option<LocalBoxFuture<'static, Result<T, ConnectionError>>>;

/// What `h3` does not tell about a request's stream.
pub(crate) struct StreamWatch {
    pub(crate) frames: Rc<RefCell<FrameScanner>>,
    /// Resolves when the client has cancelled the response, or has all of it.
    pub(crate) ended: Shared<LocalBoxFuture<'static, ()>>,
}

pub(crate) struct Transport {
    quic: quinn::Connection,
    budget: MemoryBudget,
    header_bytes_max: usize,
    /// That of the stream which `h3` has just accepted.
    pub(crate) accepted: Rc<RefCell<Option<StreamWatch>>>,
    next_request: Waiting<(quinn::SendStream, quinn::RecvStream)>,
    next_incoming: Waiting<quinn::RecvStream>,
    next_outgoing: Waiting<quinn::SendStream>,
}

/// One direction of a stream, or both.
pub(crate) struct Stream {
    id: quinn::StreamId,
    send: Option<quinn::SendStream>,
    unsent: Option<WriteBuf<Bytes>>,
    receive: Option<Receiver>,
}

struct Receiver {
    stream: quinn::RecvStream,
    /// Only for a request.
    frames: Option<Rc<RefCell<FrameScanner>>>,
    frame_bytes_max: usize,
    buffered: Arc<AtomicUsize>,
    budget: MemoryBudget,
}

/// Counts as buffered until `h3` has dropped all of it.
struct Chunk {
    bytes: Box<[u8]>,
    buffered: Arc<AtomicUsize>,
    charge: Reservation,
}

impl Transport {
    pub(crate) fn new(
        quic: quinn::Connection,
        budget: MemoryBudget,
        header_bytes_max: usize,
    ) -> Self {
        let (accepted, next_request, next_incoming, next_outgoing) = Default::default();
        Self {
            quic,
            budget,
            header_bytes_max,
            accepted,
            next_request,
            next_incoming,
            next_outgoing,
        }
    }

    fn incoming(&self, stream: quinn::RecvStream, send: Option<quinn::SendStream>) -> Stream {
        let frames = send.as_ref().map(|send| {
            let ended = send.stopped().map(drop).boxed_local().shared();
            let watch = StreamWatch { frames: Rc::default(), ended };
            Rc::clone(&self.accepted.borrow_mut().insert(watch).frames)
        });
        let frame_bytes_max =
            if send.is_some() { self.header_bytes_max } else { limits::READ_BYTES_MAX };
        let (id, budget) = (stream.id(), self.budget.clone());
        let receiver =
            Receiver { stream, frames, frame_bytes_max, buffered: Arc::default(), budget };
        Stream { id, send, unsent: None, receive: Some(receiver) }
    }
}

fn poll_next<T>(
    waiting: &mut Waiting<T>,
    quic: &quinn::Connection,
    context: &mut Context<'_>,
    start: impl AsyncFnOnce(quinn::Connection) -> Result<T, ConnectionError> + 'static,
) -> Poll<Result<T, ConnectionErrorIncoming>> {
    let future = waiting.get_or_insert_with(|| {
        let quic = quic.clone();
        Box::pin(async move { start(quic).await })
    });
    let next = ready!(future.poll_unpin(context));
    *waiting = None;
    Poll::Ready(next.map_err(|error| ConnectionErrorIncoming::Undefined(Arc::new(error))))
}

fn failed(error: impl Into<Box<dyn Error + Send + Sync>>) -> StreamErrorIncoming {
    StreamErrorIncoming::Unknown(error.into())
}

fn varint(code: impl Into<u64>) -> VarInt {
    VarInt::from_u64(code.into()).unwrap_or(VarInt::MAX)
}

impl quic::Connection<Bytes> for Transport {
    type RecvStream = Stream;
    type OpenStreams = Self;

    fn poll_accept_recv(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionErrorIncoming>> {
        poll_next(&mut self.next_incoming, &self.quic, context, async |it| it.accept_uni().await)
            .map_ok(|stream| self.incoming(stream, None))
    }

    fn poll_accept_bidi(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionErrorIncoming>> {
        poll_next(&mut self.next_request, &self.quic, context, async |it| it.accept_bi().await)
            .map_ok(|(send, stream)| self.incoming(stream, Some(send)))
    }

    fn opener(&self) -> Self {
        Self::new(self.quic.clone(), self.budget.clone(), self.header_bytes_max)
    }
}

impl quic::OpenStreams<Bytes> for Transport {
    type BidiStream = Stream;
    type SendStream = Stream;

    fn poll_open_bidi(&mut self, _: &mut Context<'_>) -> StreamPoll<Stream> {
        Poll::Ready(Err(failed("a server sends no requests")))
    }

    fn poll_open_send(&mut self, context: &mut Context<'_>) -> StreamPoll<Stream> {
        poll_next(&mut self.next_outgoing, &self.quic, context, async |it| it.open_uni().await)
            .map_ok(|send| Stream { id: send.id(), send: Some(send), unsent: None, receive: None })
            .map_err(|connection_error| StreamErrorIncoming::ConnectionErrorIncoming {
                connection_error,
            })
    }

    fn close(&mut self, code: Code, reason: &[u8]) {
        self.quic.close(varint(code), reason);
    }
}

impl quic::BidiStream<Bytes> for Stream {
    type SendStream = Self;
    type RecvStream = Self;

    fn split(mut self) -> (Self, Self) {
        let receiving =
            Self { id: self.id, send: None, unsent: None, receive: self.receive.take() };
        (self, receiving)
    }
}

impl quic::SendStream<Bytes> for Stream {
    fn poll_ready(&mut self, context: &mut Context<'_>) -> StreamPoll<()> {
        while let Some(unsent) = self.unsent.as_mut().filter(|it| it.has_remaining()) {
            let send = self.send.as_mut().ok_or_else(|| failed("the stream has ended"))?;
            let sent =
                ready!(Pin::new(send).poll_write(context, unsent.chunk())).map_err(failed)?;
            unsent.advance(sent);
        }
        self.unsent = None;
        Poll::Ready(Ok(()))
    }

    fn send_data<T: Into<WriteBuf<Bytes>>>(&mut self, data: T) -> Result<(), StreamErrorIncoming> {
        if self.unsent.is_some() {
            return Err(failed("an earlier frame is incomplete"));
        }
        self.unsent = Some(data.into());
        Ok(())
    }

    fn poll_finish(&mut self, context: &mut Context<'_>) -> StreamPoll<()> {
        ready!(self.poll_ready(context))?;
        Poll::Ready(self.send.take().map_or(Ok(()), |mut send| send.finish()).map_err(failed))
    }

    fn reset(&mut self, code: u64) {
        // It fails only if the stream has ended.
        let _ = self.send.take().map(|mut send| send.reset(varint(code)));
    }

    fn send_id(&self) -> StreamId {
        u64::from(self.id).try_into().expect("both have 62 bits")
    }
}

impl quic::RecvStream for Stream {
    type Buf = Bytes;

    fn poll_data(&mut self, context: &mut Context<'_>) -> StreamPoll<Option<Bytes>> {
        self.receive.as_mut().ok_or_else(|| failed("the stream was stopped"))?.poll_chunk(context)
    }

    fn stop_sending(&mut self, code: u64) {
        // It fails only if the stream has ended.
        let _ = self.receive.take().map(|mut it| it.stream.stop(varint(code)));
    }

    fn recv_id(&self) -> StreamId {
        quic::SendStream::send_id(self)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        quic::SendStream::reset(self, Code::H3_INTERNAL_ERROR.value());
        // RFC 9114, section 4.1: with this code, the client still reads the response.
        quic::RecvStream::stop_sending(self, Code::H3_NO_ERROR.value());
    }
}

impl Receiver {
    fn poll_chunk(&mut self, context: &mut Context<'_>) -> StreamPoll<Option<Bytes>> {
        let longest = self.frames.as_ref().map_or(0, |it| it.borrow().longest);
        if longest > self.frame_bytes_max as u64
            || !self.budget.usage().admits_headers(longest as usize)
        {
            return Poll::Ready(Err(failed("the headers are too large")));
        }
        // `h3` reads on while it has frames to decode, and asks again after each of them.
        if self.buffered.load(Relaxed) > 2 * (longest as usize + limits::READ_BYTES_MAX) {
            return Poll::Pending;
        }
        let mut buffer = [0; limits::READ_BYTES_MAX];
        let count = ready!(self.stream.poll_read(context, &mut buffer)).map_err(failed)?;
        if let Some(mut frames) = self.frames.as_ref().map(|it| it.borrow_mut()) {
            frames.scan(&buffer[..count]);
            if count == 0 && frames.is_inside_frame() {
                return Poll::Ready(Err(failed("the stream ends inside a frame")));
            }
        }
        Poll::Ready(Ok((count > 0).then(|| {
            let charge = self.budget.reserve(count + limits::CHUNK_OVERHEAD_BYTES);
            self.buffered.fetch_add(charge.bytes(), Relaxed);
            Bytes::from_owner(Chunk {
                bytes: buffer[..count].into(),
                buffered: Arc::clone(&self.buffered),
                charge,
            })
        })))
    }
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        self.buffered.fetch_sub(self.charge.bytes(), Relaxed);
    }
}
