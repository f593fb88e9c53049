//! Serves a Dubbo or Thrift client, by passing each call to the pipeline as a request.

use std::io;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_io::clock;
use rialto_gateway_rpc::client::{self, FinishedCall};
use rialto_gateway_rpc::wrap::{self, ResponseCollector};
use rialto_gateway_rpc::{Call, Protocol, Socket, limits};
use tokio_util::sync::CancellationToken;

use super::alarm::LazyAlarm;
use super::client::ClientHandler;
use super::pipeline::{ClientInfo, default_host};
use super::transport::{ChunkSink, ChunkSource};
use super::{HttpContext, LocalResponse};
use crate::ingress::Downstream;
use crate::metrics::Side;
use crate::shared::DrainPhase;

pub(crate) async fn serve(http: &Rc<HttpContext>, mut incoming: Downstream, protocol: Protocol) {
    let downstream = ClientInfo {
        address: incoming.source.ip(),
        identity: incoming.identity.as_ref(),
        opened: clock::coarse(),
        service: &incoming.service,
        endpoint: incoming.endpoint.as_ref(),
        port: incoming.port,
        is_http2: false,
        listener: None,
    };
    let (shared, budget) = (&http.shared, &http.shared.metrics.memory);
    let (host, gone) = (&default_host(downstream.service), &CancellationToken::new());
    let proxy = move |call: Call, frame: Bytes| async move {
        let size = frame.len();
        let sink = ReplySink(ResponseCollector::new(budget), gone);
        let mut client = ClientHandler::new(http, downstream, None, CallBody(frame), sink);
        match wrap::request_head(protocol, &call, size, host) {
            Ok(head) => {
                let timer = pin!(LazyAlarm::timer());
                client.serve_request(&head, &mut LazyAlarm::new(timer)).await;
            }
            Err(error) => _ = client.reject_head(LocalResponse::from_error(error)).await,
        }
        let reply = (!call.is_one_way).then(|| client.sink.0.into_reply(protocol, &call));
        FinishedCall { size, reply: reply.unwrap_or_default() }
    };
    let socket =
        Socket::new(&mut incoming.stream, incoming.tls.as_deref(), &shared.scratch, budget);
    let draining = Box::pin(shared.flows.reached(DrainPhase::ClosingIdle));
    if let Err(error) = client::serve(protocol, socket, (gone, draining), proxy).await {
        shared.metrics.count_refusal(Side::Near, error.label());
        tracing::debug!(service = %incoming.service, %error, "closed a client's connection");
    }
}

struct CallBody(Bytes);

impl ChunkSource for CallBody {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        let size = self.0.len().min(limits::READ_BYTES_MAX);
        chunks.push(self.0.split_to(size));
        Ok(size > 0)
    }

    /// The body is all there is, so nothing is read too far.
    fn unread(&mut self, _: Bytes) {}
}

struct ReplySink<'a>(ResponseCollector<'a>, &'a CancellationToken);

impl ChunkSink for ReplySink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        self.0.write(chunks).map_err(io::Error::other)
    }

    fn finish(&mut self) {}

    fn is_closed(&mut self) -> bool {
        self.1.is_cancelled()
    }

    async fn closed(&mut self) {
        self.1.cancelled().await;
    }
}
