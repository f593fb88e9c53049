//! Request mirroring. A mirror gets a copy of the buffered request after the client has its
//! response, so mirroring never delays the client.

use std::cell::OnceCell;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use rialto_core::choose;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::MirrorEntry;
use tokio::time::timeout;

use super::route::headers_for_routes;
use super::{ClientInfo, Ended, Request, RequestIo, Stage};
use crate::http::alarm::LazyAlarm;
use crate::http::chunks::Chunks;
use crate::http::exchange::ProxyRequest;
use crate::http::head::RequestHead;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{HttpContext, propagation};
use crate::limits;
use crate::metrics::ReasonLabel;
use crate::observe::FlowInfo;
use crate::shared::Tables;

/// Sends a copy of the request to each mirror that a rule has named, each in its own task.
pub(super) struct Mirrors;

impl Stage for Mirrors {
    fn on_end(&self, request: &Request<'_>, ended: &mut Ended<'_>) {
        if ended.outcome.is_ok() {
            request.mirrors.iter().for_each(|(mirror, head)| send(mirror, head, request, ended));
        }
    }
}

fn send(mirror: &MirrorEntry, head: &RequestHead, request: &Request<'_>, ended: &Ended<'_>) {
    let Request { http, tables, downstream, .. } = *request;
    let Some(body) = ended.body else { return count_mirrored(http, "not_kept") };
    if http.active_mirrors.get() >= limits::MIRRORED_REQUESTS_MAX {
        return count_mirrored(http, "too_many");
    }
    let snapshot = choose::mirror_snapshot(&tables.snapshot, &mirror.service);
    let mut copy = MirrorRequest {
        tables: Rc::new(Tables { snapshot, ..Tables::clone(tables) }),
        address: downstream.address,
        is_http2: downstream.is_http2,
        service: mirror.service.clone(),
        port: mirror.port.unwrap_or(downstream.port),
        head: head.clone(),
        body: BufferedBody(Vec::from(body).into_iter()),
    };
    propagation::inject(ended.flow, &mut copy.head);
    let guard = MirrorGuard::new(http);
    http.shared.flows.spawn(async move {
        let http = &guard.0;
        let responded = timeout(limits::MIRROR_TIME_MAX, copy.send(http)).await;
        count_mirrored(http, if responded == Ok(true) { "answered" } else { "failed" });
    });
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
    head: RequestHead,
    body: BufferedBody,
}

impl MirrorRequest {
    /// Returns whether the mirror responded.
    async fn send(mut self, http: &Rc<HttpContext>) -> bool {
        let Self { ref tables, address, is_http2, ref service, port, ref head, .. } = self;
        let caller = tables.caller(address);
        let mut flow = FlowInfo::outbound(caller, address, service.clone(), port, rand::random());
        let downstream =
            ClientInfo { endpoint: None, address, service, port, is_http2, listener: None };
        let versions = OnceCell::new();
        let request = Request {
            is_copy: true,
            matched_headers: headers_for_routes(tables, downstream, head),
            ..Request::new(http, tables, downstream, head, &versions)
        };
        let timer = pin!(LazyAlarm::timer());
        let io = &mut RequestIo {
            request: &mut ProxyRequest::new(&mut self.body, head.framing()),
            client: &mut NullSink,
            alarm: &mut LazyAlarm::new(timer),
            pool: &mut None,
        };
        request.send(&mut flow, io).await.is_ok()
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
