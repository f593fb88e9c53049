//! The requests of a client, whatever version it speaks: each goes to where `core` says.
//!
//! ```text
//!   headers ─> routed: filters ─> call::outbound ─> attempt ─> response ─> mirror
//!                 ^                     │
//!                 └───── fallback <─────┘ nobody can serve it
//! ```

use std::net::IpAddr;
use std::rc::Rc;

use bytes::Bytes;
use rialto_core::authorize::{self, Caller};
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use tokio::time::timeout;

use super::alarm::Alarm;
use super::answer::Answer;
use super::chunks::Chunks;
use super::exchange::{Gap, Request, RequestLimits, Response, Terms};
use super::head::{Framing, RequestHead};
use super::hop::ClientConnection;
use super::kept::Lane;
use super::side::{Sink, Source};
use super::{Http, Status, traced};
use crate::access_log::HttpRecord;
use crate::grpc;
use crate::limits;
use crate::observe::Flow;
use crate::shared::{Shared, Tables};

mod attempt;
mod changes;
mod fallback;
mod mirror;
mod routed;

use attempt::{Ended, Ends};
use routed::Routed;

/// How a client's connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// Between two requests, or behind the last.
    InOrder,
    /// With an answer, whole or visibly not, that must not be lost although the client may still
    /// be sending.
    AfterAnswer,
    /// Inside an answer that the client would take for whole.
    Broken,
}

impl Ending {
    /// Behind a whole answer to `head`.
    fn after(head: &RequestHead, is_consumed: bool) -> Self {
        // Who asked for the end sends no more.
        if is_consumed && !head.is_persistent() { Self::InOrder } else { Self::AfterAnswer }
    }
}

/// A local workload that dialled a service's port.
#[derive(Debug, Clone, Copy)]
pub(super) struct Dialler<'a> {
    pub(super) address: IpAddr,
    pub(super) service: &'a ServiceName,
    pub(super) port: u16,
    /// Whether it speaks HTTP/2, on a port that does not promise to translate that.
    pub(super) is_http2: bool,
}

/// The same, with where its requests come from and their answers go.
pub(super) struct Client<'a, R, W> {
    http: &'a Rc<Http>,
    /// As they were at the last request.
    tables: Rc<Tables>,
    /// Who they say that this is.
    caller: Caller,
    dialler: Dialler<'a>,
    pub(super) source: R,
    pub(super) sink: W,
    /// The last that a request took to a peer gateway.
    lane: Option<Rc<Lane>>,
    pub(super) limits: RequestLimits,
}

impl<'a, R: Source, W: Sink> Client<'a, R, W> {
    pub(super) fn new(http: &'a Rc<Http>, dialler: Dialler<'a>, source: R, sink: W) -> Self {
        let tables = http.shared.tables();
        let caller = authorize::local_caller(&tables.snapshot, &tables.local, dialler.address);
        let limits = http.limits.get();
        Self { http, tables, caller, dialler, source, sink, lane: None, limits }
    }

