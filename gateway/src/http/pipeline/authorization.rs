//! Holds a request until an external authorizer has allowed it. Every failure denies.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use rialto_gateway_http::authorizer::{self, CALLER_HEADER, Decision, ReplyError};
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::RequestHead;
use rialto_routing::authorize::requirements::{AuthorizerRef, asking_identity};
use rialto_routing::failure::refusal::Rejection;
use rialto_routing::normalize::is_same_header;
use rialto_types::authorizer::AuthorizerOptions;
use rialto_types::error::Code;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::{ServiceName, SpiffeId};
use rialto_types::resource::route::HeaderModifier;
use tokio::time::timeout;

use super::side_request::{self, SidePurpose};
use super::{ClientInfo, Request, RequestAbort, RequestIo, Step};
use crate::call::PendingDecision;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{HttpContext, LocalResponse, policy, propagation};
use crate::observe::FlowInfo;
use crate::shared::Tables;

/// Tells an authorizer which service is called. Unlike `Host`, no caller can choose it.
const SERVICE_HEADER: &str = "rialto-service";

/// An authorizer, and the head that it is asked about.
#[derive(Debug)]
pub(crate) struct Authorization<'a> {
    pub(crate) service: ServiceName,
    pub(crate) port: u16,
    pub(crate) options: &'a AuthorizerOptions,
    pub(crate) asked: &'a RequestHead,
    /// The rule that names it, as `KIND NAMESPACE/NAME rule NUMBER`.
    pub(crate) rule: &'a str,
}

impl Request<'_> {
    /// Applies the body limit and the authorizer that the first stage has named.
    pub(super) async fn pass_guards<R: ChunkSource, W: ChunkSink>(
        &mut self,
        flow: &mut FlowInfo,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Step {
        let forwarded_max = self
            .authorization
            .as_ref()
            .map(|it| u64::from(it.options.body_bytes_max))
            .filter(|max| *max > 0);
        let max = self.body_bytes_max.into_iter().chain(forwarded_max).min().unwrap_or(u64::MAX);
        let framing = self.head.framing();
        if framing.length().is_some_and(|length| length > max) {
            return Err(CodecError::BodyTooLarge.into());
        }
        io.request.body_bytes_max = max;
        let Some(authorization) = self.authorization.clone() else { return Ok(()) };
        let mut body = Vec::new();
        if forwarded_max.is_some() {
            if self.head.expects_continue() {
                let mut interim = Bytes::from_static(b"HTTP/1.1 100 Continue\r\n\r\n").into();
                io.client.write(&mut interim).await.map_err(|_| CodecError::Truncated)?;
                self.edit_head(RequestHead::remove_expectation);
            }
            let read =
                timeout(self.http.limits.get().body_idle_timeout, io.request.read_ahead()).await;
            let read = read.map_err(|_| RequestAbort::Local(LocalResponse::request_timeout()))?;
            body = authorizer::unframe(framing, read?)?.0;
        }
        let Authorization { ref service, port, options, asked, rule } = *authorization;
        let (mut head, body) =
            authorizer::request(options, asked, Some(self.downstream.address), body)?;
        propagation::inject(flow, &mut head);
        let caller = flow.caller.identity.as_ref();
        let tables = self.tables.confined(flow.services(), service);
        let decision = ask(
            (self.http, &tables),
            rule,
            (service, port, options),
            (self.downstream.address, caller),
            (head, body),
        );
        match decision.await.map_err(|it| RequestAbort::Local(it.into()))? {
            Decision::Allow { request, response } => {
                self.apply_grant(&request, response);
                Ok(())
            }
            Decision::Deny(mut denial) => {
                if let Some(changes) = &self.response_headers {
                    denial.headers.retain(|field| !changes.replaces(field.name.as_bytes()));
                }
                Err(RequestAbort::Local(Box::new(denial).into()))
            }
        }
    }

    /// Mirrors get the authorizer's headers too, and never a client's imitation of them.
    pub(super) fn apply_grant(&mut self, request: &HeaderModifier, mut response: HeaderModifier) {
        let own = self.head;
        for at in 0..self.mirrors.len() {
            self.head = self.mirrors[at].1;
            self.edit_head(|head| authorizer::apply(request, head));
            self.mirrors[at].1 = self.head;
        }
        self.head = own;
        self.edit_head(|head| authorizer::apply(request, head));
        if response != HeaderModifier::default() {
            self.response_headers.iter().for_each(|later| response.append(later));
            self.response_headers = Some(Cow::Owned(response));
        }
    }
}

