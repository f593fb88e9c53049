//! Request mirroring. A mirror gets a copy of the buffered request after the client has its
//! response, so mirroring never delays the client.

use std::rc::Rc;

use rialto_gateway_http::head::RequestHead;
use rialto_routing::authorize::Operation;
use rialto_routing::choose;
use rialto_types::snapshot::MirrorEntry;

use super::side_request::{self, SidePurpose};
use super::{ClientInfo, Ended, Request, Stage};
use crate::http::{HttpContext, policy, propagation};
use crate::limits;
use crate::metrics::ReasonLabel;
use crate::shared::Tables;

/// Sends a copy of the request to each mirror that a rule has named, each in its own task.
pub(super) struct Mirrors;

impl Stage for Mirrors {
    fn on_end(&self, request: &Request<'_>, ended: &mut Ended<'_>) {
        if ended.outcome.as_ref().is_ok_and(|response| !response.is_denial) {
            request.mirrors.iter().for_each(|(mirror, head)| send(mirror, head, request, ended));
        }
    }
}

fn send(mirror: &MirrorEntry, head: &RequestHead, request: &Request<'_>, ended: &Ended<'_>) {
    let Request { http, tables, downstream, .. } = *request;
    let Some(body) = ended.body else { return count_mirrored(http, "not_kept") };
    if Rc::strong_count(&http.active_mirrors) > limits::MIRRORED_REQUESTS_MAX {
        return count_mirrored(http, "too_many");
    }
    let snapshot = choose::mirror_snapshot(&tables.snapshot, &mirror.service);
    let tables = Rc::new(Tables { snapshot, ..Tables::clone(tables) });
    let tables = tables.confined(ended.flow.services(), &mirror.service);
    let ClientInfo { address, opened, is_http2, .. } = downstream;
    let service = mirror.service.clone();
    let identity = downstream.identity.cloned();
    let port = mirror.port.unwrap_or(downstream.port);
    let body = Vec::from(body);
    // The mirror is another version of the service, and trusts the same headers.
    let operation = Operation { service: downstream.service, ..ended.flow.as_call().operation };
    let identified = policy::with_identity(&http.shared, head, ended.flow, operation);
    let mut head = identified.map_or_else(|| head.clone(), |it| *it);
    propagation::inject(ended.flow, &mut head);
    let active = (Rc::clone(http), Rc::clone(&http.active_mirrors));
    http.shared.flows.spawn(async move {
        let (ref http, _counted) = active;
        let service = &service;
        let downstream = ClientInfo {
            endpoint: None,
            address,
            identity: identity.as_ref(),
            opened,
            service,
            port,
            is_http2,
            listener: None,
        };
        let sent =
            side_request::send((http, &tables), SidePurpose::Mirror, downstream, (&head, body));
        count_mirrored(http, if sent.await.0.is_ok() { "answered" } else { "failed" });
    });
}

fn count_mirrored(http: &HttpContext, reason: &'static str) {
    http.shared.metrics.mirrored.get_or_create(&ReasonLabel { reason }).inc();
}
