//! The DNS server: handles queries over UDP and TCP.
//!
//! ```text
//! packet ──▶ not a query: dropped
//!            refused: immediate error
//!            in the zone: immediate answer (core::answer, cached until the zone changes)
//!            not loaded or imported yet: importer, in its own task
//!            outside the zone: cache ──▶ forwarder, in its own task
//! ```
//!
//! Each UDP socket has a thread that answers inline whatever it can, so that a name in the zone
//! never waits for an upstream. `hickory-server` frames TCP connections and builds the zone's other
//! responses; its task per datagram would double the cost of that fast path (decision 0040).

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use ipnet::IpNet;
use rialto_types::id::ServiceName;

use crate::answers::{AnswerCache, ZoneAnswer, ZoneLookup};
use crate::convert::{self, DnsQuery};
use crate::forward::Forwarder;
use crate::imports::Importer;
use crate::metrics::Metrics;
use crate::refusal_log::RefusalLog;
use crate::zone::DnsZone;

mod records;
mod tcp;
mod udp;
mod unaliased;

use records::ZoneRecords;

/// The maximum size of a message over TCP.
const TCP_BYTES_MAX: usize = u16::MAX as usize;

#[derive(Debug)]
pub(crate) struct DnsServer {
    zone: Arc<DnsZone>,
    pub(crate) forwarder: Forwarder,
    pub(crate) importer: Arc<Importer>,
    /// The client ranges that are served.
    clients: Vec<IpNet>,
    refusal_log: RefusalLog,
    metrics: Arc<Metrics>,
    /// The answer cache that TCP connections and deferred queries share.
    answers: Mutex<AnswerCache<ZoneRecords>>,
}

/// What to do with a packet.
#[derive(Debug)]
pub(crate) enum QueryAction {
    Ignore,
    Reply(Vec<u8>),
    Defer(DeferredQuery),
}

/// A query whose response is not known yet.
#[derive(Debug)]
pub(crate) struct DeferredQuery {
    query: DnsQuery,
    transport: DnsTransport,
    awaited: Awaited,
}

#[derive(Debug)]
enum Awaited {
    FirstSnapshot,
    Import(ServiceName),
    Upstream,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DnsTransport {
    Udp,
    Tcp,
}

impl DnsTransport {
    fn response_limit(self, query: &DnsQuery) -> usize {
        match self {
            DnsTransport::Udp => query.udp_limit(),
            DnsTransport::Tcp => TCP_BYTES_MAX,
        }
    }
}

impl DnsServer {
    pub(crate) fn new(
        zone: Arc<DnsZone>,
        forwarder: Forwarder,
        clients: Vec<IpNet>,
        metrics: Arc<Metrics>,
    ) -> Self {
        let refusal_log = RefusalLog::default();
        let answers = Mutex::default();
        let importer = Arc::new(Importer::new(Arc::clone(&zone)));
        Self { zone, forwarder, importer, clients, refusal_log, metrics, answers }
    }

    /// Like `handle_with`, but uses the shared answer cache.
    pub(crate) fn handle(
        &self,
        bytes: &[u8],
        source: IpAddr,
        transport: DnsTransport,
    ) -> QueryAction {
        // Ignore lock poisoning: a panic cannot leave a partial answer in the cache.
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        self.handle_with(&mut answers, bytes, source, transport)
    }

