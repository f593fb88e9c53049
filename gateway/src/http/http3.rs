//! Passes the requests of an HTTP/3 connection to the pipeline.

use std::io;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use futures::FutureExt as _;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http3::{PendingRequest, RequestBody, Responder};
use tokio::time::timeout;

use super::alarm::LazyAlarm;
use super::client::ClientHandler;
use super::pipeline::{ClientInfo, Stage};
use super::transport::{ChunkSink, ChunkSource};
use super::{HttpContext, LocalResponse, RequestHead};
use crate::metrics::Side;

pub(crate) async fn serve_request(
    http: &Rc<HttpContext>,
    downstream: ClientInfo<'_>,
    first: &dyn Stage,
    request: PendingRequest,
) {
    let refused = |reason| http.shared.metrics.count_refusal(Side::Near, reason);
    let Some(_guard) = http.shared.flows.track(Side::Near) else {
        request.reject();
        return refused("too_many_flows");
    };
    let limits = http.limits.get();
    let Ok(Ok((head, body, responder))) = timeout(limits.header_timeout, request.resolve()).await
    else {
        return refused("bad_header");
    };
    let mut client = ClientHandler::new(http, downstream, Some(first), body, responder);
    let within_limits =
        |it: RequestHead| limits.headers.check_http2(it.size(), it.headers().count()).map(|()| it);
    match RequestHead::parse(http.shared.metrics.memory.track(head.into())).and_then(within_limits)
    {
        Ok(head) => {
            let timer = pin!(LazyAlarm::timer());
            Box::pin(client.serve_request(&head, &mut LazyAlarm::new(timer))).await;
        }
        Err(error) => _ = client.reject_head(LocalResponse::from_error(error)).await,
    }
    client.sink.flush().await;
}

impl ChunkSource for RequestBody {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        self.read(chunks).await
    }

    fn unread(&mut self, chunk: Bytes) {
        self.unread(chunk);
    }

    fn sends_neutral(&self) -> bool {
        true
    }
}

impl ChunkSink for Responder {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        self.write(chunks).await
    }

    fn finish(&mut self) {
        self.finish();
    }

    fn is_closed(&mut self) -> bool {
        self.cancelled().now_or_never().is_some()
    }

    async fn closed(&mut self) {
        self.cancelled().await;
    }
}
