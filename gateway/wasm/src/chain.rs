//! Passes one request through its filters in their order, and its response in the opposite order.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use rialto_gateway_http::authorizer::Denial;
use rialto_gateway_http::head::{Framing, HeaderLimits, RequestHead, ResponseHead};
use rialto_types::resource::policy::WasmUpstream;

use crate::context::{CallerProperties, Direction, Event};
use crate::convert::{self, Body};
use crate::error::FilterError;
use crate::filter::Filter;
use crate::message::Message;
use crate::plugin::Plugin;
use crate::stream::Stream;

/// A request that a filter makes itself.
#[derive(Debug)]
pub struct UpstreamCall<'a> {
    pub plugin: &'a Plugin,
    pub upstream: &'a WasmUpstream,
    pub head: RequestHead,
    pub body: Bytes,
    pub timeout: Option<Duration>,
}

/// Sends the calls of filters.
pub trait Dispatcher {
    /// Resolves to the whole response as it is framed, or to `None` if the call fails.
    fn send(&self, call: UpstreamCall<'_>) -> LocalBoxFuture<'static, Option<Bytes>>;
}

/// Why a message does not pass.
#[derive(Debug)]
pub enum Interruption {
    /// A filter responds itself.
    Response(Box<Denial>),
    Failure(Arc<Plugin>, FilterError),
}

/// What filters have changed. The body is framed for the head.
#[derive(Debug)]
pub struct Edited<H> {
    pub head: Option<H>,
    pub body: Option<Bytes>,
}

/// The filters of one request.
pub struct Chain {
    streams: Vec<Stream>,
    limits: HeaderLimits,
}

impl Chain {
    /// `filters` must not be empty.
    pub fn new(filters: Vec<Arc<Filter>>, caller: &CallerProperties, limits: HeaderLimits) -> Self {
        let streams = filters.into_iter().map(|it| Stream::new(it, caller.clone())).collect();
        Self { streams, limits }
    }

    pub fn reads_request_body(&self) -> bool {
        self.streams.iter().any(|it| it.filter.plugin.spec.request_body)
    }

    pub fn reads_response_body(&self) -> bool {
        self.streams.iter().any(|it| it.filter.plugin.spec.response_body)
    }

    /// `body` is the whole body as it is framed, if there is one and a filter reads it.
    pub async fn on_request(
        &mut self,
        (head, scheme): (&RequestHead, &str),
        body: Option<Bytes>,
        dispatcher: &dyn Dispatcher,
    ) -> Result<Edited<RequestHead>, Interruption> {
        let (message, limits) = (convert::request_message(head, scheme), self.limits);
        let write =
            |message: &Message, length| convert::request_head(head, message, length, limits);
        self.run(Direction::Request, message, (head.framing(), body), write, dispatcher).await
    }

    /// Like [`Self::on_request`]. The changed head is encoded in the form of the original.
    pub async fn on_response(
        &mut self,
        (head, framing): (&ResponseHead, Framing),
        body: Option<Bytes>,
        dispatcher: &dyn Dispatcher,
    ) -> Result<Edited<Bytes>, Interruption> {
        let (message, limits) = (convert::response_message(head, framing), self.limits);
        let write =
            |message: &Message, length| convert::response_head(head, message, length, limits);
        self.run(Direction::Response, message, (framing, body), write, dispatcher).await
    }

    async fn run<H>(
        &mut self,
        direction: Direction,
        mut message: Message,
        (framing, body): (Framing, Option<Bytes>),
        write_head: impl Fn(&Message, Option<usize>) -> Result<H, FilterError>,
        dispatcher: &dyn Dispatcher,
    ) -> Result<Edited<H>, Interruption> {
        let body = body.map(|it| Body::unframe(framing, it)).transpose();
        let body = body.map_err(|error| failure(&self.streams[0], error.into()))?;
        message.body = body.as_ref().map(|it| it.data.clone());
        let mut edited = Edited { head: None, body: None };
        let count = self.streams.len();
        for step in 0..count {
            let at = if direction == Direction::Request { step } else { count - 1 - step };
            let stream = &mut self.streams[at];
            let before = message.clone();
            message = pass(stream, direction, message, dispatcher).await?;
            let is_body_changed = message.body != before.body;
            if let Some((old, new)) = body.as_ref().zip(message.body.as_ref())
                && is_body_changed
            {
                edited.body = Some(old.reframe(framing, new));
            }
            // Checked after each filter, so that the error names the right one.
            if is_body_changed || !Arc::ptr_eq(&message.headers, &before.headers) {
                let head = write_head(&message, message.body.as_ref().map(Bytes::len));
                edited.head = Some(head.map_err(|error| failure(stream, error))?);
            }
        }
        Ok(edited)
    }
}

fn failure(stream: &Stream, error: FilterError) -> Interruption {
    Interruption::Failure(Arc::clone(&stream.filter.plugin), error)
}

/// Passes a message through one filter.
async fn pass(
    stream: &mut Stream,
    direction: Direction,
    mut message: Message,
    dispatcher: &dyn Dispatcher,
) -> Result<Message, Interruption> {
    let spec = &stream.filter.plugin.spec;
    let reads_body = [spec.request_body, spec.response_body][direction as usize];
    let body = message.body.take();
    let calls = stream.state().calls.len();
    deliver(stream, Event::Headers(direction, message), dispatcher).await?;
    // It may have asked for approval and got none. The body's callback must not lift that pause.
    if stream.state().paused.is_some() && stream.state().calls.len() > calls {
        return Err(failure(stream, FilterError::Stalled));
    }
    if let Some(body) = body.clone().filter(|_| reads_body) {
        deliver(stream, Event::Body(direction, body), dispatcher).await?;
    }
    if stream.state().paused.is_some() {
        return Err(failure(stream, FilterError::Stalled));
    }
    let passed = stream.state().messages[direction as usize].clone().unwrap_or_default();
    Ok(Message { body: passed.body.or(body), ..passed })
}

/// Runs a callback, and then those for the responses to all calls that the filter makes.
async fn deliver(
    stream: &mut Stream,
    mut event: Event,
    dispatcher: &dyn Dispatcher,
) -> Result<(), Interruption> {
    let mut open = None;
    loop {
        let sent = stream.state().calls.len();
        stream.handle(event).await.map_err(|error| failure(stream, error))?;
        if let Some(response) = stream.state().local_response.take() {
            return Err(Interruption::Response(Box::new(response)));
        }
        if stream.state().is_closed {
            return Err(failure(stream, FilterError::Closed));
        }
        for index in sent..stream.state().calls.len() {
            let plugin = &Arc::clone(&stream.filter.plugin);
            let call = &stream.state().calls[index];
            let upstream = &plugin.spec.upstreams[call.upstream];
            let (head, body, timeout) = (call.head.clone(), call.body.clone(), call.timeout);
            let is_head_request = head.is_head_request();
            let response = dispatcher.send(UpstreamCall { plugin, upstream, head, body, timeout });
            open.get_or_insert_with(FuturesUnordered::new).push(response.map(move |response| {
                let response = response.and_then(|it| convert::call_response(it, is_head_request));
                Event::CallResponse(index, response)
            }));
        }
        let Some(calls) = &mut open else { return Ok(()) };
        let Some(response) = calls.next().await else { return Ok(()) };
        event = response;
    }
}