    fn handle_with(
        &self,
        answers: &mut AnswerCache<impl ZoneAnswer>,
        bytes: &[u8],
        source: IpAddr,
        transport: DnsTransport,
    ) -> QueryAction {
        match transport {
            DnsTransport::Udp => self.metrics.udp_queries.inc(),
            DnsTransport::Tcp => self.metrics.tcp_queries.inc(),
        };
        let read = convert::parse_query(bytes);
        if !self.is_allowed(source) {
            return self.refuse(read, source);
        }
        let query = match read {
            Ok(query) => query,
            Err(refusal) => {
                self.metrics.count_refused(refusal.reason);
                return refusal.reply.map_or(QueryAction::Ignore, QueryAction::Reply);
            }
        };
        let limit = transport.response_limit(&query);
        let defer =
            |query, awaited| QueryAction::Defer(DeferredQuery { query, transport, awaited });
        if unaliased::inner_query(&query).is_some() {
            return defer(query, Awaited::Upstream);
        }
        match answers.get_or_resolve(&self.zone, &self.importer, &query) {
            ZoneLookup::InZone(answer) => {
                self.metrics.zone_answers.inc();
                return QueryAction::Reply(answer.reply(&query, limit, rand::random()));
            }
            ZoneLookup::NotReady => return defer(query, Awaited::FirstSnapshot),
            ZoneLookup::NeedsImport(service) => return defer(query, Awaited::Import(service)),
            ZoneLookup::OutOfZone => {}
        }
        if !query.header.recursion_desired {
            self.metrics.count_refused("no-recursion");
            return QueryAction::Reply(query.refused_response());
        }
        match self.forwarder.cached(&query) {
            Some(answer) => {
                self.metrics.cached_answers.inc();
                QueryAction::Reply(query.relay_response(&answer, limit))
            }
            None => defer(query, Awaited::Upstream),
        }
    }

    /// Refuses a client outside the allowed ranges. The response echoes the question, because
    /// resolvers otherwise treat it as malformed.
    fn refuse(&self, read: Result<DnsQuery, convert::InvalidQuery>, source: IpAddr) -> QueryAction {
        self.metrics.count_refused("client");
        self.refusal_log.log(source);
        let reply = match read {
            Ok(query) => Some(query.refused_response()),
            // Never respond to a response: that could loop, or reflect to a spoofed address.
            Err(refusal) => refusal.reply,
        };
        reply.map_or(QueryAction::Ignore, QueryAction::Reply)
    }

    async fn respond_later(&self, deferred: DeferredQuery, source: IpAddr) -> Vec<u8> {
        let DeferredQuery { query, transport, mut awaited } = deferred;
        let limit = transport.response_limit(&query);
        if let Awaited::FirstSnapshot = awaited {
            self.importer.wait_for_snapshot().await;
            awaited = match self.answer_from_zone(&query, limit) {
                Ok(response) => return response,
                Err(next) => next,
            };
        }
        let reason = match awaited {
            Awaited::Upstream => return self.forward(&query, source, limit).await,
            Awaited::FirstSnapshot => "no-snapshot",
            Awaited::Import(service) => {
                if self.importer.import(service).await
                    && let Ok(response) = self.answer_from_zone(&query, limit)
                {
                    return response;
                }
                "no-import"
            }
        };
        self.metrics.count_refused(reason);
        query.servfail_response()
    }

    fn answer_from_zone(&self, query: &DnsQuery, limit: usize) -> Result<Vec<u8>, Awaited> {
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        match answers.get_or_resolve(&self.zone, &self.importer, query) {
            ZoneLookup::InZone(answer) => {
                self.metrics.zone_answers.inc();
                Ok(answer.reply(query, limit, rand::random()))
            }
            ZoneLookup::NotReady => Err(Awaited::FirstSnapshot),
            ZoneLookup::NeedsImport(service) => Err(Awaited::Import(service)),
            ZoneLookup::OutOfZone => Err(Awaited::Upstream),
        }
    }

    async fn forward(&self, query: &DnsQuery, source: IpAddr, limit: usize) -> Vec<u8> {
        let inner = unaliased::inner_query(query);
        match self.forwarder.resolve(inner.as_ref().unwrap_or(query), source.to_canonical()).await {
            Ok(answer) => {
                self.metrics.count_answer("upstream");
                match inner {
                    Some(_) => unaliased::response(query, &answer, limit),
                    None => query.relay_response(&answer, limit),
                }
            }
            Err(failure) => {
                self.metrics.count_refused(failure.reason());
                tracing::debug!(%failure, "a query was not answered");
                query.servfail_response()
            }
        }
    }

    fn is_allowed(&self, source: IpAddr) -> bool {
        let source = source.to_canonical();
        self.clients.iter().any(|range| range.contains(&source))
    }
}

#[cfg(test)]
mod tests;
