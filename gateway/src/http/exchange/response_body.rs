//! Relays a response body from the upstream to the client.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;

use bytes::Buf as _;
use rialto_gateway_http::body::BodyDecoder;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_io::clock;

use super::{ExchangeError, ExchangeProgress, RequestOptions, Truncation, try_read_more};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::limits;
use crate::observe::Observer;

/// The state of a response body that is being relayed.
pub(super) struct BodyRelay<'a> {
    pub(super) body: BodyDecoder,
    /// The status and truncation mode that apply once the first bytes reach the client.
    pub(super) started: (u16, Truncation),
    pub(super) inbox: &'a mut Chunks,
    /// Bytes to write to the client; initially the response head.
    pub(super) out: &'a mut Chunks,
    /// Whether no extra bytes followed the body.
    pub(super) is_exact: bool,
    pub(super) observer: Option<&'a Observer<'a>>,
    /// A body with a declared length counts as stalled while it pauses. A streaming body may pause
    /// indefinitely.
    pub(super) has_length: bool,
    /// Whether the client's connection stays open after the body.
    pub(super) keep_alive: bool,
    pub(super) has_stall_timeout: bool,
}

impl BodyRelay<'_> {
    pub(super) async fn relay(
        &mut self,
        source: &mut impl ChunkSource,
        client: &mut impl ChunkSink,
        progress: &ExchangeProgress,
    ) -> Result<(), ExchangeError> {
        if self.observer.and_then(Observer::report_reader).is_some() {
            self.body.extract_load_report();
        }
        loop {
            self.decode(progress)?;
            let mut arrived = None;
            if !self.body.is_complete() && !self.out.is_empty() {
                arrived = try_read_more(source, self.inbox, self.out);
            }
            // Forward body bytes that arrived before a failure, but not a head without any body.
            let should_write = match arrived {
                None => true,
                Some(Ok(true)) => false,
                Some(Ok(false) | Err(_)) => self.body.body_bytes() > 0,
            };
            if should_write && !self.out.is_empty() {
                let is_first = progress.response_started.replace(Some(self.started)).is_none();
                if is_first && self.started.1 == Truncation::NeedsReset {
                    client.set_incomplete(true);
                }
                self.write(client, progress).await.map_err(|_| ExchangeError::ClientGone)?;
                self.observer.inspect(|observer| observer.on_body_relayed(self.body.body_bytes()));
                progress.record_activity();
            }
            let truncated =
                || progress.or_interrupted(ExchangeError::BadResponse(CodecError::Truncated));
            if self.body.is_complete() {
                return if self.body.reset_code().is_none() { Ok(()) } else { Err(truncated()) };
            }
            let arrived = match arrived {
                Some(arrived) => arrived,
                None => {
                    let observer = self.observer.filter(|_| self.has_length);
                    observer.inspect(|observer| observer.on_body_wait());
                    let arrived = read_upstream(source, self.inbox, client, progress).await?;
                    observer.inspect(|observer| observer.on_body_data());
                    arrived
                }
            };
            match arrived {
                Ok(true) => progress.record_activity(),
                Ok(false) => self.body.on_eof().map_err(|_| truncated())?,
                Err(_) => return Err(truncated()),
            }
        }
    }

    async fn write(
        &mut self,
        client: &mut impl ChunkSink,
        progress: &ExchangeProgress,
    ) -> io::Result<()> {
        // A large write would hide the progress of a slow client.
        while self.has_stall_timeout && self.out.remaining() > limits::HTTP_STALL_BYTES {
            Box::pin(write_part(client, self.out, progress)).await?;
        }
        let is_last = self.body.is_complete() && self.body.reset_code().is_none();
        if is_last && !self.keep_alive && progress.uploaded.get() {
            client.expect_last_write();
        }
        progress.wait_for_reader(pin!(client.write(self.out))).await
    }

    /// Ends the response, and decides whether the upload continues. The status of a gRPC call ends
    /// both directions.
    pub(super) async fn finish(
        &self,
        client: &mut impl ChunkSink,
        progress: &ExchangeProgress,
        request: &RequestOptions<'_>,
    ) {
        if let Some(report) = self.body.load_report()
            && let Some(reader) = self.observer.and_then(Observer::report_reader)
        {
            reader.record_report(report, clock::coarse());
        }
        let (status, truncation) = self.started;
        let is_close_delimited = truncation == Truncation::NeedsReset;
        let may_upload_on =
            (!progress.uploaded.get() || progress.upgraded.get()) && !request.may_pause;
        progress.may_upload_on.set(may_upload_on);
        if is_close_delimited {
            client.set_incomplete(false);
        }
        if may_upload_on && (is_close_delimited || status >= 300) {
            // The upload notices a client that is gone.
            let _ = Box::pin(client.shutdown()).await;
        } else if !self.keep_alive {
            client.finish();
        }
    }

    fn decode(&mut self, progress: &ExchangeProgress) -> Result<(), ExchangeError> {
        while let Some(mut chunk) = self.inbox.pop() {
            self.body.decode(&mut chunk, self.out).map_err(|defect| {
                if progress.response_started.get().is_some() {
                    // It is too late to send the client an error response.
                    tracing::info!(%defect, "aborted a response that is not valid");
                }
                progress.or_interrupted(ExchangeError::BadResponse(defect))
            })?;
            self.is_exact &= chunk.is_empty();
        }
        Ok(())
    }
}

async fn write_part(
    client: &mut impl ChunkSink,
    out: &mut Chunks,
    progress: &ExchangeProgress,
) -> io::Result<()> {
    let mut part = Chunks::default();
    let mut bytes_left = limits::HTTP_STALL_BYTES;
    while bytes_left > 0
        && let Some(mut chunk) = out.pop()
    {
        let piece = chunk.split_to(chunk.len().min(bytes_left));
        bytes_left -= piece.len();
        part.push(piece);
        out.push_front(chunk);
    }
    progress.wait_for_reader(pin!(client.write(&mut part))).await
}

/// Reads from the upstream, and fails if the client disconnects in the meantime.
pub(super) async fn read_upstream(
    source: &mut impl ChunkSource,
    inbox: &mut Chunks,
    client: &mut impl ChunkSink,
    progress: &ExchangeProgress,
) -> Result<io::Result<bool>, ExchangeError> {
    loop {
        {
            let mut read = pin!(source.read(inbox));
            let first = poll_fn(|context| Poll::Ready(read.as_mut().poll(context))).await;
            if let Poll::Ready(arrived) = first {
                return Ok(arrived);
            }
            let mut closed = pin!(client.closed());
            let arrived = poll_fn(|context| {
                // After an upgrade, the client's half-close is forwarded to the service.
                if !progress.upgraded.get() && closed.as_mut().poll(context).is_ready() {
                    return Poll::Ready(Some(Err(ExchangeError::ClientGone)));
                }
                match read.as_mut().poll(context) {
                    Poll::Ready(arrived) => Poll::Ready(Some(Ok(arrived))),
                    Poll::Pending if progress.check_client.take() => Poll::Ready(None),
                    Poll::Pending => Poll::Pending,
                }
            });
            if let Some(arrived) = arrived.await {
                return arrived;
            }
        }
        if progress.is_stalled.take() && !progress.responded.get() && source.is_unreachable() {
            return Ok(Err(io::ErrorKind::TimedOut.into()));
        }
        match client.flush_deferred().await {
            Ok(true) => {}
            Ok(false) if !client.is_closed() => {}
            Ok(false) | Err(_) => return Err(ExchangeError::ClientGone),
        }
    }
}
