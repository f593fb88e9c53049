//! Fallback for an unavailable service: another service or a static response takes its place.
//!
//! A request to a fallback service is a normal call to that service, so its routes and all its
//! policies apply. The access policies and rate limits of the original service apply too.

use std::borrow::Cow;

use rialto_gateway_rpc::wrap::is_call;
use rialto_routing::admission::{self, RateLimitCharge};
use rialto_routing::authorize::{Call, Operation};
use rialto_routing::failure::fallback;
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::FallbackEntry;

use super::attempt::OutboundRequest;
use super::{Outcome, Request, RequestAbort, Stage, Step};
use crate::call::RequestView;
use crate::call::permit::{AdmissionRequest, Revocation, ServedBy};
use crate::http::local_response::LocalResponse;
use crate::http::policy;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::jwt::RequestToken;
use crate::observe::FlowInfo;
use crate::shared::Tables;

/// The first stage of a request to a fallback service.
struct Fallback<'a> {
    service: &'a ServiceName,
    /// The call to the original service, which has admitted it.
    admitted: AdmissionRequest<'a>,
}

impl Stage for Fallback<'_> {
    fn on_request<'a>(&'a self, request: &mut Request<'a>, flow: &mut FlowInfo) -> Step {
        let AdmissionRequest { shared, call, .. } = self.admitted;
        if let Some(identified) = policy::with_identity(shared, request.head, flow, call.operation)
        {
            request.edit_head(|head| *head = *identified);
        }
        flow.set_fallback(self.service.clone());
        request.downstream.service = self.service;
        Ok(())
    }

    fn recheck(&self, _: &Request<'_>, tables: &Tables) -> Result<(), Revocation> {
        Ok(admission::check_access(&tables.snapshot, self.admitted.call)?)
    }

    fn token(&self) -> Option<&RequestToken<'_>> {
        self.admitted.token
    }
}

impl<R: ChunkSource, W: ChunkSink> OutboundRequest<'_, '_, '_, '_, R, W> {
    /// Replaces the gateway's error response with the fallback's, if there is one. Fallbacks do not
    /// chain.
    pub(super) async fn fall_back(
        &mut self,
        error: LocalResponse,
        view: RequestView<'_>,
        rate_charge: RateLimitCharge,
        flow: &mut FlowInfo,
    ) -> Outcome {
        let original = self.staged;
        let shared = &original.http.shared;
        let service = original.downstream.service;
        let tables = shared.tables.current();
        let entry = fallback::configured(&tables.snapshot, service, error.code);
        let entry = entry.filter(|entry| match entry {
            FallbackEntry::Service(_) => self.io.request.can_replay(),
            FallbackEntry::Answer(_) => !original.head.is_grpc() && !is_call(original.head),
        });
        let Some(entry) = entry.filter(|_| !flow.has_fallen_back()) else {
            return Err(RequestAbort::Local(error));
        };
        let operation = Operation { service, backend: service, http: Some(view.http) };
        let call = &Call { caller: &flow.caller.clone(), operation, headers: Some(view.headers) };
        let admitted =
            AdmissionRequest { shared, call, transport: Transport::Tcp, token: view.token };
        if let Err(abort) = admitted.admit(self, flow, ServedBy::Fallback(rate_charge), None).await
        {
            return Err(RequestAbort::from_abort(abort, flow));
        }
        let stage = match entry {
            FallbackEntry::Service(service) => Fallback { service, admitted },
            FallbackEntry::Answer(fixed) => {
                return Err(RequestAbort::Local(error.with_fallback(fixed)));
            }
        };
        let confined = original.tables.confined(flow.services(), stage.service);
        let mut request = Request {
            tables: &confined,
            first: Some(&stage),
            matched_headers: Vec::new(),
            providers: Vec::new(),
            response_headers: original.response_headers.as_deref().map(Cow::Borrowed),
            mirrors: Vec::new(),
            authorization: None,
            wasm_filters: Vec::new(),
            ..*original
        };
        match request.run(flow, self.io).await {
            // The caller requested the original service, so it gets that service's error.
            Err(RequestAbort::Local(second)) if is_unavailable(&second) => {
                Err(RequestAbort::Local(error))
            }
            outcome => outcome,
        }
    }
}

/// Whether the error means that the service could not be tried at all.
fn is_unavailable(error: &LocalResponse) -> bool {
    matches!(error.code, Code::NoHealthyEndpoint | Code::NotExported | Code::RouteWithoutBackend)
}