/// Asks the authorizer of an AccessPolicy, at the gateway that admits the request.
pub(crate) fn ask_for_policy(
    http: &Rc<HttpContext>,
    AuthorizerRef { authorizer, protected }: AuthorizerRef<'_>,
    head: &RequestHead,
    flow: &FlowInfo,
) -> PendingDecision {
    let mut options = authorizer.options();
    if !options.is_grpc || !options.request_headers.is_empty() {
        options.request_headers.extend([CALLER_HEADER.into(), SERVICE_HEADER.into()]);
    }
    let mut asked = head.clone();
    policy::name_caller(&mut asked, &flow.caller);
    asked.remove_headers(|name| is_same_header(name, SERVICE_HEADER));
    let mut name = protected.clone();
    name.strip_local();
    asked.add_header(SERVICE_HEADER, name.to_string().as_bytes());
    let subject = format!("service {name}");
    let mut request = authorizer::request(&options, &asked, flow.caller.address, Vec::new());
    request.iter_mut().for_each(|(head, _)| propagation::inject(flow, head));

    let (http, tables) = (Rc::clone(http), http.shared.tables.current());
    let (service, port) = (authorizer.service.clone(), authorizer.port.get());
    let tables = tables.confined(flow.services(), &service);
    // Peers let a frontend assert no identity but its own.
    let identity = match &tables.frontend {
        Some(frontend) => frontend.caller().clone(),
        None => asking_identity(&tables.local.cluster, &protected.namespace),
    };
    Box::pin(async move {
        let request =
            request.map_err(|it| Rejection::new(Code::ClientDenied, it.label(), it.to_string()))?;
        let caller = (Ipv4Addr::UNSPECIFIED.into(), Some(&identity));
        ask((&http, &tables), &subject, (&service, port, &options), caller, request).await
    })
}

/// `subject` is what the authorizer protects, as `KIND NAMESPACE/NAME`. Its team owns a failure.
async fn ask(
    (http, tables): (&Rc<HttpContext>, &Rc<Tables>),
    subject: &str,
    (service, port, options): (&ServiceName, u16, &AuthorizerOptions),
    (address, identity): (IpAddr, Option<&SpiffeId>),
    (head, body): (RequestHead, Bytes),
) -> Result<Decision, Rejection> {
    let downstream = ClientInfo {
        address,
        identity,
        opened: Instant::now(),
        service,
        endpoint: None,
        port,
        is_http2: options.is_grpc,
        listener: None,
    };
    let sent = side_request::send(
        (http, tables),
        SidePurpose::Authorization,
        downstream,
        (&head, vec![body]),
    );
    let problem = match sent.await {
        (Ok(_), response) => match authorizer::decision(options, &head, response) {
            Ok(decision) => return Ok(decision),
            Err(error) => error.to_string(),
        },
        (Err(RequestAbort::Local(error)), _) => error.text,
        (Err(_), _) => ReplyError::Incomplete.to_string(),
    };
    let text = format!("requests are denied because the authorizer {service} fails: {problem}");
    if let Some(Ok(namespace)) = subject.split([' ', '/']).nth(1).map(str::parse) {
        let cause = format!("{namespace} {service}");
        let finding =
            Finding::new("authorizers", FindingLevel::Failed, format!("{subject}: {text}"))
                .with_fix("start it, allow the gateway's calls to it, and check its `protocol`")
                .with_owner(FindingOwner::Namespace(namespace));
        http.shared.metrics.recent_failures.record(cause, finding);
    }
    Err(Rejection::new(Code::ClientDenied, "authorizer_failed", text))
}
