//! Runs WebAssembly filters around a request.
//!
//! An edge's filters enclose all later stages, so access policies judge what they have changed.
//! A service's filters enclose one attempt at the endpoint's gateway, where no caller can skip
//! them. That request is already admitted, so a changed one is authorized again.

use std::rc::Rc;

use bytes::Bytes;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::{Framing, RequestHead};
use rialto_gateway_stores::filters::FilterRef;
use rialto_gateway_wasm::{CallerProperties, Chain};
use rialto_routing::admission;
use rialto_routing::authorize::requirements;
use rialto_routing::failure::refusal::RefusalCode;
use rialto_routing::normalize::is_same_header;
use rialto_types::error::Code;
use rialto_types::resource::route::Scheme;
use tokio::time::timeout;

use super::filter_calls::FilterContext;
use super::filter_sink::{DynSink, FilteredSink};
use super::{Outcome, Request, RequestAbort, RequestIo};
use crate::call::{self, EndpointAttempt};
use crate::http::alarm::LazyAlarm;
use crate::http::endpoint::EndpointCall;
use crate::http::exchange::{ExchangeError, ExchangeOptions, LentRequest, ProxyRequest, Response};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{HttpContext, LocalResponse, policy};
use crate::jwt::RequestToken;
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::Tables;

/// Whether the policies of the flow's services name a filter.
#[inline]
pub(crate) fn has_filters(tables: &Tables, flow: &FlowInfo) -> bool {
    !tables.snapshot.access.is_empty()
        && requirements::wasm_filters(&tables.snapshot, &flow.as_call().operation).next().is_some()
}

async fn start_chain(
    http: &Rc<HttpContext>,
    named: &[FilterRef<'_>],
    caller: CallerProperties,
    flow: &FlowInfo,
) -> Result<(Chain, FilterContext), LocalResponse> {
    let mut filters = Vec::with_capacity(named.len());
    for wanted in named {
        filters.push(http.shared.metrics.filters.get(wanted).await.map_err(|problem| {
            let text = format!("the filter {}/{} cannot run: {problem}", wanted.0, wanted.1.name);
            LocalResponse::new(Code::FilterFailed, RefusalCode::FilterNotLoaded.label(), text)
        })?);
    }
    let may_call = named.iter().any(|(_, spec)| !spec.upstreams.is_empty());
    let origins = flow.services().filter(|_| may_call).cloned().collect();
    let context = FilterContext { http: Rc::clone(http), origins };
    Ok((Chain::new(filters, &caller, http.limits.get().headers), context))
}

/// Passes the request through the filters. Returns its head if that has changed.
async fn filter_request(
    (head, scheme): (&RequestHead, &str),
    lent: &mut LentRequest<'_, '_>,
    sink: &mut FilteredSink<'_>,
) -> Result<Option<RequestHead>, LocalResponse> {
    let (mut body, mut continued) = (None, None);
    if sink.chain.reads_request_body() && head.framing() != Framing::None {
        body = Some(read_body(head, lent, sink).await.map_err(|error| {
            error.map_or_else(LocalResponse::request_timeout, LocalResponse::from_error)
        })?);
        continued = head.expects_continue().then(|| head.clone());
        continued.iter_mut().for_each(RequestHead::remove_expectation);
    }
    let message = (continued.as_ref().unwrap_or(head), scheme);
    let edited = sink.chain.on_request(message, body, &sink.context).await;
    let edited = edited.map_err(|it| sink.context.response_to(it))?;
    if let Some(body) = &edited.body {
        lent.replace_body(body).map_err(LocalResponse::from_error)?;
    }
    Ok(edited.head.or(continued))
}

/// An error of `None` is a timeout.
async fn read_body(
    head: &RequestHead,
    lent: &mut LentRequest<'_, '_>,
    sink: &mut FilteredSink<'_>,
) -> Result<Bytes, Option<CodecError>> {
    if head.framing().length().is_some_and(|length| length > limits::REPLAY_BYTES_MAX as u64) {
        return Err(Some(CodecError::BodyTooLarge));
    }
    if head.expects_continue() && !lent.request.is_consumed() {
        let mut interim = Bytes::from_static(b"HTTP/1.1 100 Continue\r\n\r\n").into();
        sink.client.dyn_write(&mut interim).await.map_err(|_| CodecError::Truncated)?;
    }
    let time_max = sink.context.http.limits.get().body_idle_timeout;
    Ok(timeout(time_max, lent.request.read_ahead()).await.map_err(|_| None)??)
}

impl Request<'_> {
    /// Runs the rest of the pipeline inside the filters that the first stage has named.
    pub(super) async fn run_filtered<R: ChunkSource, W: ChunkSink>(
        &mut self,
        checked: u64,
        flow: &mut FlowInfo,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Outcome {
        let RequestIo { request, client, alarm, pool } = io;
        let mut slot = None;
        let mut lent = request.lend(&mut slot);
        let sent = async {
            let address = Some(self.downstream.address);
            let caller = CallerProperties { identity: None, address };
            let chain = start_chain(self.http, &self.wasm_filters, caller, flow).await?;
            let mut sink = FilteredSink::new(&mut **client, chain, self.head.is_head_request());
            let is_https = matches!(self.downstream.listener, Some((Scheme::Https, _)));
            let message = (self.head, if is_https { "https" } else { "http" });
            if let Some(edited) = filter_request(message, &mut lent, &mut sink).await? {
                let edited = self.with_trusted_headers(edited);
                self.edit_head(|head| *head = edited);
            }
            let request = &mut lent.request;
            let mut io = RequestIo { request, client: &mut sink, alarm, pool };
            let outcome = self.forward(checked, flow, &mut io).await;
            sink.complete(outcome.is_ok()).await.map(|()| outcome)
        };
        let outcome = sent.await.unwrap_or_else(|reply| Err(RequestAbort::Local(reply)));
        lent.request.consume_unread().await;
        // Mirrors have heads from before and after the filters, and only one body could fit.
        let body = lent.request.buffered_body().filter(|_| !lent.is_body_replaced());
        self.end(outcome, flow, body)
    }

    /// Undoes a filter's changes to the headers that tokens and the authorizer have written.
    fn with_trusted_headers(&self, mut edited: RequestHead) -> RequestHead {
        let of_tokens = self.providers.iter().flat_map(|it| &it.claims_to_headers);
        let of_authorizer = self.authorization.iter().flat_map(|it| &it.options.response_headers);
        for name in of_tokens.map(|it| &it.header).chain(of_authorizer) {
            edited.remove_headers(|own| is_same_header(own, name));
            self.head.headers().values(name).for_each(|value| edited.add_header(name, value));
        }
        edited
    }
}

/// An attempt on a local endpoint of a service that has filters.
pub(crate) struct FilteredAttempt<'a> {
    pub(crate) http: &'a Rc<HttpContext>,
    pub(crate) attempt: &'a EndpointAttempt<'a>,
    pub(crate) head: &'a RequestHead,
    pub(crate) is_http2: bool,
    pub(crate) options: &'a ExchangeOptions<'a>,
}

