//! The request pipeline of the source gateway. A head is parsed before it, edited by its stages,
//! and encoded by the attempt that sends it.
//!
//! ```text
//!   on_request ─>  first ─> ServiceRoute ─> Tracing ─> Mirrors ─> call::outbound ─> attempts
//!   on_end     <─  first <─ ServiceRoute <─ Tracing <─ Mirrors <───────┘
//! ```
//!
//! `first` is the stage that selected the service, if the client did not dial it: a frontend's rule
//! or a fallback. A fallback runs the pipeline a second time, inside the first. If `first` names
//! an authorizer, the later stages wait for its decision. If it names WebAssembly filters, the
//! later stages run inside them.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::RequestHead;
use rialto_gateway_io::prefetch::rarely;
use rialto_gateway_stores::filters::FilterRef;
use rialto_routing::admission::RateLimitCharge;
use rialto_routing::choose::{self, HttpRequest, RouteFilters};
use rialto_routing::failure::budget::Budget;
use rialto_routing::failure::retry::{Retries, RetryKind};
use rialto_types::resource::policy::JwtProvider;

use rialto_types::id::{EndpointName, ServiceName, SpiffeId};
use rialto_types::resource::route::{HeaderModifier, HttpRetry, Scheme};
use rialto_types::snapshot::MirrorEntry;
use rialto_wire::identity;

use super::exchange::{RequestOptions, Response};
use super::policy::{self, http_request};
use super::transport::{ChunkSink, ChunkSource};
use super::{HttpContext, propagation};
use crate::call::outbound::Outbound;
use crate::call::permit::{Revocation, until_revoked};
use crate::call::select::TargetQuery;
use crate::jwt::RequestToken;
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

mod attempt;
mod authorization;
mod fallback;
mod filter_calls;
mod filter_sink;
mod filters;
mod mirror;
mod route;
mod side_request;
mod token;

pub(crate) use super::local_response::RouteResponse;
use attempt::OutboundRequest;
pub(crate) use attempt::RequestAbort;
pub(super) use attempt::RequestIo;
pub(crate) use authorization::Authorization;
pub(super) use authorization::ask_for_policy;
pub(super) use filters::{FilteredAttempt, has_filters};
pub(super) use route::default_host;
use side_request::SidePurpose;

/// The stages of a request, in their order.
pub(super) fn stages<'a>(
    first: Option<&'a dyn Stage>,
) -> impl DoubleEndedIterator<Item = &'a dyn Stage> {
    let rest: [&'a dyn Stage; 3] = [&route::ServiceRoute, &Tracing, &mirror::Mirrors];
    first.into_iter().chain(rest)
}

/// One step of the pipeline. Its methods are listed in the order of their calls.
pub(crate) trait Stage {
    /// `head` is `None` if it could not be parsed; no other method is called then.
    fn on_start(&self, _shared: &WorkerState, _head: Option<&RequestHead>, _flow: &mut FlowInfo) {}

    /// Edits the request, or ends it with a response of the gateway.
    fn on_request<'a>(&'a self, _request: &mut Request<'a>, _flow: &mut FlowInfo) -> Step {
        Ok(())
    }

    /// The head for one attempt, if it differs from `head`.
    fn on_attempt(&self, _head: &RequestHead, _flow: &FlowInfo) -> Option<Box<RequestHead>> {
        None
    }

    /// Whether an open request may continue under new tables.
    fn recheck(&self, _request: &Request<'_>, _tables: &Tables) -> Result<(), Revocation> {
        Ok(())
    }

    /// The token that `recheck` verifies. The request pauses while its keys are fetched.
    fn token(&self) -> Option<&RequestToken<'_>> {
        None
    }

    /// Called in reverse order, after the service's response and before the gateway's own.
    fn on_end(&self, _request: &Request<'_>, _ended: &mut Ended<'_>) {}
}

/// Whether a request goes on to the next stage.
pub(crate) type Step = Result<(), RequestAbort>;
pub(crate) type Outcome = Result<Response, RequestAbort>;

