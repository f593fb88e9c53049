//! Fallback for an unavailable service: another service or a static response takes its place.
//!
//! A request to a fallback service is a normal call to that service, so its routes and all its
//! policies apply. The access policies and rate limits of the original service apply too.

use std::pin::pin;
use std::time::Instant;

use rialto_core::authorize::{Call, Operation};
use rialto_core::runtime::GatewayView;
use rialto_core::{admission, fallback};
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::FallbackEntry;

use super::ClientInfo;
use super::attempt::{RequestAbort, RequestIo};
use super::routed::RoutedRequest;
use crate::call::{RequestView, permit, token_without_key};
use crate::http::exchange::{RequestOptions, Response};
use crate::http::local_response::LocalResponse;
use crate::http::propagation;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::observe::FlowInfo;

impl RoutedRequest<'_> {
    /// Replaces the gateway's error response with the fallback's, if there is one. Fallbacks do not
    /// chain.
    pub(super) async fn fall_back<R: ChunkSource, W: ChunkSink>(
        &self,
        error: LocalResponse,
        request: RequestView<'_>,
        flow: &mut FlowInfo,
        options: RequestOptions<'_>,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Result<Response, RequestAbort> {
        let shared = &self.http.shared;
        let service = self.downstream.service;
        let caller = &flow.caller.clone();
        let operation = Operation { service, backend: service, http: Some(request.http) };
        let call = Call { caller, operation, headers: Some(self.head()) };
        let denial = shared.tables.with(|it| {
            fallback::configured(&it.snapshot, service, error.code)?;
            admission::check_access(&it.snapshot, &call).err()
        });
        // Only this gateway can authorize the fallback, and it may not have the keys yet.
        if let Some(token) = denial.and_then(|it| token_without_key(request.token, &it)) {
            token.wait_for_keys().await;
        }
        let checked = shared.tables.snapshots.count();
        let tables = shared.tables.current();
        let entry = fallback::find(&tables.snapshot, caller, &operation, error.code);
        match entry.filter(|_| !flow.has_fallen_back()) {
            Some(FallbackEntry::Service(other)) if io.request.can_replay() => {
                flow.audit_access(&call, shared);
                let admitted = admission::admit_fallback(tables.view(), &call, Instant::now());
                admitted.map_err(|rejection| RequestAbort::Local(rejection.into()))?;
                let check = |view: GatewayView<'_>| admission::check_access(view.snapshot, &call);
                let sent = {
                    let sending = pin!(self.send_to_fallback(other, flow, options, io));
                    permit::until_revoked(shared, checked, request.token, check, sending).await
                };
                match sent {
                    Err(abort) => Err(RequestAbort::from_abort(abort, flow)),
                    // The caller requested the original service, so it gets that service's error.
                    Ok(Err(RequestAbort::Local(second))) if is_unavailable(&second) => {
                        Err(RequestAbort::Local(error))
                    }
                    Ok(result) => result,
                }
            }
            Some(FallbackEntry::Answer(response)) if !self.head().is_grpc() => {
                Err(RequestAbort::Local(error.with_fallback(response)))
            }
            Some(FallbackEntry::Service(_) | FallbackEntry::Answer(_)) | None => {
                Err(RequestAbort::Local(error))
            }
        }
    }

    async fn send_to_fallback<R: ChunkSource, W: ChunkSink>(
        &self,
        service: &ServiceName,
        flow: &mut FlowInfo,
        options: RequestOptions<'_>,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Result<Response, RequestAbort> {
        flow.set_fallback(service.clone());
        let downstream = ClientInfo { service, ..self.downstream };
        let (mut routed, head) =
            RoutedRequest::new(self.http, self.tables, downstream, self.head())?;
        routed.edge_rule = self.edge_rule;
        io.request.replace_head(head);
        propagation::inject(flow, io.request);
        routed.send(flow, options, io).await
    }
}

/// Whether the error means that the service could not be tried at all.
fn is_unavailable(error: &LocalResponse) -> bool {
    matches!(error.code, Code::NoHealthyEndpoint | Code::NotExported | Code::RouteWithoutBackend)
}
