//! Near the client: the requests of one connection, one after another.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};

use crate::limits;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::FusedFuture;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::Http;
use super::alarm::Alarm;
use super::answer::Answer;
use super::chunks::Chunks;
use super::client::{Client, Dialler, Ending};
use super::client_sink::ClientSink;
use super::defect::Defect;
use super::exchange;
use super::head::RequestHead;
use super::http2;
use super::side::{Source, TcpSource};
use crate::ingress::Near;
use crate::shared::Shared;
use crate::socket::reset;

/// Serves a local workload's connection to its end.
pub(crate) async fn serve(http: Rc<Http>, mut near: Near) {
    let ending = {
        let (reader, writer) = near.stream.split();
        let source = TcpSource::new(reader, http.shared.scratch());
        let (address, service, port) = (near.source.ip(), &near.service, near.port);
        let dialler = Dialler { address, service, port, is_http2: false };
        let sink = ClientSink::new(writer, http.limits.get().half_close);
        serve_requests(Client::new(&http, dialler, source, sink)).await
    };
    match ending {
        Then::Ends(Ending::InOrder) => {}
        Then::Ends(Ending::AfterAnswer) => linger(near.stream, &http).await,
        Then::Ends(Ending::Broken) => reset(&near.stream),
        Then::SpeaksHttp2(begun) => http2::near::serve(http, near, begun).await,
    }
}

/// What becomes of a connection.
enum Then {
    Ends(Ending),
    /// With what was read of it.
    SpeaksHttp2(Bytes),
}

/// What a client sends next.
enum Next {
    Request(RequestHead),
    /// The first bytes of a connection of HTTP/2.
    Http2(Bytes),
    Nothing,
}

type TcpClient<'a> = Client<'a, TcpSource<'a>, ClientSink<'a>>;

/// What may end the wait for a client's next request.
struct Idle<'a, D> {
    alarm: Alarm<'a>,
    shared: &'a Shared,
    draining: Pin<&'a mut D>,
    is_watching: bool,
}

impl<D: FusedFuture<Output = ()>> Idle<'_, D> {
    fn poll_end(&mut self, end: &mut Instant, context: &mut Context<'_>) -> Poll<()> {
        // Polling takes a lock, and once is enough to be woken.
        let is_due = !std::mem::replace(&mut self.is_watching, true) || self.shared.is_draining();
        if is_due
            && !self.draining.is_terminated()
            && self.draining.as_mut().poll(context).is_ready()
        {
            // A client that is about to send gets its answer, and with it the end.
            *end = Instant::now() + limits::HTTP_DRAIN_IDLE;
        }
        self.alarm.poll_until(*end, context)
    }
}

async fn serve_requests(mut client: TcpClient<'_>) -> Then {
    let shared = client.shared();
    let (timer, draining) = (pin!(Alarm::timer()), pin!(shared.draining().fuse()));
    let mut idle = Idle { alarm: Alarm::new(timer), shared, draining, is_watching: false };
    loop {
        client.sink.expect_response();
        let ending = match next(&mut client, &mut idle).await {
            Ok(Next::Nothing) => Some(Ending::InOrder),
            Ok(Next::Request(head)) => client.serve_request(&head, &mut idle.alarm).await,
            Ok(Next::Http2(begun)) => return Then::SpeaksHttp2(begun),
            Err(answer) => Some(client.refuse_head(&answer).await),
        };
        if let Some(ending) = ending {
            return Then::Ends(ending);
        }
    }
}

/// Waits for a request, or for the end.
async fn next(
    client: &mut TcpClient<'_>,
    idle: &mut Idle<'_, impl FusedFuture<Output = ()>>,
) -> Result<Next, Answer> {
    let mut inbox = Chunks::default();
    let mut end = Instant::now() + client.limits.client_idle;
    let has_begun = {
        let mut begin = pin!(client.source.read(&mut inbox));
        poll_fn(|context| match begin.as_mut().poll(context) {
            Poll::Ready(arrived) => Poll::Ready(matches!(arrived, Ok(true))),
            Poll::Pending => idle.poll_end(&mut end, context).map(|()| false),
        })
        .await
    };
    if !has_begun {
        return Ok(Next::Nothing);
    }
    let head = {
        let Client { source, limits, .. } = client;
        let head = pin!(exchange::read_request_head(source, &mut inbox, limits.headers));
        idle.alarm.within(limits.head, head).await
    };
    match head {
        Some(Ok(head)) => Ok(head.map_or(Next::Nothing, Next::Request)),
        Some(Err(Defect::Http2Preface)) => Ok(Next::Http2(client.source.begun_http2())),
        Some(Err(defect)) => Err(Answer::of_defect(defect)),
        None => Err(Answer::of_slow_request()),
    }
}

/// Reads on until the client has ended too: closing at once would reset the connection, and a reset
/// can destroy the answer on its way.
async fn linger(mut stream: TcpStream, http: &Http) {
    if stream.shutdown().await.is_err() {
        return;
    }
    let drain = async {
        loop {
            let read = http.shared.scratch().read(&mut stream, limits::HTTP_READ_BYTES_MAX);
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