    pub(super) fn shared(&self) -> &'a Shared {
        &self.http.shared
    }

    /// A head that cannot be read ends the connection: nobody knows where the next one begins.
    pub(super) async fn refuse_head(&mut self, answer: &Answer) -> Ending {
        let (_, mut flow) = self.flow(None);
        flow.fail(answer.code, answer.reason);
        let is_sent = self.write(answer.encode(ClientConnection::Closes, None)).await;
        let record = HttpRecord { status: Some(answer.status), ..HttpRecord::default() };
        flow.end_http(record, &self.http.shared);
        if is_sent { Ending::AfterAnswer } else { Ending::Broken }
    }

    /// `None` if another request may follow.
    pub(super) async fn serve_request(
        &mut self,
        head: &RequestHead,
        alarm: &mut Alarm<'_>,
    ) -> Option<Ending> {
        let (tables, mut flow) = self.flow(Some(head));
        let http = self.http;
        let may_stay = head.is_persistent() && !http.shared.is_draining();
        let (result, is_consumed) = match Routed::new(http, &tables, self.dialler, head) {
            // A body that nobody reads would be taken for the next request.
            Err(ended) => (Err(ended), head.framing() == Framing::None),
            Ok((routed, bytes)) => {
                let mut request = Request::new(&mut self.source, bytes, routed.head().framing());
                traced::tell(&flow, &mut request);
                let mut terms = Terms::of(routed.head(), self.limits);
                terms.client_stays = may_stay;
                terms.client_version = head.version();
                terms.shared = Some(&http.shared);
                let Self { sink: client, lane, .. } = self;
                let mut ends = Ends { request: &mut request, client, alarm, lane };
                let result = routed.send(&mut flow, terms, &mut ends).await;
                flow.bytes.from_client = request.content_bytes();
                (result, request.is_consumed())
            }
        };
        let (ending, status) =
            self.conclude(result, head, (may_stay, is_consumed), &mut flow).await;
        flow.end_http(record_of(head, status), &http.shared);
        ending
    }

    /// Tells the client how it ended, unless that has reached it; what becomes of its connection.
    async fn conclude(
        &mut self,
        placed: Result<Response, Ended>,
        asked: &RequestHead,
        (may_stay, is_consumed): (bool, bool),
        flow: &mut Flow,
    ) -> (Option<Ending>, Status) {
        let stays = may_stay && is_consumed;
        let connection = if stays { ClientConnection::Stays } else { ClientConnection::Closes };
        let after = |is_sent| match (is_sent, stays) {
            (true, true) => None,
            (true, false) => Some(Ending::AfterAnswer),
            (false, _) => Some(Ending::Broken),
        };
        match placed {
            Ok(response) => {
                flow.bytes.to_client = response.content_bytes;
                let stays = response.client_stays && is_consumed;
                let status = Status { http: Some(response.status), grpc: response.grpc_status };
                ((!stays).then(|| Ending::after(asked, is_consumed)), status)
            }
            Err(Ended::Answer(answer)) => {
                flow.fail(answer.code, answer.reason);
                let is_sent = self.write(answer.encode(connection, Some(asked))).await;
                (after(is_sent), answer.status.into())
            }
            Err(Ended::Own(own)) => {
                (after(self.write(own.encode(connection)).await), own.status.into())
            }
            Err(Ended::Revoked(rejection)) => {
                flow.fail(rejection.code, rejection.reason);
                (Some(Ending::Broken), Status::default())
            }
            Err(Ended::Interrupted { status, gap }) => {
                flow.fail(Code::UpstreamFailed, "interrupted");
                let ending = match gap {
                    Gap::Shows => Ending::AfterAnswer,
                    Gap::NeedsReset => Ending::Broken,
                };
                (Some(ending), status.into())
            }
            Err(Ended::Reset) => {
                flow.fail(Code::FaultOnDemand, "fault");
                (Some(Ending::Broken), Status::default())
            }
            Err(Ended::ClientGone) => {
                // A gRPC client cancels its call when the deadline passes.
                let elapsed = flow.started().elapsed() + limits::DEADLINE_SKEW;
                if asked.time_max().is_some_and(|time_max| elapsed >= time_max) {
                    flow.fail(Code::UpstreamTimeout, "timed_out");
                }
                flow.abandon();
                (Some(Ending::Broken), Status::default())
            }
        }
    }

    /// The next request, and by what it is decided.
    fn flow(&mut self, head: Option<&RequestHead>) -> (Rc<Tables>, Flow) {
        let tables = self.http.shared.tables();
        if !tables.is_same(&self.tables) {
            self.caller =
                authorize::local_caller(&tables.snapshot, &tables.local, self.dialler.address);
            self.tables = Rc::clone(&tables);
        }
        let Dialler { address, service, port, .. } = self.dialler;
        let caller = self.caller.clone();
        let mut flow = Flow::near(caller, address, service.clone(), port, rand::random());
        traced::begin(&self.http.shared, &mut flow, head);
        (tables, flow)
    }

    /// Whether the client took it.
    async fn write(&mut self, response: Bytes) -> bool {
        let mut out = Chunks::default();
        out.push(response);
        let write = self.sink.write(&mut out);
        matches!(timeout(self.limits.idle, write).await, Ok(Ok(())))
    }
}

pub(super) fn record_of(head: &RequestHead, status: Status) -> HttpRecord<'_> {
    let refused = status.http.filter(|http| *http != 200 && head.is_grpc());
    HttpRecord {
        method: head.method(),
        path: head.path(),
        status: status.http,
        traceparent: head.trace_parent(),
        grpc_status: status.grpc.or(refused.map(grpc::status_of)),
    }
}

/// A request of HTTP/1.0 may lack Host; the service's name is what the client must have meant.
fn default_host(head: &RequestHead, service: &ServiceName) -> String {
    match head.host() {
        Some(_) => String::new(),
        None => format!("{}.{}.svc.clusterset.local", service.name, service.namespace),
    }
}
