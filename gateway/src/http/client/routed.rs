//! A request as one service's route makes it: filters, session, retries and mirrors. The service
//! that the client dialled and the fallback that stands in for it both pass here.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use rialto_core::choose::{self, Changes};
use rialto_core::retry::{Kind, Retries};
use rialto_wire::identity;

use super::attempt::{Ended, Ends, Sending};
use super::changes::{changes, of_request, own_answer};
use super::{Dialler, default_host, mirror};
use crate::call::outbound::Outbound;
use crate::http::answer::Answer;
use crate::http::exchange::{Response, Terms};
use crate::http::head::RequestHead;
use crate::http::policy::{self, http_request};
use crate::http::side::{Sink, Source};
use crate::http::{Http, hop};
use crate::observe::Flow;
use crate::shared::{Ask, Tables};

pub(super) struct Routed<'a> {
    pub(super) http: &'a Rc<Http>,
    pub(super) tables: &'a Rc<Tables>,
    pub(super) dialler: Dialler<'a>,
    /// As it came: the route is found by this.
    asked: &'a RequestHead,
    headers: Vec<(&'a str, &'a [u8])>,
    changes: Option<Changes<'a>>,
    /// Parsed again after the filters, so that policies judge what the service gets.
    changed: Option<RequestHead>,
}

impl<'a> Routed<'a> {
    /// Applies the route's filters, and gives the headers as they are sent on.
    pub(super) fn new(
        http: &'a Rc<Http>,
        tables: &'a Rc<Tables>,
        dialler: Dialler<'a>,
        asked: &'a RequestHead,
    ) -> Result<(Self, Bytes), Ended> {
        let headers = headers_for_routes(tables, dialler, asked);
        let request = http_request(asked, &headers);
        let changes = changes(tables, dialler, request);
        if let Some(own) = own_answer(tables, dialler, changes.as_ref(), (asked, request)) {
            return Err(Ended::Own(own));
        }
        let default_host = default_host(asked, dialler.service);
        let mut bytes = BytesMut::new();
        let filters = changes.map(|it| of_request(&it, asked)).unwrap_or_default();
        hop::write_request(asked, default_host.as_bytes(), &filters, &mut bytes);
        let bytes = bytes.freeze();
        let changed =
            changes.filter(Changes::has_request).map(|_| RequestHead::parse(bytes.clone()));
        let changed = changed.transpose().map_err(|it| Ended::Answer(Answer::of_defect(it)))?;
        Ok((Self { http, tables, dialler, asked, headers, changes, changed }, bytes))
    }

    /// As the service gets it.
    pub(super) fn head(&self) -> &RequestHead {
        self.changed.as_ref().unwrap_or(self.asked)
    }

    /// Sends the request through the outbound loop, and to the service's fallback if nobody can
    /// serve it. `terms` are the client's, with the response filters of a route passed before.
    pub(super) async fn send<R: Source, W: Sink>(
        &self,
        flow: &mut Flow,
        terms: Terms<'_>,
        ends: &mut Ends<'_, '_, '_, R, W>,
    ) -> Result<Response, Ended> {
        let Self { http, tables, dialler, changes, .. } = *self;
        let head = self.head();
        let request = http_request(self.asked, &self.headers);
        let draw = rand::random();
        let session = changes.and_then(|it| it.session(&request, identity::now(), draw));
        let mut filters = changes.and_then(|it| it.response_fields(&request));
        if let (Some(own), Some(outer)) = (&mut filters, terms.changes) {
            own.to_mut().append(outer);
        }
        let terms = Terms { changes: filters.as_deref().or(terms.changes), ..terms };
        let budget = http.budget.of(tables.view(), dialler.service);
        budget.deposit();
        let route = changes.and_then(|it| it.retry());
        let kind = Kind::Request { is_idempotent: head.is_idempotent(), route, budget };
        let ask = Ask {
            service: dialler.service,
            port: dialler.port,
            flow: choose::Flow::Http(request),
            caller: dialler.address,
            draw: session.map_or(draw, |session| session.draw()),
        };
        let outbound = Outbound {
            shared: &http.shared,
            flow: &mut *flow,
            ask,
            request: Some(policy::view(head)),
            routed_by: Some(tables),
            time_max: head.time_max(),
            retries: Retries::new(kind, draw),
        };
        let attempt_time_max = changes.and_then(|it| it.attempt_timeout());
        let mut sending = Sending {
            http,
            dialler,
            head,
            terms,
            session: session.as_ref(),
            attempt_time_max,
            ends: &mut *ends,
        };
        let sent = outbound.run(&mut sending).await;
        let mut result = sent.unwrap_or_else(|stopped| Err(Ended::of(stopped, flow)));
        if let Err(Ended::Answer(answer)) = result {
            result = Box::pin(self.fall_back(answer, flow, terms, ends)).await;
        }
        ends.request.consume_unread().await;
        match (&mut result, changes) {
            (Err(Ended::Answer(answer)), Some(changes)) if answer.fields.is_empty() => {
                answer.fields = changes.own_fields(&request);
            }
            (Ok(_), Some(changes)) => {
                mirror::send_copies(http, tables, dialler, changes.mirrors(draw), ends.request);
            }
            (_, _) => {}
        }
        result
    }
}

/// Only routes and load balancing look at headers, and most services have neither.
pub(super) fn headers_for_routes<'a>(
    tables: &Tables,
    dialler: Dialler<'_>,
    head: &'a RequestHead,
) -> Vec<(&'a str, &'a [u8])> {
    let snapshot = &tables.snapshot;
    let service = dialler.service;
    if !snapshot.routes.contains_key(service) && !snapshot.traffic.contains_key(service) {
        return Vec::new();
    }
    head.fields().end_to_end().collect()
}