pub(crate) struct Ended<'a> {
    pub(crate) outcome: &'a mut Outcome,
    flow: &'a FlowInfo,
    /// The request's body, if it is complete and buffered.
    body: Option<&'a [Bytes]>,
}

/// A local client, and the service port that it connected to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClientInfo<'a> {
    pub(crate) address: IpAddr,
    /// Set if a certificate identifies it.
    pub(crate) identity: Option<&'a SpiffeId>,
    /// When the client connected.
    pub(crate) opened: Instant,
    pub(crate) service: &'a ServiceName,
    /// Set if the client dialled one endpoint. The service's routes and fallback then do not apply.
    pub(crate) endpoint: Option<&'a EndpointName>,
    pub(crate) port: u16,
    /// Whether the client speaks HTTP/2 on a port that is not declared to translate it to HTTP/1.1.
    pub(crate) is_http2: bool,
    /// The scheme and port of the listener that the client dialled instead, for redirects.
    pub(crate) listener: Option<(Scheme, u16)>,
}

/// A request on its way through the stages.
pub(crate) struct Request<'a> {
    pub(crate) http: &'a Rc<HttpContext>,
    /// The tables by which all stages decide.
    pub(crate) tables: &'a Rc<Tables>,
    pub(super) first: Option<&'a dyn Stage>,
    pub(crate) downstream: ClientInfo<'a>,
    /// Set if the gateway makes the request itself. It then has no stages, upgrade or fallback.
    side: Option<SidePurpose>,
    /// Whom to ask after the first stage.
    pub(crate) authorization: Option<Rc<Authorization<'a>>>,
    pub(crate) body_bytes_max: Option<u64>,
    /// What to run after that.
    pub(crate) wasm_filters: Vec<FilterRef<'a>>,
    /// The first stage demands a token that all of these accept.
    providers: Vec<&'a JwtProvider>,
    pub(crate) received: &'a RequestHead,
    /// The head after all edits so far. Policies evaluate it, because the service gets it.
    pub(crate) head: &'a RequestHead,
    next_version: &'a OnceCell<Box<HeadVersion>>,
    /// The head before the filters of the service's route, which selects the backend by it.
    matched: &'a RequestHead,
    matched_headers: Vec<(&'a str, &'a [u8])>,
    /// The matching rule of the service's route, unless it only names backends.
    route: Option<RouteFilters<'a>>,
    /// Replaces the retry policy of the service's route.
    pub(crate) retry: Option<&'a HttpRetry>,
    /// These two apply if they are shorter than those of the service's route.
    pub(crate) timeout: Option<Duration>,
    pub(crate) attempt_timeout: Option<Duration>,
    pub(crate) response_headers: Option<Cow<'a, HeaderModifier>>,
    /// Each with the head as it was after the rule that names the mirror.
    mirrors: Vec<(&'a MirrorEntry, &'a RequestHead)>,
}

/// An edited head. Every version lasts as long as the request, so a stage can keep the one it saw.
pub(super) struct HeadVersion {
    head: RequestHead,
    next: OnceCell<Box<Self>>,
}

impl<'a> Request<'a> {
    /// `versions` must be empty. It stores the edited heads.
    pub(super) fn new(
        http: &'a Rc<HttpContext>,
        tables: &'a Rc<Tables>,
        downstream: ClientInfo<'a>,
        head: &'a RequestHead,
        versions: &'a OnceCell<Box<HeadVersion>>,
    ) -> Self {
        Self {
            http,
            tables,
            first: None,
            downstream,
            side: None,
            authorization: None,
            body_bytes_max: None,
            wasm_filters: Vec::new(),
            providers: Vec::new(),
            received: head,
            head,
            next_version: versions,
            matched: head,
            matched_headers: Vec::new(),
            route: None,
            retry: None,
            timeout: None,
            attempt_timeout: None,
            response_headers: None,
            mirrors: Vec::new(),
        }
    }

