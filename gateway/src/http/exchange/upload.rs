//! Sends the request to the upstream. It may outlast the response.

use std::io;
use std::pin::{Pin, pin};
use std::task::Poll;

use bytes::Buf as _;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::RequestHead;
use rialto_gateway_io::prefetch::rarely;
use tokio::time::timeout;

use super::convert::encode_request_head;
use super::{ExchangeOptions, ExchangeProgress, ProxyRequest, try_read_more};
use crate::http::replay::ReplayBuffer;
use crate::http::transport::{ChunkSink, ChunkSource, wait_closed};
use crate::limits;

pub(super) enum UploadError {
    Upstream,
    Client,
    Invalid(CodecError),
}

pub(super) async fn upload<C: ChunkSource>(
    head: Option<&RequestHead>,
    request: &mut ProxyRequest<'_, C>,
    sink: &mut impl ChunkSink,
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
) -> Result<(), UploadError> {
    let mut inbox = Chunks::default();
    let mut out = Chunks::default();
    let mut http1 = head.and_then(|it| encode_request_head(it, sink.accepts_neutral(), &mut out));
    let mut defers_accept = options.is_accept_deferred;
    for chunk in request.replay.chunks().unwrap_or_default() {
        out.push(chunk.clone());
    }
    loop {
        let must_wait = |replay: &ReplayBuffer| replay.is_full() && !progress.accepted.get();
        while !request.body.is_complete() && !must_wait(&request.replay) {
            let arrived = if out.is_empty() {
                progress.begin_body_wait(request.body_bytes(), options);
                let arrived =
                    wait_for_body(request.source.read(&mut inbox), sink, progress).await?;
                progress.end_body_wait(options.observer);
                arrived
            } else {
                match try_read_more(request.source, &mut inbox, &out) {
                    Some(arrived) => arrived,
                    None => break,
                }
            };
            match arrived {
                Ok(true) => request.decode(&mut inbox, &mut out).map_err(UploadError::Invalid)?,
                Ok(false) => return Err(UploadError::Invalid(CodecError::Truncated)),
                Err(_) => return Err(UploadError::Client),
            }
            if progress.responded.get() {
                request.replay.drop_excess();
            }
            progress.can_replay.set(request.can_replay());
            progress.record_activity();
        }
        if defers_accept && request.body_bytes() > limits::HTTP_ACCEPT_DELAY_BYTES_MAX {
            // The source gateway soon stops sending unless it receives the acceptance.
            defers_accept = false;
            progress.check_client.set(true);
        }
        if let Some(http1) = &mut http1 {
            http1.convert(&mut out).map_err(UploadError::Invalid)?;
        }
        if !out.is_empty() {
            write_upstream(sink, &mut out, progress)
                .await
                .map_err(|_| stopped_by_upstream(progress))?;
            progress.record_activity();
        }
        if request.body.is_complete() {
            return after_body(request, sink, progress, options).await;
        }
        if must_wait(&request.replay) {
            progress.wait_for(&progress.accepted).await;
        }
    }
}

fn stopped_by_upstream(progress: &ExchangeProgress) -> UploadError {
    progress.is_upload_stopped.set(true);
    UploadError::Upstream
}

/// Watches for a cancellation, or relays an upgraded connection.
async fn after_body<C: ChunkSource>(
    request: &mut ProxyRequest<'_, C>,
    sink: &mut impl ChunkSink,
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
) -> Result<(), UploadError> {
    progress.uploaded.set(true);
    if progress.may_upload_on.get() && !progress.upgraded.get() {
        return Ok(());
    }
    options.observer.inspect(|observer| observer.on_request_sent());
    if !options.request.may_upgrade {
        request.source.aborted().await;
        return Err(UploadError::Client);
    }
    // Bytes after the head belong to the next request, unless the service upgrades.
    progress.wait_for(&progress.upgraded).await;
    request.is_upgraded = true;
    rarely(|| upload_upgraded(request, sink, progress)).await
}

/// Writes to the upstream. While the write is blocked, the upload does not read and cannot notice
/// that a peer gateway cancelled, so the download checks for that.
async fn write_upstream(
    sink: &mut impl ChunkSink,
    out: &mut Chunks,
    progress: &ExchangeProgress,
) -> io::Result<()> {
    let mut write = pin!(sink.write(out));
    if let Poll::Ready(written) = futures::poll!(&mut write) {
        return written;
    }
    loop {
        match Box::pin(timeout(limits::HTTP_BLOCKED_CHECK_INTERVAL, &mut write)).await {
            Ok(written) => return written,
            Err(_) => progress.check_client.set(!progress.upgraded.get()),
        }
    }
}

/// Relays the client's half of an upgraded connection until EOF. The service's half may continue.
async fn upload_upgraded<C: ChunkSource>(
    request: &mut ProxyRequest<'_, C>,
    sink: &mut impl ChunkSink,
    progress: &ExchangeProgress,
) -> Result<(), UploadError> {
    let mut frames = Chunks::default();
    sink.set_incomplete(progress.is_opaque.get());
    while request.source.read(&mut frames).await.map_err(|_| UploadError::Client)? {
        request.upgraded_bytes += frames.remaining() as u64;
        sink.write(&mut frames).await.map_err(|_| UploadError::Upstream)?;
        progress.record_activity();
    }
    sink.set_incomplete(false);
    sink.shutdown().await.map_err(|_| UploadError::Upstream)
}

/// Waits for more of the client's body. After the response, the upstream may stop the upload.
async fn wait_for_body<T>(
    read: impl Future<Output = T>,
    sink: &mut impl ChunkSink,
    progress: &ExchangeProgress,
) -> Result<T, UploadError> {
    let stopped = async {
        progress.wait_for(&progress.downloaded).await;
        Box::pin(wait_closed(sink)).await;
    };
    tokio::select! {
        biased;
        arrived = read => Ok(arrived),
        () = stopped => Err(stopped_by_upstream(progress)),
    }
}

/// Continues an upload whose response is complete, until either side ends it or it stalls. A
/// service that has sent an error often neither reads on nor closes, so it gets less time.
pub(super) async fn finish_after_response(
    mut upload: Pin<&mut impl Future>,
    status: u16,
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
) {
    progress.downloaded.set(true);
    let limits = &options.request.limits;
    let idle_max = limits.stall_timeout.unwrap_or(limits.body_idle_timeout);
    let idle_max =
        if status < 300 { idle_max } else { idle_max.min(limits::HTTP1_LINGER_PAUSE_MAX) };
    loop {
        let activity = progress.activity.get();
        if timeout(idle_max, &mut upload).await.is_ok() || progress.activity.get() == activity {
            return;
        }
    }
}
