//! Holds a request until an external authorizer has allowed it. Every failure denies.

use std::borrow::Cow;

use bytes::Bytes;
use rialto_gateway_http::authorizer::{self, Decision, ReplyError};
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::RequestHead;
use rialto_types::authorizer::AuthorizerOptions;
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::resource::route::HeaderModifier;
use tokio::time::timeout;

use super::side_request::{self, SidePurpose};
use super::{ClientInfo, Request, RequestAbort, RequestIo, RouteResponse, Step};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{LocalResponse, propagation};
use crate::limits;
use crate::observe::FlowInfo;

/// The `reason` label if an authorizer gives no decision.
pub(crate) const AUTHORIZER_FAILED: &str = "authorizer_failed";

/// An authorizer, and the head that it is asked about.
#[derive(Debug)]
pub(crate) struct Authorization<'a> {
    pub(crate) service: ServiceName,
    pub(crate) port: u16,
    pub(crate) options: &'a AuthorizerOptions,
    pub(crate) asked: &'a RequestHead,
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
                self.edit_head(|head| {
                    head.remove_headers(|name| name.eq_ignore_ascii_case(b"expect"))
                });
            }
            let read =
                timeout(self.http.limits.get().body_idle_timeout, io.request.read_ahead()).await;
            let read = read.map_err(|_| RequestAbort::Local(LocalResponse::request_timeout()))?;
            body = authorizer::unframe(framing, read?)?.0;
        }
        match self.ask(&authorization, body, flow).await? {
            Decision::Allow { request, response } => {
                self.apply_grant(&request, response);
                Ok(())
            }
            Decision::Deny { status, mut headers, body } => {
                flow.record_failure(Code::ClientDenied, "authorizer_denied");
                // A browser shows a page the denial only with the route's CORS headers.
                if let Some(changes) = &self.response_headers {
                    headers.retain(|field| !changes.replaces(field.name.as_bytes()));
                    headers.extend(changes.headers_to_write().cloned());
                }
                Err(RequestAbort::Route(RouteResponse { status, headers, body }))
            }
        }
    }

    async fn ask(
        &self,
        &Authorization { ref service, port, options, asked }: &Authorization<'_>,
        body: Vec<u8>,
        flow: &FlowInfo,
    ) -> Result<Decision, RequestAbort> {
        let (mut head, body) = authorizer::request(options, asked, self.downstream.address, body)?;
        propagation::inject(flow, &mut head);
        let downstream = ClientInfo {
            service,
            port,
            is_http2: options.is_grpc,
            listener: None,
            ..self.downstream
        };
        let sent = side_request::send(
            (self.http, self.tables),
            SidePurpose::Authorization,
            downstream,
            (&head, vec![body]),
        );
        let problem = match timeout(limits::AUTHORIZER_TIME_MAX, sent).await {
            Ok((Ok(_), response)) => match authorizer::decision(options, &head, response) {
                Ok(decision) => return Ok(decision),
                Err(error) => error.to_string(),
            },
            Ok((Err(RequestAbort::Local(error)), _)) => error.text,
            Ok((Err(_), _)) => ReplyError::Incomplete.to_string(),
            Err(_) => format!("no response within {:?}", limits::AUTHORIZER_TIME_MAX),
        };
        let text = format!("requests are denied because the authorizer {service} fails: {problem}");
        Err(RequestAbort::Local(LocalResponse::new(Code::ClientDenied, AUTHORIZER_FAILED, text)))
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
