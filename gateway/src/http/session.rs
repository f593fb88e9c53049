//! The response headers of session persistence.
//!
//! The source gateway issues a session's token, but only the destination gateway knows the endpoint
//! in another cluster. It names the endpoint in a response header, which the source gateway
//! removes.

use std::borrow::Cow;

use rialto_gateway_http::head::ResponseHead;
use rialto_routing::choose::affinity::EndpointId;
use rialto_routing::choose::{ServedBy, StickySession};
use rialto_types::resource::route::{HeaderField, HeaderModifier};

use crate::call::EndpointAttempt;
use crate::call::outbound::PeerAttempt;

const ENDPOINT_HEADER: &str = "rialto-endpoint";

/// What one attempt adds to its response, or removes from it, for a session.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SessionHeaders<'a> {
    /// At the destination gateway.
    ReportEndpoint(EndpointId),
    /// At the source gateway. `session` is `None` for other requests with an affinity key, whose
    /// responses name their endpoint too.
    IssueToken { session: Option<&'a StickySession<'a>>, service_port: u16, served: ServedBy<'a> },
}

impl<'a> SessionHeaders<'a> {
    pub(super) fn for_endpoint(
        session: &'a StickySession<'a>,
        service_port: u16,
        attempt: &EndpointAttempt<'a>,
    ) -> Self {
        let served = ServedBy {
            backend: attempt.flow.as_call().operation.backend,
            port: attempt.port,
            cluster: &attempt.tables.local.cluster,
            endpoint: Some(EndpointId::of(attempt.address)),
        };
        Self::IssueToken { session: Some(session), service_port, served }
    }

    pub(super) fn for_peer(
        session: Option<&'a StickySession<'a>>,
        service_port: u16,
        attempt: &PeerAttempt<'a>,
    ) -> Option<Self> {
        let PeerAttempt { chosen, peer, .. } = *attempt;
        let cluster = &peer.cluster;
        let served =
            ServedBy { backend: &chosen.backend, port: chosen.port, cluster, endpoint: None };
        chosen.affinity.map(|_| Self::IssueToken { session, service_port, served })
    }

    fn apply(&self, response: &ResponseHead, changes: &mut HeaderModifier) {
        match *self {
            Self::ReportEndpoint(endpoint) => {
                let value = format!("{:x}", endpoint.number());
                changes.set.push(HeaderField { name: ENDPOINT_HEADER.into(), value });
            }
            Self::IssueToken { session, service_port, served } => {
                changes.remove.push(ENDPOINT_HEADER.into());
                let Some(session) = session else { return };
                let endpoint = served.endpoint.or_else(|| named_endpoint(response));
                let served = ServedBy { endpoint, ..served };
                session.pinned_to(&served, service_port).write_token(changes);
            }
        }
    }
}

/// The changes of a route's filters, followed by those of the session.
pub(super) fn response_changes<'a>(
    filters: Option<&'a HeaderModifier>,
    session: Option<&SessionHeaders<'_>>,
    response: &ResponseHead,
) -> Option<Cow<'a, HeaderModifier>> {
    let Some(session) = session else { return filters.map(Cow::Borrowed) };
    let mut changes = filters.cloned().unwrap_or_default();
    session.apply(response, &mut changes);
    Some(Cow::Owned(changes))
}

fn named_endpoint(response: &ResponseHead) -> Option<EndpointId> {
    let (_, value) = response.headers().end_to_end().find(|(name, _)| *name == ENDPOINT_HEADER)?;
    let number = u64::from_str_radix(std::str::from_utf8(value).ok()?, 16).ok()?;
    Some(EndpointId::from_number(number))
}
