//! Adapts the body of an HTTP/2 stream to and from the chunks that an exchange relays.

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll, ready};

use ::http::HeaderMap;
use bytes::{Buf, Bytes};
use h2::{Reason, RecvStream, SendStream};

use super::{convert, io_error};
use crate::http::body::{BodyDecoder, BodyOutput};
use crate::http::chunks::Chunks;
use crate::http::error::CodecError;
use crate::http::frames;
use crate::http::head::Framing;
use crate::limits;
use crate::memory::{MemoryBudget, Reservation};

/// The receiving half of a stream's body.
///
/// Flow control capacity is only released for data that has been forwarded, so a stream never
/// buffers more than its window.
#[derive(Debug)]
pub(super) struct RecvBody<'a> {
    stream: RecvStream,
    /// `false` for a WebSocket, whose bytes are not wrapped in neutral frames.
    pub(super) is_framed: bool,
    pub(super) queue: frames::FrameEncoder,
    /// Bytes received whose flow control capacity has not been released yet.
    unreleased: usize,
    budget: &'a MemoryBudget,
    /// The memory reservation for `unreleased`. It is only made above a size that few messages
    /// reach.
    reservation: Option<Reservation>,
    state: RecvBodyState,
}

#[derive(Debug)]
enum RecvBodyState {
    Open,
    /// The stream has ended, but the reader has not seen the end yet.
    Ending(StreamEnd),
    Ended,
}

/// How a stream ended: with its trailers, if any, or with an error.
pub(super) type StreamEnd = Result<Option<HeaderMap>, h2::Error>;

impl<'a> RecvBody<'a> {
    /// Reads a body into the neutral form. `framing` comes from the message head.
    pub(super) fn new(stream: RecvStream, framing: Framing, budget: &'a MemoryBudget) -> Self {
        let state =
            if framing == Framing::None { RecvBodyState::Ended } else { RecvBodyState::Open };
        Self {
            stream,
            is_framed: true,
            queue: frames::FrameEncoder::default(),
            unreleased: 0,
            budget,
            reservation: None,
            state,
        }
    }

    pub(super) fn for_websocket(stream: RecvStream, budget: &'a MemoryBudget) -> Self {
        Self { is_framed: false, ..Self::new(stream, Framing::UntilClose, budget) }
    }

    /// Moves received data out of `h2`, where each small frame costs hundreds of bytes and counts
    /// towards flood detection. The owner calls this even while its reader is blocked.
    pub(super) fn poll_fill(&mut self, context: &mut Context<'_>) {
        while matches!(self.state, RecvBodyState::Open) {
            match self.stream.poll_data(context) {
                Poll::Pending => return,
                Poll::Ready(Some(Ok(data))) => {
                    self.set_unreleased(self.unreleased + data.len());
                    if self.is_framed {
                        self.queue.push_data(data);
                    } else {
                        self.queue.push_raw(&data);
                    }
                }
                Poll::Ready(Some(Err(error))) => self.state = RecvBodyState::Ending(Err(error)),
                Poll::Ready(None) => match self.stream.poll_trailers(context) {
                    Poll::Ready(end) => self.state = RecvBodyState::Ending(end),
                    Poll::Pending => return,
                },
            }
        }
    }

    /// Releases flow control capacity for the data that has left the queue.
    pub(super) fn release_capacity(&mut self) {
        let forwarded = self.unreleased.saturating_sub(self.queue.queued_bytes());
        if forwarded > 0 && matches!(self.state, RecvBodyState::Open) {
            self.set_unreleased(self.unreleased - forwarded);
            // A stream that was reset needs no window.
            let _ = self.stream.flow_control().release_capacity(forwarded);
        }
    }

    fn set_unreleased(&mut self, bytes: usize) {
        self.unreleased = bytes;
        match &mut self.reservation {
            Some(reservation) => reservation.resize(bytes),
            None if bytes > limits::READ_COPIED_BYTES_MAX => {
                self.reservation = Some(self.budget.reserve(bytes))
            }
            None => {}
        }
    }

