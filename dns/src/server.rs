//! Queries in, answers out, by UDP and TCP.
//!
//! ```text
//!            react                                     finish
//! packet ──▶ not a query: silence
//!            refused: error at once
//!            ours: answers (core::answer once a change), at once
//!            not ours: cache ────────────────────────▶ forwarder, in a task of its own
//! ```
//!
//! Each UDP socket has a thread, which answers what it can at once, so that a name of ours never
//! waits for an upstream. Connections are read by `hickory-server`, datagrams by us: it starts a
//! task for each, which is twice the cost (`docs/decisions/0040-dns-packets-read-by-us.md`).

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use ipnet::IpNet;

use crate::answers::{AnswerCache, ZoneLookup};
use crate::convert::{self, DnsQuery};
use crate::forward::Forwarder;
use crate::metrics::Metrics;
use crate::refusal_log::RefusalLog;
use crate::zone::DnsZone;

mod tcp;
mod udp;

/// Bytes of a message by TCP at most.
const TCP_BYTES_MAX: usize = u16::MAX as usize;

#[derive(Debug)]
pub(crate) struct DnsServer {
    zone: Arc<DnsZone>,
    pub(crate) forwarder: Forwarder,
    /// Who is answered.
    clients: Vec<IpNet>,
    refusal_log: RefusalLog,
    metrics: Arc<Metrics>,
    /// Those that connections share.
    answers: Mutex<AnswerCache>,
}

/// What a packet gets.
#[derive(Debug)]
pub(crate) enum QueryAction {
    Ignore,
    Reply(Vec<u8>),
    Forward(DnsQuery),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DnsTransport {
    Udp,
    Tcp,
}

impl DnsTransport {
    fn limit(self, query: &DnsQuery) -> usize {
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
        let (refusal_log, answers) = (RefusalLog::default(), Mutex::default());
        Self { zone, forwarder, clients, refusal_log, metrics, answers }
    }

    /// As `react_with`, for who has no answers of its own.
    pub(crate) fn handle(
        &self,
        bytes: &[u8],
        source: IpAddr,
        transport: DnsTransport,
    ) -> QueryAction {
        // A panic elsewhere leaves answers that are whole.
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        self.handle_with(&mut answers, bytes, source, transport)
    }

    fn handle_with(
        &self,
        answers: &mut AnswerCache,
        bytes: &[u8],
        source: IpAddr,
        transport: DnsTransport,
    ) -> QueryAction {
        match transport {
            DnsTransport::Udp => self.metrics.udp_queries.inc(),
            DnsTransport::Tcp => self.metrics.tcp_queries.inc(),
        };
        let read = convert::read(bytes);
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
        let limit = transport.limit(&query);
        match answers.find(&self.zone, &query) {
            ZoneLookup::InZone(answer) => {
                self.metrics.zone_answers.inc();
                return QueryAction::Reply(answer.reply(&query, limit, rand::random()));
            }
            ZoneLookup::NotReady => {
                self.metrics.count_refused("no-snapshot");
                return QueryAction::Reply(query.failure());
            }
            ZoneLookup::OutOfZone => {}
        }
        if !query.header.recursion_desired {
            self.metrics.count_refused("no-recursion");
            return QueryAction::Reply(query.refused());
        }
        match self.forwarder.cached(&query) {
            Some(answer) => {
                self.metrics.cached_answers.inc();
                QueryAction::Reply(query.forwarded(&answer, limit))
            }
            None => QueryAction::Forward(query),
        }
    }

    /// What a stranger gets: its own question, without which resolvers take the answer for a broken
    /// one.
    fn refuse(&self, read: Result<DnsQuery, convert::InvalidQuery>, source: IpAddr) -> QueryAction {
        self.metrics.count_refused("client");
        self.refusal_log.log(source);
        let reply = match read {
            Ok(query) => Some(query.refused()),
            // Answers with answers would loop, and go to whom somebody forged.
            Err(refusal) => refusal.reply,
        };
        reply.map_or(QueryAction::Ignore, QueryAction::Reply)
    }

    async fn forward(&self, query: &DnsQuery, source: IpAddr, limit: usize) -> Vec<u8> {
        match self.forwarder.resolve(query, source.to_canonical()).await {
            Ok(answer) => {
                self.metrics.count_answer("upstream");
                query.forwarded(&answer, limit)
            }
            Err(failure) => {
                self.metrics.count_refused(failure.reason());
                tracing::debug!(%failure, "a query was not answered");
                query.failure()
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
