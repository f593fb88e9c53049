//! The requests of a client, whatever version it speaks: each goes to where `core` says.
//!
//! ```text
//!   head --> choose --> local endpoint: authorize, connect --> exchange --> response
//!              ^  |---> peer gateway: stream, header ---------> exchange --> response
//!              |                                                   |
//!              +------ not delivered, or safe to repeat <----------+
//! ```

use std::net::IpAddr;
use std::rc::Rc;

use bytes::BytesMut;
use rialto_core::authorize::{self, Caller};
use rialto_core::choose::Changes;
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::Snapshot;
use rialto_wire::identity;
use tokio::time::{Instant, timeout};

use super::admission::http_request;
use super::alarm::Alarm;
use super::answer::Answer;
use super::chunks::Chunks;
use super::exchange::{Gap, Request, Response, Terms, Timeouts};
use super::head::{Framing, RequestHead};
use super::hop::{self, ClientConnection};
use super::kept::Lane;
use super::side::{Sink, Source};
use super::{Http, Status, traced};
use crate::access_log::HttpRecord;
use crate::grpc;
use crate::observe::Flow;
use crate::shared::{Attempts, Shared, Tables};

mod changes;
mod fallback;
mod mirror;
mod placing;

use changes::{OwnAnswer, changes, of_request, own_answer};
use placing::{Ended, Pace, Placing};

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
    tables: Tables,
    /// Who they say that this is.
    caller: Caller,
    dialler: Dialler<'a>,
    pub(super) source: R,
    pub(super) sink: W,
    /// The last that a request took to a peer gateway.
    lane: Option<Rc<Lane>>,
    pub(super) timeouts: Timeouts,
}

impl<'a, R: Source, W: Sink> Client<'a, R, W> {
    pub(super) fn new(http: &'a Rc<Http>, dialler: Dialler<'a>, source: R, sink: W) -> Self {
        let tables = http.shared.tables();
        let caller = authorize::local_caller(&tables.snapshot, &tables.local, dialler.address);
        let timeouts = http.timeouts.get();
        Self { http, tables, caller, dialler, source, sink, lane: None, timeouts }
    }

