//! HTTP at the source gateway: serves a local client's HTTP/1.1 connection, one request at a time.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::FusedFuture;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::RequestHead;
use rialto_gateway_io::clock;
use rialto_gateway_io::prefetch::{boxed, prefetched, rarely};
use rialto_gateway_io::socket::ResetGuard;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::alarm::LazyAlarm;
use super::client::{ClientHandler, CloseMode};
use super::client_sink::ClientSink;
use super::local_response::LocalResponse;
use super::pipeline::{ClientInfo, Stage};
use super::transport::{ChunkSource, TcpSource};
use super::{HttpContext, exchange, http2};
use crate::ingress::Downstream;
use crate::limits;
use crate::shared::DrainPhase;

/// Serves a local workload's connection until it closes, and hands it over if it turns out to be
/// HTTP/2. Each request passes `first` before the other stages.
pub(crate) async fn serve(
    http: &Rc<HttpContext>,
    mut incoming: Box<Downstream>,
    first: Option<Rc<dyn Stage>>,
) {
    let mut guard = ResetGuard::new(&mut incoming.stream);
    let action = {
        let (reader, writer) = guard.stream.split();
        let tls = incoming.tls.as_deref();
        let source = TcpSource::new(reader, &http.shared.scratch).with_tls(tls);
        let address = incoming.source.ip();
        let service = &incoming.service;
        let port = incoming.port;
        let endpoint = incoming.endpoint.as_ref();
        let downstream = ClientInfo {
            address,
            identity: incoming.identity.as_ref(),
            opened: clock::coarse(),
            service,
            endpoint,
            port,
            is_http2: false,
            listener: None,
        };
        let sink = ClientSink::new(writer, http.limits.get().half_close_timeout).with_tls(tls);
        let mut client = ClientHandler::new(http, downstream, first.as_deref(), source, sink);
        serve_requests(&mut client).await
    };
    guard.is_complete = !matches!(action, ConnectionAction::Close(CloseMode::Reset));
    drop(guard);
    if let ConnectionAction::Close(CloseMode::Clean | CloseMode::Linger) = action
        && let Some(tls) = &incoming.tls
    {
        // Without `close_notify`, a client takes a response that ends with the connection for
        // truncated. Boxed, so that east-west connections have no room for the timer.
        let _ = Box::pin(timeout(http.linger_time_max, tls.close(&incoming.stream))).await;
    }
    match action {
        // For a reset, the guard has already set the socket option.
        ConnectionAction::Close(CloseMode::Clean | CloseMode::Reset) => {}
        ConnectionAction::Close(CloseMode::Linger) => boxed(|| linger(incoming.stream, http)).await,
        ConnectionAction::ServeHttp2(prefix) => {
            boxed(|| http2::server::serve(http, *incoming, first, prefix)).await
        }
    }
}

/// What to do with a connection after its HTTP/1.1 requests.
enum ConnectionAction {
    Close(CloseMode),
    /// Holds the bytes already read.
    ServeHttp2(Bytes),
}

/// What a client sends next.
enum ClientInput {
    Request(RequestHead),
    /// The first bytes of an HTTP/2 connection.
    Http2(Bytes),
    Closed,
}

type TcpClient<'a> = ClientHandler<'a, TcpSource<'a>, ClientSink<'a>>;

/// Ends the wait for a client's next request, on idle timeout or drain.
struct IdleTimer<'a, D> {
    alarm: LazyAlarm<'a>,
    draining: Pin<&'a mut D>,
}

impl<D: FusedFuture<Output = ()>> IdleTimer<'_, D> {
    fn poll_expired(&mut self, deadline: &mut Instant, context: &mut Context<'_>) -> Poll<()> {
        if !self.draining.is_terminated() && self.draining.as_mut().poll(context).is_ready() {
            // A grace period: a client that is about to send gets its response, with `connection:
            // close`.
            *deadline = Instant::now() + limits::HTTP_DRAIN_IDLE;
        }
        self.alarm.poll_until(*deadline, context)
    }
}

async fn serve_requests(client: &mut TcpClient<'_>) -> ConnectionAction {
    let flows = &*client.http.shared.flows;
    let timer = pin!(LazyAlarm::timer());
    let draining = pin!(flows.reached(DrainPhase::ClosingIdle).fuse());
    let mut idle = IdleTimer { alarm: LazyAlarm::new(timer), draining };
    loop {
        client.sink.expect_response();
        let close = match next_request(client, &mut idle).await {
            Ok(ClientInput::Closed) => Some(CloseMode::Clean),
            Ok(ClientInput::Request(ref head)) => {
                prefetched(boxed(|| client.serve_request(head, &mut idle.alarm)).as_mut()).await
            }
            Ok(ClientInput::Http2(prefix)) => return ConnectionAction::ServeHttp2(prefix),
            Err(reply) => Some(rarely(|| client.reject_head(reply)).await),
        };
        if let Some(close) = close {
            return ConnectionAction::Close(close);
        }
    }
}

/// Waits for the next request, or until the connection closes or times out.
async fn next_request(
    client: &mut TcpClient<'_>,
    idle: &mut IdleTimer<'_, impl FusedFuture<Output = ()>>,
) -> Result<ClientInput, LocalResponse> {
    let mut inbox = Chunks::default();
    let mut deadline = clock::for_timer(clock::coarse()) + client.limits.keep_alive_timeout;
    let has_begun = {
        let mut begin = pin!(client.source.read(&mut inbox));
        poll_fn(|context| match begin.as_mut().poll(context) {
            Poll::Ready(arrived) => Poll::Ready(matches!(arrived, Ok(true))),
            Poll::Pending => idle.poll_expired(&mut deadline, context).map(|()| false),
        })
        .await
    };
    if !has_begun {
        return Ok(ClientInput::Closed);
    }
    let head = {
        let ClientHandler { source, limits, .. } = client;
        let head = pin!(exchange::read_request_head(source, &mut inbox, limits.headers));
        idle.alarm.timeout(limits.header_timeout, head).await
    };
    match head {
        Some(Ok(head)) => Ok(head.map_or(ClientInput::Closed, ClientInput::Request)),
        Some(Err(CodecError::Http2Preface)) => {
            Ok(ClientInput::Http2(client.source.take_http2_prefix()))
        }
        Some(Err(error)) => Err(LocalResponse::from_error(error)),
        None => Err(LocalResponse::request_timeout()),
    }
}

/// Lingering close: reads until the client closes too. Closing immediately would reset the
/// connection, which can discard the response in flight.
async fn linger(mut stream: TcpStream, http: &HttpContext) {
    if stream.shutdown().await.is_err() {
        return;
    }
    let drain = async {
        loop {
            let read = http.shared.scratch.read(&mut stream, limits::HTTP_READ_BYTES_MAX);
            match timeout(limits::HTTP1_LINGER_PAUSE_MAX, read).await {
                Ok(Ok(chunk)) if !chunk.is_empty() => {}
                Ok(_) | Err(_) => return,
            }
        }
    };
    if timeout(http.linger_time_max, drain).await.is_err() {
        let limit = "http.http1.lingerTimeMax";
        tracing::info!(limit, "closing the connection of a client that uploads after its response");
    }
}
