//! Requests that the gateway makes beside a client's own, as the same caller.

use std::cell::OnceCell;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::head::RequestHead;
use rialto_gateway_telemetry::access_log::HttpRecord;
use rialto_types::error::Code;
use tokio::time::timeout;

use super::route::headers_for_routes;
use super::{ClientInfo, Outcome, Request, RequestAbort, RequestIo};
use crate::http::alarm::LazyAlarm;
use crate::http::exchange::ProxyRequest;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{HttpContext, LocalResponse};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SidePurpose {
    Mirror,
    Authorization,
    /// The call of a WebAssembly filter, with its timeout.
    Filter(Duration),
}

/// Sends a request to the service of `downstream`. Returns its response, except a mirror's.
pub(super) async fn send(
    (http, tables): (&Rc<HttpContext>, &Rc<Tables>),
    purpose: SidePurpose,
    downstream: ClientInfo<'_>,
    (head, body): (&RequestHead, Vec<Bytes>),
) -> (Outcome, Bytes) {
    let ClientInfo { address, opened, service, port, .. } = downstream;
    let caller = http.shared.tables.unless_expired(tables.caller(address), opened);
    let caller = caller.with_certificate(downstream.identity);
    let mut flow = FlowInfo::outbound(caller, address, service.clone(), port, rand::random());
    let versions = OnceCell::new();
    let mut side = Request::new(http, tables, downstream, head, &versions);
    side.side = Some(purpose);
    side.matched_headers = headers_for_routes(tables, downstream, head);
    let timer = pin!(LazyAlarm::timer());
    let mut body = BufferedBody(body.into_iter());
    let request = &mut ProxyRequest::new(&mut body, head.framing());
    let alarm = &mut LazyAlarm::new(timer);
    let mut response = ResponseBuffer((purpose != SidePurpose::Mirror).then(Vec::new));
    let io = &mut RequestIo { request, client: &mut response, alarm, pool: &mut None };
    let time_max = match purpose {
        SidePurpose::Mirror => limits::MIRROR_TIME_MAX,
        SidePurpose::Authorization => limits::AUTHORIZER_TIME_MAX,
        SidePurpose::Filter(time_max) => time_max,
    };
    let outcome = timeout(time_max, side.send(&mut flow, io)).await.unwrap_or_else(|_| {
        let text = format!("no response within {time_max:?}");
        Err(RequestAbort::Local(LocalResponse::new(Code::UpstreamTimeout, "timed_out", text)))
    });
    if purpose != SidePurpose::Mirror {
        count(&http.shared, flow, &outcome);
    }
    (outcome, response.0.unwrap_or_default().into())
}

/// Other calls depend on these, so `top`, `plan` and `suggest` must know of them.
fn count(shared: &WorkerState, mut flow: FlowInfo, outcome: &Outcome) {
    let mut record = HttpRecord::default();
    match outcome {
        Ok(response) => {
            (record.status, record.grpc_status) = (Some(response.status), response.grpc_status)
        }
        Err(RequestAbort::Local(error)) => flow.record_failure(error.code, error.reason),
        Err(_) => flow.mark_interrupted(false),
    }
    flow.end_side_request(&record, shared);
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

/// With `None`, the response is discarded.
struct ResponseBuffer(Option<Vec<u8>>);

impl ChunkSink for ResponseBuffer {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        if let Some(response) = &mut self.0 {
            chunks.iter().for_each(|chunk| response.extend_from_slice(chunk));
            if response.len() > limits::AUTHORIZER_RESPONSE_BYTES_MAX {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
        }
        chunks.clear();
        Ok(())
    }

    fn finish(&mut self) {}

    fn is_closed(&mut self) -> bool {
        false
    }
}