    /// Appends the next chunk to `out`; returns `false` after the last one. `on_end` is called once
    /// to queue the end of the stream. It gets an error only after all data was read.
    pub(super) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        out: &mut Chunks,
        on_end: impl FnOnce(StreamEnd, &mut frames::FrameEncoder) -> io::Result<()>,
    ) -> Poll<io::Result<bool>> {
        self.poll_fill(context);
        let is_drained = self.queue.queued_bytes() == 0;
        let is_due = matches!(&self.state, RecvBodyState::Ending(end) if end.is_ok() || is_drained);
        if is_due
            && let RecvBodyState::Ending(end) =
                std::mem::replace(&mut self.state, RecvBodyState::Ended)
        {
            on_end(end, &mut self.queue)?;
        }
        match self.queue.pop() {
            Some(chunk) => {
                out.push(chunk);
                Poll::Ready(Ok(true))
            }
            None if matches!(self.state, RecvBodyState::Ended) => Poll::Ready(Ok(false)),
            None => Poll::Pending,
        }
    }
}

/// The sending half of a stream's body. It accepts a body in any framing.
#[derive(Debug)]
pub(super) struct SendBody<'a> {
    pub(super) stream: SendStream<Bytes>,
    budget: &'a MemoryBudget,
    body: BodyDecoder,
    has_ended: bool,
}

impl<'a> SendBody<'a> {
    /// A message without a body has already ended with its head.
    pub(super) fn new(
        stream: SendStream<Bytes>,
        framing: Framing,
        budget: &'a MemoryBudget,
    ) -> Self {
        let has_ended = framing == Framing::None;
        let body = BodyDecoder::prevalidated(framing, BodyOutput::DataOnly);
        Self { stream, budget, body, has_ended }
    }

    pub(super) async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        let mut data = Chunks::default();
        while let Some(mut chunk) = chunks.pop() {
            self.body.decode(&mut chunk, &mut data).map_err(invalid_data)?;
        }
        let is_ending = self.body.is_complete() && !self.has_ended;
        let reset_code = self.body.reset_code();
        let has_more = reset_code.is_some() || self.body.trailers().next().is_some();
        let ends_with_data = is_ending && !has_more && !data.is_empty();
        // A stream that has to wait may have filled its send buffer in `h2`.
        let mut reservation = None;
        poll_fn(|context| {
            let sent = poll_send(&mut self.stream, &mut data, ends_with_data, context);
            if sent.is_pending() && reservation.is_none() {
                reservation = Some(self.budget.reserve(limits::HTTP2_SEND_BUFFER_BYTES_MAX));
            }
            sent
        })
        .await?;
        if !is_ending {
            return Ok(());
        }
        if let Some(code) = reset_code {
            self.reset(code.into()).await;
        } else if has_more {
            let trailers = convert::to_h2_trailers(self.body.trailers()).map_err(invalid_data)?;
            self.stream.send_trailers(trailers).map_err(io_error)?;
        } else if !ends_with_data {
            self.stream.send_data(Bytes::new(), true).map_err(io_error)?;
        }
        self.has_ended = true;
        Ok(())
    }

    /// Ends a close-delimited body.
    pub(super) fn finish(&mut self) {
        if !std::mem::replace(&mut self.has_ended, true) {
            // This only fails if the stream was reset.
            let _ = self.stream.send_data(Bytes::new(), true);
        }
    }

    pub(super) async fn reset(&mut self, reason: Reason) {
        // A reset discards what `h2` has queued for the stream: let the connection send that first.
        tokio::task::yield_now().await;
        self.stream.send_reset(reason);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }
}

/// Sends all of `data` as flow control allows.
fn poll_send(
    stream: &mut SendStream<Bytes>,
    data: &mut Chunks,
    ends: bool,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    while !data.is_empty() {
        stream.reserve_capacity(data.remaining());
        let mut capacity = stream.capacity();
        if capacity == 0 {
            match ready!(stream.poll_capacity(context)) {
                Some(capacity) => capacity.map_err(io_error)?,
                None => return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            };
            continue;
        }
        while capacity > 0
            && let Some(mut piece) = data.pop()
        {
            if piece.len() > capacity {
                data.push_front(piece.split_off(capacity));
            }
            capacity -= piece.len();
            stream.send_data(piece, ends && data.is_empty()).map_err(io_error)?;
        }
    }
    Poll::Ready(Ok(()))
}

pub(super) fn invalid_data(defect: CodecError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, defect)
}