impl FilteredAttempt<'_> {
    /// The outer error is a response that the client must get; it has got nothing else.
    pub(crate) async fn run(
        &self,
        request: &mut ProxyRequest<'_, impl ChunkSource>,
        client: &mut impl ChunkSink,
        alarm: &mut LazyAlarm<'_>,
    ) -> Result<Result<Response, ExchangeError>, LocalResponse> {
        let mut slot = None;
        let mut lent = request.lend(&mut slot);
        self.run_lent(&mut lent, client, alarm).await
    }

    async fn run_lent(
        &self,
        lent: &mut LentRequest<'_, '_>,
        client: &mut dyn DynSink,
        alarm: &mut LazyAlarm<'_>,
    ) -> Result<Result<Response, ExchangeError>, LocalResponse> {
        let Self { http, attempt, head, is_http2, options } = *self;
        let EndpointAttempt { flow, tables, .. } = *attempt;
        let operation = call::as_call(flow, Some(policy::request_view(head))).operation;
        let mut named: Vec<FilterRef<'_>> = Vec::new();
        for (service, spec) in requirements::wasm_filters(&tables.snapshot, &operation) {
            // One policy may select both a service and its backend.
            let filter = (service.namespace.clone(), spec);
            if !named.contains(&filter) {
                named.push(filter);
            }
        }
        let (identity, address) = (flow.caller.identity.clone(), flow.caller.address);
        let chain = start_chain(http, &named, CallerProperties { identity, address }, flow).await?;
        let mut sink = FilteredSink::new(client, chain, head.is_head_request());
        // Filters trust these headers as the service does. The exchange writes them once more.
        let identified = policy::with_identity(&http.shared, head, flow, operation);
        let message = (identified.as_deref().unwrap_or(head), "http");
        let edited = filter_request(message, lent, &mut sink).await?;
        edited.iter().try_for_each(|edited| self.authorize(edited))?;

        let call = EndpointCall::new(http, attempt, edited.as_ref().unwrap_or(head), is_http2);
        let Some(connection) = call.connect(options.request.limits.connect_timeout).await else {
            return Ok(Err(ExchangeError::NotSent));
        };
        let result = call.exchange(connection, &mut lent.request, &mut sink, options, alarm).await;
        sink.complete(result.is_ok()).await.map(|()| result)
    }

    fn authorize(&self, edited: &RequestHead) -> Result<(), LocalResponse> {
        let EndpointAttempt { flow, tables, .. } = *self.attempt;
        let token = RequestToken::new(&self.http.shared.tokens, edited, flow.time);
        let call = call::as_call(flow, Some(policy::request_view(edited).with_token(&token)));
        admission::check_access(&tables.snapshot, &call)?;
        let [before, after] = [self.head, edited].map(|it| {
            (it.method(), it.headers().method_override(), it.host(), it.path(), it.query())
        });
        if before != after
            && requirements::authorizers(&tables.snapshot, &call.operation).next().is_some()
        {
            let text = "a filter has changed the method, host or path, and the service's \
                        authorizer has not approved the result";
            return Err(LocalResponse::new(Code::AccessDenied, "filter_unapproved", text));
        }
        Ok(())
    }
}
