//! Copies of requests for the mirrors that a route names: made of what is kept of a request whose
//! client has been served, so that nobody waits for them.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use rialto_core::retry::{Kind, Retries};
use rialto_core::{authorize, choose};
use rialto_types::id::ServiceName;
use rialto_types::snapshot::Mirror;
use tokio::time::timeout;

use super::Dialler;
use super::attempt::{Ends, Sending};
use super::routed::headers_for_routes;
use crate::call::outbound::Outbound;
use crate::http::alarm::Alarm;
use crate::http::chunks::Chunks;
use crate::http::exchange::{Request, Terms};
use crate::http::head::RequestHead;
use crate::http::side::{Sink, Source};
use crate::http::{Http, policy};
use crate::limits;
use crate::metrics::ReasonLabel;
use crate::observe::Flow;
use crate::shared::{Ask, Tables};

/// Sends each mirror a copy, in a task of its own.
pub(super) fn send_copies<'a>(
    http: &Rc<Http>,
    tables: &Tables,
    dialler: Dialler<'_>,
    mirrors: impl Iterator<Item = &'a Mirror>,
    request: &Request<'_, impl Source>,
) {
    for mirror in mirrors {
        let Some((head, content)) = request.copy() else {
            count(http, "not_kept");
            continue;
        };
        if http.copies.get() >= limits::MIRRORED_REQUESTS_MAX {
            count(http, "too_many");
            continue;
        }
        let snapshot = choose::alone(&tables.snapshot, &mirror.service);
        let copy = Copy {
            tables: Rc::new(Tables { snapshot, ..tables.clone() }),
            address: dialler.address,
            is_http2: dialler.is_http2,
            service: mirror.service.clone(),
            port: mirror.port.unwrap_or(dialler.port),
            head,
            content: Content(content.into_iter()),
        };
        let under_way = UnderWay::new(http);
        http.shared.spawn(async move {
            let http = &under_way.0;
            let is_answered = timeout(limits::MIRROR_TIME_MAX, copy.send(http)).await;
            count(http, if is_answered == Ok(true) { "answered" } else { "failed" });
        });
    }
}

fn count(http: &Http, reason: &'static str) {
    http.shared.metrics().mirrored.get_or_create(&ReasonLabel { reason }).inc();
}

/// Counts a copy for as long as it lives.
struct UnderWay(Rc<Http>);

impl UnderWay {
    fn new(http: &Rc<Http>) -> Self {
        http.copies.set(http.copies.get() + 1);
        Self(Rc::clone(http))
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.copies.set(self.0.copies.get() - 1);
    }
}

/// A request of a client that is served already.
struct Copy {
    tables: Rc<Tables>,
    address: IpAddr,
    is_http2: bool,
    /// The mirror: what it costs is not the service's.
    service: ServiceName,
    port: u16,
    head: Bytes,
    content: Content,
}

impl Copy {
    /// Whether the mirror answered.
    async fn send(mut self, http: &Http) -> bool {
        let Ok(head) = RequestHead::parse(self.head.clone()) else { return false };
        let tables = &self.tables;
        let caller = authorize::local_caller(&tables.snapshot, &tables.local, self.address);
        let service = self.service.clone();
        let mut flow = Flow::near(caller, self.address, service, self.port, rand::random());
        let timer = pin!(Alarm::timer());
        let mut terms = Terms::of(&head, http.limits.get());
        terms.may_switch = false;
        let Self { address, port, is_http2, .. } = self;
        let service = &self.service;
        let dialler = Dialler { address, service, port, is_http2 };
        let headers = headers_for_routes(tables, dialler, &head);
        let kind = choose::Flow::Http(policy::http_request(&head, &headers));
        let draw = rand::random();
        let outbound = Outbound {
            shared: &http.shared,
            flow: &mut flow,
            ask: Ask { service, port, flow: kind, caller: address, draw },
            request: Some(policy::view(&head)),
            routed_by: Some(tables),
            time_max: head.time_max(),
            retries: Retries::new(Kind::Mirror, draw),
        };
        let ends = &mut Ends {
            request: &mut Request::new(&mut self.content, self.head, head.framing()),
            client: &mut Nowhere,
            alarm: &mut Alarm::new(timer),
            lane: &mut None,
        };
        let mut sending = Sending {
            http,
            dialler,
            head: &head,
            terms,
            session: None,
            attempt_time_max: None,
            ends,
        };
        matches!(outbound.run(&mut sending).await, Ok(Ok(_)))
    }
}

/// What was kept of a request's content.
struct Content(std::vec::IntoIter<Bytes>);

impl Source for Content {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        let next = self.0.next();
        let is_open = next.is_some();
        next.into_iter().for_each(|chunk| chunks.push(chunk));
        Ok(is_open)
    }

    /// Nothing comes behind it.
    fn unread(&mut self, _: Bytes) {}

    fn has_unread(&self) -> bool {
        false
    }
}

/// Where the answers go.
struct Nowhere;

impl Sink for Nowhere {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        chunks.clear();
        Ok(())
    }

    fn finish(&mut self) {}

    fn is_abandoned(&mut self) -> bool {
        false
    }
}