    pub(crate) fn edit_head<T>(&mut self, edit: impl FnOnce(&mut RequestHead) -> T) -> T {
        let mut version = Box::new(HeadVersion { head: self.head.clone(), next: OnceCell::new() });
        let result = edit(&mut version.head);
        let version = self.next_version.get_or_init(|| version);
        self.head = &version.head;
        self.next_version = &version.next;
        result
    }

    /// Gives each sampled mirror of a rule the head as that rule's filters would leave it.
    pub(crate) fn add_mirrors(&mut self, filters: RouteFilters<'a>) -> Result<(), CodecError> {
        let unfiltered = self.head;
        for mirror in filters.sample_mirrors(rand::random()) {
            if filters.modifies_request() {
                self.edit_head(|head| route::modify_request(&filters, head))?;
            }
            self.mirrors.push((mirror, self.head));
            self.head = unfiltered;
        }
        Ok(())
    }

    /// Applies the filters of a rule that has matched `http`.
    pub(crate) fn apply_filters(
        &mut self,
        filters: RouteFilters<'a>,
        http: &HttpRequest<'_>,
    ) -> Result<(), CodecError> {
        if filters.modifies_request() {
            self.edit_head(|head| route::modify_request(&filters, head))?;
        }
        if let Some(mut changes) = filters.response_headers(http) {
            if let Some(earlier) = &self.response_headers {
                changes.to_mut().append(earlier);
            }
            self.response_headers = Some(changes);
        }
        Ok(())
    }