    pub(super) fn shared(&self) -> &'a Shared {
        &self.http.shared
    }

    /// A head that cannot be read ends the connection: nobody knows where the next one begins.
    pub(super) async fn refuse_head(&mut self, answer: &Answer) -> Ending {
        let (_, mut flow) = self.flow(None);
        flow.fail(answer.code, answer.reason);
        let is_sent = self.answer(answer, ClientConnection::Closes, None).await;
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
        self.http.budget.of(&tables.snapshot, self.dialler.service).deposit();
        let asked = head;
        let headers = headers_for_routes(&tables, self.dialler.service, asked);
        let http = http_request(asked, &headers);
        let changes = changes(&tables, self.dialler, http);
        if let Some(own) = own_answer(&tables, self.dialler, changes.as_ref(), (asked, http)) {
            return self.answer_itself(&own, asked, flow).await;
        }
        let default_host = default_host(asked, self.dialler.service);
        let mut bytes = BytesMut::new();
        let changed = changes.map(|it| of_request(&it, asked)).unwrap_or_default();
        hop::write_request(asked, default_host.as_bytes(), &changed, &mut bytes);
        let bytes = bytes.freeze();
        // Read again, so that what is judged is what the service gets.
        let changed = changes.filter(Changes::has_request);
        let changed = match changed.map(|_| RequestHead::parse(bytes.clone())).transpose() {
            Ok(changed) => changed,
            Err(defect) => return Some(self.refuse_head(&Answer::of_defect(defect)).await),
        };
        let head = changed.as_ref().unwrap_or(asked);
        let mut request = Request::new(&mut self.source, bytes, head.framing());
        traced::tell(&mut flow, &mut request);
        let mut terms = Terms::of(head, self.timeouts);
        terms.client_stays = asked.is_persistent() && !self.http.shared.is_draining();
        terms.client_version = asked.version();
        terms.shared = Some(&self.http.shared);
        let draw = rand::random();
        let session = changes.and_then(|it| it.session(&http, identity::now(), draw));
        let of_answer = changes.and_then(|it| it.response_fields(&http, session.as_ref()));
        terms.changes = of_answer.as_deref();
        let mut placing = Placing {
            http: self.http,
            tables: &tables,
            dialler: self.dialler,
            asked,
            head,
            headers: &headers,
            draw: session.map_or(draw, |session| session.draw()),
            attempts: Attempts::default(),
            last: None,
            flow: &mut flow,
            lane: &mut self.lane,
            started: Instant::now(),
            pace: Pace::of(changes.as_ref()),
            terms,
            entered: None,
            is_disturbed: false,
        };
        let mut placed = placing.run_or_fall_back(&mut request, &mut self.sink, alarm).await;
        if let (Err(Ended::Answer(answer)), Some(changes)) = (&mut placed, &changes) {
            answer.fields = changes.own_fields(&http);
        }
        request.consume_unread().await;
        if let (Some(changes), Ok(_)) = (&changes, &placed) {
            mirror::send_copies(self.http, &tables, self.dialler, changes.mirrors(draw), &request);
        }
        flow.bytes.from_client = request.content_bytes();
        let (is_consumed, may_stay) = (request.is_consumed(), terms.client_stays);
        let (ending, status) =
            self.conclude(placed, asked, (may_stay, is_consumed), &mut flow).await;
        flow.end_http(record_of(asked, status), &self.http.shared);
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
        match placed {
            Ok(response) => {
                flow.bytes.to_client = response.content_bytes;
                let stays = response.client_stays && is_consumed;
                let status = Status { http: Some(response.status), grpc: response.grpc_status };
                ((!stays).then(|| Ending::after(asked, is_consumed)), status)
            }
            Err(Ended::Answer(answer)) => {
                flow.fail(answer.code, answer.reason);
                let stays = may_stay && is_consumed;
                let connection =
                    if stays { ClientConnection::Stays } else { ClientConnection::Closes };
                let is_sent = self.answer(&answer, connection, Some(asked)).await;
                let ending = match (is_sent, stays) {
                    (true, true) => None,
                    (true, false) => Some(Ending::AfterAnswer),
                    (false, _) => Some(Ending::Broken),
                };
                (ending, answer.status.into())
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
                flow.fail(Code::RequestMalformed, "client_gone");
                (Some(Ending::Broken), Status::default())
            }
        }
    }

    /// The route has the gateway answer.
    async fn answer_itself(
        &mut self,
        own: &OwnAnswer,
        head: &RequestHead,
        flow: Flow,
    ) -> Option<Ending> {
        // Content that nobody reads would be taken for the next request.
        let stays = head.is_persistent() && head.framing() == Framing::None;
        let connection = if stays { ClientConnection::Stays } else { ClientConnection::Closes };
        let mut out = Chunks::default();
        out.push(own.encode(connection));
        let write = self.sink.write(&mut out);
        let is_sent = matches!(timeout(self.timeouts.idle, write).await, Ok(Ok(())));
        flow.end_http(record_of(head, own.status.into()), &self.http.shared);
        match (is_sent, stays) {
            (true, true) => None,
            (true, false) => Some(Ending::AfterAnswer),
            (false, _) => Some(Ending::Broken),
        }
    }

    /// The next request, and by what it is decided.
    fn flow(&mut self, head: Option<&RequestHead>) -> (Tables, Flow) {
        let tables = self.http.shared.tables();
        if !tables.is_same(&self.tables) {
            self.caller =
                authorize::local_caller(&tables.snapshot, &tables.local, self.dialler.address);
            self.tables = tables.clone();
        }
        let Dialler { address, service, port, .. } = self.dialler;
        let caller = self.caller.clone();
        let mut flow = Flow::near(caller, address, service.clone(), port, rand::random());
        traced::begin(&self.http.shared, &mut flow, head);
        (tables, flow)
    }

    /// Whether the client took it.
    async fn answer(
        &mut self,
        answer: &Answer,
        connection: ClientConnection,
        head: Option<&RequestHead>,
    ) -> bool {
        let mut out = Chunks::default();
        out.push(answer.encode(connection, head));
        let write = self.sink.write(&mut out);
        matches!(timeout(self.timeouts.idle, write).await, Ok(Ok(())))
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

/// Only routes look at fields, and most services have none.
fn headers_for_routes<'a>(
    tables: &Tables,
    service: &ServiceName,
    head: &'a RequestHead,
) -> Vec<(&'a str, &'a [u8])> {
    let Snapshot { routes, traffic, .. } = &*tables.snapshot;
    // What stands in for a service may have routes, too.
    if !routes.contains_key(service) && !traffic.contains_key(service) {
        return Vec::new();
    }
    head.fields().end_to_end().collect()
}
