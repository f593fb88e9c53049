//! A request that nobody can serve: another service or a static response stands in.
//!
//! A request to a fallback service is a call of that service: its routes and all its policies
//! apply. The access policies and rate limits of the service that was dialled apply, too.

use std::pin::pin;
use std::time::Instant;

use rialto_core::admission;
use rialto_core::authorize::{Call, Operation};
use rialto_core::fallback;
use rialto_core::runtime::GatewayView;
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::FallbackEntry;

use super::Dialler;
use super::attempt::{Ended, Ends};
use super::routed::Routed;
use crate::call::permit;
use crate::http::answer::Answer;
use crate::http::exchange::{Response, Terms};
use crate::http::policy::http_request;
use crate::http::side::{Sink, Source};
use crate::http::traced;
use crate::observe::Flow;

impl Routed<'_> {
    /// What the caller gets instead of the gateway's `answer`. A fallback has no fallback.
    pub(super) async fn fall_back<R: Source, W: Sink>(
        &self,
        answer: Answer,
        flow: &mut Flow,
        terms: Terms<'_>,
        ends: &mut Ends<'_, '_, '_, R, W>,
    ) -> Result<Response, Ended> {
        let shared = &self.http.shared;
        let service = self.dialler.service;
        let caller = &flow.caller().clone();
        let http = Some(http_request(self.head(), &[]));
        let operation = Operation { service, backend: service, http };
        let checked = shared.snapshots().count();
        let tables = shared.tables();
        let stand_in = fallback::of(&tables.snapshot, caller, &operation, answer.code);
        match stand_in.filter(|_| !flow.has_fallen_back()) {
            Some(FallbackEntry::Service(other)) if ends.request.can_repeat() => {
                let call = Call { caller, operation, headers: Some(self.head()) };
                let admitted = admission::admit_fallback(tables.view(), &call, Instant::now());
                admitted.map_err(|rejection| Ended::Answer(rejection.into()))?;
                let check = |view: GatewayView<'_>| admission::check_access(view.snapshot, &call);
                let sent = {
                    let sending = pin!(self.send_to(other, flow, terms, ends));
                    permit::until_revoked(shared, checked, check, sending).await
                };
                match sent {
                    Err(stopped) => Err(Ended::of(stopped, flow)),
                    // The caller asked for the first service, and wants to know why that is down.
                    Ok(Err(Ended::Answer(second))) if is_unserved(&second) => {
                        Err(Ended::Answer(answer))
                    }
                    Ok(result) => result,
                }
            }
            Some(FallbackEntry::Answer(stated)) if !self.head().is_grpc() => {
                Err(Ended::Answer(answer.replaced_by(stated)))
            }
            Some(FallbackEntry::Service(_) | FallbackEntry::Answer(_)) | None => {
                Err(Ended::Answer(answer))
            }
        }
    }

    async fn send_to<R: Source, W: Sink>(
        &self,
        service: &ServiceName,
        flow: &mut Flow,
        terms: Terms<'_>,
        ends: &mut Ends<'_, '_, '_, R, W>,
    ) -> Result<Response, Ended> {
        flow.falls_back_to(service.clone());
        let dialler = Dialler { service, ..self.dialler };
        let (routed, head) = Routed::new(self.http, self.tables, dialler, self.head())?;
        ends.request.replace_head(head);
        traced::tell(flow, ends.request);
        routed.send(flow, terms, ends).await
    }
}

/// Whether a service could not be tried at all.
fn is_unserved(answer: &Answer) -> bool {
    matches!(answer.code, Code::NoHealthyEndpoint | Code::NotExported | Code::RouteWithoutBackend)
}
