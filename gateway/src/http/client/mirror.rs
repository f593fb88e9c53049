//! Request mirroring. A mirror gets a copy of the buffered request after the client has its
//! response, so mirroring never delays the client.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use rialto_core::choose;
use rialto_core::retry::{Retries, RetryKind};
use rialto_types::id::ServiceName;
use rialto_types::snapshot::MirrorEntry;
use tokio::time::timeout;

use super::ClientInfo;
use super::attempt::{OutboundRequest, RequestIo};
use super::filters::headers_for_routes;
use crate::call::outbound::Outbound;
use crate::call::select::TargetQuery;
use crate::http::alarm::LazyAlarm;
use crate::http::chunks::Chunks;
use crate::http::exchange::{ProxyRequest, RequestOptions};
use crate::http::head::RequestHead;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{HttpContext, policy};
use crate::jwt::RequestToken;
use crate::limits;
use crate::metrics::ReasonLabel;
use crate::observe::FlowInfo;
use crate::shared::Tables;

/// Sends a copy of the request to each mirror, each in its own task.
pub(super) fn send<'a>(
    http: &Rc<HttpContext>,
    tables: &Tables,
    downstream: ClientInfo<'_>,
    mirrors: impl Iterator<Item = &'a MirrorEntry>,
    request: &ProxyRequest<'_, impl ChunkSource>,
) {
    for mirror in mirrors {
        let Some((head, body)) = request.buffered_copy() else {
            count_mirrored(http, "not_kept");
            continue;
        };
        if http.active_mirrors.get() >= limits::MIRRORED_REQUESTS_MAX {
            count_mirrored(http, "too_many");
            continue;
        }
        let snapshot = choose::mirror_snapshot(&tables.snapshot, &mirror.service);
        let copy = MirrorRequest {
            tables: Rc::new(Tables { snapshot, ..tables.clone() }),
            address: downstream.address,
            is_http2: downstream.is_http2,
            service: mirror.service.clone(),
            port: mirror.port.unwrap_or(downstream.port),
            head,
            body: BufferedBody(body.into_iter()),
        };
        let guard = MirrorGuard::new(http);
        http.shared.flows.spawn(async move {
            let http = &guard.0;
            let responded = timeout(limits::MIRROR_TIME_MAX, copy.send(http)).await;
            count_mirrored(http, if responded == Ok(true) { "answered" } else { "failed" });
        });
    }
}

fn count_mirrored(http: &HttpContext, reason: &'static str) {
    http.shared.metrics.mirrored.get_or_create(&ReasonLabel { reason }).inc();
}

/// Counts a mirrored request as active until it is dropped.
struct MirrorGuard(Rc<HttpContext>);

impl MirrorGuard {
    fn new(http: &Rc<HttpContext>) -> Self {
        http.active_mirrors.set(http.active_mirrors.get() + 1);
        Self(Rc::clone(http))
    }
}

impl Drop for MirrorGuard {
    fn drop(&mut self) {
        self.0.active_mirrors.set(self.0.active_mirrors.get() - 1);
    }
}

/// A copy of a request whose client already has its response.
struct MirrorRequest {
    tables: Rc<Tables>,
    address: IpAddr,
    is_http2: bool,
    /// The mirror service. The request is attributed to it, not to the original service.
    service: ServiceName,
    port: u16,
    head: Bytes,
    body: BufferedBody,
}

impl MirrorRequest {
    /// Returns whether the mirror responded.
    async fn send(mut self, http: &HttpContext) -> bool {
        let Ok(head) = RequestHead::parse(self.head.clone()) else { return false };
        let tables = &self.tables;
        let caller = tables.caller(self.address);
        let service = self.service.clone();
        let mut flow = FlowInfo::outbound(caller, self.address, service, self.port, rand::random());
        let timer = pin!(LazyAlarm::timer());
        let mut options = RequestOptions::new(&head, http.limits.get());
        options.may_upgrade = false;
        let Self { address, port, is_http2, .. } = self;
        let service = &self.service;
        let downstream =
            ClientInfo { endpoint: None, address, service, port, is_http2, listener: None };
        let headers = headers_for_routes(tables, downstream, &head);
        let kind = choose::FlowKind::Http(policy::http_request(&head, &headers));
        let draw = rand::random();
        let token = RequestToken::new(&http.shared.tokens, &head, flow.time);
        let mut outbound = Outbound {
            shared: &http.shared,
            flow: &mut flow,
            query: TargetQuery { service, endpoint: None, port, flow: kind, caller: address, draw },
            request: Some(policy::request_view(&head).with_token(&token)),
            routed_by: Some(tables),
            timeout: head.grpc_timeout(),
            retries: Retries::new(RetryKind::Mirror, draw),
        };
        let io = &mut RequestIo {
            request: &mut ProxyRequest::new(&mut self.body, self.head, head.framing()),
            client: &mut NullSink,
            alarm: &mut LazyAlarm::new(timer),
            pool: &mut None,
        };
        let mut sending = OutboundRequest {
            http,
            downstream,
            head: &head,
            options: &options,
            session: None,
            per_try_timeout: None,
            io,
        };
        matches!(outbound.run(&mut sending).await, Ok(Ok(_)))
    }
}

struct BufferedBody(std::vec::IntoIter<Bytes>);

impl ChunkSource for BufferedBody {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        let next = self.0.next();
        let is_open = next.is_some();
        next.into_iter().for_each(|chunk| chunks.push(chunk));
        Ok(is_open)
    }

    /// No data follows the body.
    fn unread(&mut self, _: Bytes) {}
}

/// Discards the mirror's response.
struct NullSink;

impl ChunkSink for NullSink {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        chunks.clear();
        Ok(())
    }

    fn finish(&mut self) {}

    fn is_closed(&mut self) -> bool {
        false
    }
}
