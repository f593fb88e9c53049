//! Request mirroring. A mirror gets a copy of the buffered request after the client has its
//! response, so mirroring never delays the client.

use std::cell::OnceCell;
use std::io;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::head::RequestHead;
use rialto_routing::choose;
use rialto_types::snapshot::MirrorEntry;
use tokio::time::timeout;

use super::route::headers_for_routes;
use super::{ClientInfo, Ended, Request, RequestIo, Stage};
use crate::http::alarm::LazyAlarm;
use crate::http::exchange::ProxyRequest;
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
    if Rc::strong_count(&http.active_mirrors) > limits::MIRRORED_REQUESTS_MAX {
        return count_mirrored(http, "too_many");
    }
    let snapshot = choose::mirror_snapshot(&tables.snapshot, &mirror.service);
    let tables = Rc::new(Tables { snapshot, ..Tables::clone(tables) });
    let ClientInfo { address, opened, is_http2, .. } = downstream;
    let service = mirror.service.clone();
    let port = mirror.port.unwrap_or(downstream.port);
    let mut body = BufferedBody(Vec::from(body).into_iter());
    let mut head = head.clone();
    propagation::inject(ended.flow, &mut head);
    let active = (Rc::clone(http), Rc::clone(&http.active_mirrors));
    http.shared.flows.spawn(async move {
        let (ref http, _counted) = active;
        // The copy is attributed to the mirror, not to the original service.
        let caller = http.shared.tables.unless_expired(tables.caller(address), opened);
        let mut flow = FlowInfo::outbound(caller, address, service.clone(), port, rand::random());
        let service = &service;
        let downstream =
            ClientInfo { endpoint: None, address, opened, service, port, is_http2, listener: None };
        let versions = OnceCell::new();
        let mut copy = Request::new(http, &tables, downstream, &head, &versions);
        copy.is_copy = true;
        copy.matched_headers = headers_for_routes(&tables, downstream, &head);
        let timer = pin!(LazyAlarm::timer());
        let request = &mut ProxyRequest::new(&mut body, head.framing());
        let alarm = &mut LazyAlarm::new(timer);
        let io = &mut RequestIo { request, client: &mut NullSink, alarm, pool: &mut None };
        let sent = timeout(limits::MIRROR_TIME_MAX, copy.send(&mut flow, io)).await;
        count_mirrored(http, if matches!(sent, Ok(Ok(_))) { "answered" } else { "failed" });
    });
}

fn count_mirrored(http: &HttpContext, reason: &'static str) {
    http.shared.metrics.mirrored.get_or_create(&ReasonLabel { reason }).inc();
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