    /// Passes the request through the stages and sends it.
    pub(super) async fn run<R: ChunkSource, W: ChunkSink>(
        &mut self,
        flow: &mut FlowInfo,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Outcome {
        let checked = self.http.shared.tables.snapshots.count();
        if let Err(abort) = self.pass_first_stage(flow, io).await {
            return self.end(Err(abort), flow, None);
        }
        if !self.wasm_filters.is_empty() {
            return rarely(|| self.run_filtered(checked, flow, io)).await;
        }
        let outcome = self.forward(checked, flow, io).await;
        self.end(outcome, flow, io.request.buffered_body())
    }

    /// Runs the stages after the first, and sends the request. `checked` is the version of the
    /// tables by which the first stage has admitted it.
    async fn forward<R: ChunkSource, W: ChunkSink>(
        &mut self,
        checked: u64,
        flow: &mut FlowInfo,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Outcome {
        let Self { http, first, .. } = *self;
        stages(None).try_for_each(|stage| stage.on_request(self, flow))?;
        let request = &*self;
        let sent = {
            let sending = pin!(request.send(flow, io));
            match first {
                // Only a permit admits such a request, and its gateway checks that again.
                None => Ok(sending.await),
                Some(stage) => {
                    let check =
                        |now: &Tables| stages(first).try_for_each(|it| it.recheck(request, now));
                    until_revoked(&http.shared, checked, stage.token(), check, sending).await
                }
            }
        };
        sent.unwrap_or_else(|abort| Err(RequestAbort::from_abort(abort, flow)))
    }

    async fn pass_first_stage<R: ChunkSource, W: ChunkSink>(
        &mut self,
        flow: &mut FlowInfo,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Step {
        if let Some(first) = self.first {
            first.on_request(self, flow)?;
        }
        if !self.providers.is_empty() {
            rarely(|| self.verify_token(flow)).await?;
        }
        if self.authorization.is_some() || self.body_bytes_max.is_some() {
            rarely(|| self.pass_guards(flow, io)).await?;
        }
        Ok(())
    }

    /// Sends the request through the outbound loop, and to the fallback if the service is
    /// unavailable.
    async fn send<R: ChunkSource, W: ChunkSink>(
        &self,
        flow: &mut FlowInfo,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Outcome {
        let Self { http, tables, ref downstream, head, route, .. } = *self;
        let request = || http_request(self.matched, &self.matched_headers);
        let draw = rand::random();
        // Boxed, because few routes have sessions.
        let session = route.and_then(|it| it.session(&request(), identity::now(), draw));
        let session = session.map(|it| Box::new(it.with_scheme(downstream.listener.unzip().0)));
        let mut options = RequestOptions::new(head, http.limits.get());
        options.keep_alive &= !http.shared.flows.is_draining();
        options.may_upgrade &= self.side.is_none();
        options.flows = Some(&http.shared.flows);
        options.changes = self.response_headers.as_deref();
        let query = TargetQuery {
            service: downstream.service,
            endpoint: downstream.endpoint,
            port: downstream.port,
            flow: choose::FlowKind::Http(request()),
            caller: downstream.address,
            draw: session.as_ref().map_or(draw, |session| session.draw()),
        };
        let token = RequestToken::new(&http.shared.tokens, head, flow.time);
        let view = || policy::request_view(head).with_token(&token);
        let mut outbound = Outbound {
            shared: &http.shared,
            flow: &mut *flow,
            query,
            request: Some(view()),
            routed_by: Some(tables),
            timeout: head.grpc_timeout().into_iter().chain(self.timeout).min(),
            retries: Retries::new(self.retry_kind(), draw),
            rate_charge: RateLimitCharge::Due,
        };
        let of_route = route.and_then(|it| it.attempt_timeout());
        let mut sending = OutboundRequest {
            staged: self,
            options: &options,
            session: session.as_deref(),
            per_try_timeout: of_route.into_iter().chain(self.attempt_timeout).min(),
            io: &mut *io,
        };
        let sent = outbound.run(&mut sending).await;
        let rate_charge = outbound.rate_charge;
        let mut outcome = sent.unwrap_or_else(|abort| Err(RequestAbort::from_abort(abort, flow)));
        if downstream.endpoint.is_none()
            && self.side.is_none()
            && let Err(RequestAbort::Local(error)) = outcome
        {
            outcome = rarely(|| sending.fall_back(error, view(), rate_charge, flow)).await;
        }
        io.request.consume_unread().await;
        outcome
    }

    /// Also credits the request to its service's retry budget.
    fn retry_kind(&self) -> RetryKind<'a> {
        if self.side == Some(SidePurpose::Mirror) {
            return RetryKind::Mirror;
        }
        let budget = Budget::for_service(self.tables.view(), self.downstream.service);
        budget.deposit();
        let route = self.retry.or_else(|| self.route?.retry());
        RetryKind::Request {
            is_idempotent: self.head.is_idempotent()
                || self.side == Some(SidePurpose::Authorization),
            route,
            budget,
        }
    }

    /// `None` if the attempt sends the request's own head.
    fn head_for_attempt(&self, flow: &FlowInfo) -> Option<Box<RequestHead>> {
        stages(self.first).fold(None, |edited: Option<Box<_>>, stage| {
            stage.on_attempt(edited.as_deref().unwrap_or(self.head), flow).or(edited)
        })
    }

    fn end(&self, mut outcome: Outcome, flow: &FlowInfo, body: Option<&[Bytes]>) -> Outcome {
        // The error of a fallback has these headers already.
        if let (Err(RequestAbort::Local(reply)), Some(changes)) =
            (&mut outcome, &self.response_headers)
            && reply.headers.is_empty()
        {
            reply.headers.extend(changes.headers_to_write().cloned());
        }
        let mut ended = Ended { outcome: &mut outcome, flow, body };
        stages(self.first).rev().for_each(|stage| stage.on_end(self, &mut ended));
        outcome
    }
}

/// Starts the request's span, and makes each attempt's span the parent of the next hop's.
struct Tracing;

impl Stage for Tracing {
    fn on_start(&self, shared: &WorkerState, head: Option<&RequestHead>, flow: &mut FlowInfo) {
        propagation::start_span(shared, flow, head);
    }

    fn on_attempt(&self, head: &RequestHead, flow: &FlowInfo) -> Option<Box<RequestHead>> {
        let mut head = flow.is_traced().then(|| Box::new(head.clone()))?;
        propagation::inject(flow, &mut head);
        Some(head)
    }
}
