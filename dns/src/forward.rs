//! Forwards queries for names outside the zone to upstream resolvers, and caches the responses.
//!
//! ```text
//! query -> cache -> (same query in flight? wait for it) -> upstream 1, 2, 3 -> cache -> response
//! ```
//!
//! Identical queries share one upstream query. That also breaks forwarding loops: a query that
//! returns to this proxy through other resolvers waits for itself until it times out, and is not
//! amplified. Responses are relayed as bytes, so new record types need no change here.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use crate::limits;
use arc_swap::ArcSwap;
use rialto_types::error::Chain;
use rialto_wire::starvation::timeout;
use tokio::sync::{Semaphore, watch};

use crate::config::Upstream;
use crate::convert::DnsQuery;
use crate::metrics::Metrics;
use crate::packet::{self, code};
use crate::sources::SourceLimiter;

mod cache;
mod tls;
mod upstream;

use cache::Cache;
use tls::DotClient;

/// A complete upstream response.
pub(crate) type ResponseBytes = Arc<Vec<u8>>;

/// Resolves queries through the upstream resolvers.
#[derive(Debug)]
pub(crate) struct Forwarder {
    upstreams: ArcSwap<Vec<Upstream>>,
    tls: DotClient,
    /// The upstream that responded last, so that a dead one costs one timeout instead of one per
    /// query.
    preferred: AtomicUsize,
    /// Consecutive queries to which no upstream responded.
    unanswered: AtomicUsize,
    cache: Mutex<Cache>,
    in_flight: Mutex<HashMap<QueryKey, watch::Receiver<Option<ForwardResult>>>>,
    permits: Semaphore,
    per_source: SourceLimiter,
    metrics: Arc<Metrics>,
}

type ForwardResult = Result<ResponseBytes, ForwardError>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ForwardError {
    #[error("no upstream resolver is configured")]
    NoUpstream,
    #[error("no upstream resolver answered")]
    Upstream,
    #[error("too many queries wait for upstream resolvers")]
    Overloaded,
    #[error("too many queries of this client wait for upstream resolvers")]
    SourceOverloaded,
}

impl ForwardError {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            ForwardError::NoUpstream => "no-upstream",
            ForwardError::Upstream => "upstream",
            ForwardError::Overloaded => "crowded",
            ForwardError::SourceOverloaded => "crowded-source",
        }
    }
}

/// The key for caching and deduplication: the lower-case question and the flags that affect the
/// response.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct QueryKey {
    question: Vec<u8>,
    has_edns: bool,
    dnssec_ok: bool,
    checking_disabled: bool,
}

impl QueryKey {
    fn of(query: &DnsQuery) -> Self {
        let mut question = Vec::new();
        query.write_cache_key(&mut question);
        Self {
            question,
            has_edns: query.edns.is_some(),
            dnssec_ok: query.edns.is_some_and(|edns| edns.dnssec_ok),
            checking_disabled: query.header.checking_disabled,
        }
    }
}

impl Forwarder {
    pub(crate) fn new(upstreams: Vec<Upstream>, metrics: Arc<Metrics>) -> Self {
        Self {
            upstreams: ArcSwap::from_pointee(upstreams),
            tls: DotClient::default(),
            preferred: AtomicUsize::new(0),
            unanswered: AtomicUsize::new(0),
            cache: Mutex::default(),
            in_flight: Mutex::default(),
            permits: Semaphore::new(limits::DNS_FORWARDS_MAX),
            per_source: SourceLimiter::new(limits::DNS_FORWARDS_PER_SOURCE_MAX),
            metrics,
        }
    }

    pub(crate) fn upstreams(&self) -> Arc<Vec<Upstream>> {
        self.upstreams.load_full()
    }

    /// Whether no upstream has responded to several queries in a row; one lost packet is not
    /// enough.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.unanswered.load(Ordering::Relaxed) >= limits::DNS_UNANSWERED_MAX
    }

    pub(crate) fn set_upstreams(&self, upstreams: Vec<Upstream>) {
        self.upstreams.store(Arc::new(upstreams));
    }

    /// The cached response, unless it has expired.
    pub(crate) fn cached(&self, query: &DnsQuery) -> Option<ResponseBytes> {
        lock(&self.cache).get(&QueryKey::of(query), Instant::now())
    }

    /// Forwards a query, or waits for an identical one that is in flight.
    pub(crate) async fn resolve(&self, query: &DnsQuery, source: IpAddr) -> ForwardResult {
        let _permit = self.permits.try_acquire().map_err(|_| ForwardError::Overloaded)?;
        let _source = self.per_source.try_acquire(source).ok_or(ForwardError::SourceOverloaded)?;
        let key = QueryKey::of(query);
        loop {
            match self.join_in_flight(&key) {
                InFlightRole::Leader(announce) => {
                    let leader = InFlightGuard { forwarder: self, key: &key };
                    let outcome = self.query_upstreams(query).await;
                    if let Ok(answer) = &outcome {
                        lock(&self.cache).insert(key.clone(), answer, Instant::now());
                    }
                    drop(leader);
                    announce.send_replace(Some(outcome.clone()));
                    return outcome;
                }
                InFlightRole::Follower(mut outcome) => {
                    // If the leader is cancelled, it sends no result; loop to elect another.
                    if let Ok(outcome) = outcome.wait_for(Option::is_some).await
                        && let Some(outcome) = outcome.clone()
                    {
                        return outcome;
                    }
                }
            }
        }
    }

    fn join_in_flight(&self, key: &QueryKey) -> InFlightRole {
        let mut in_flight = lock(&self.in_flight);
        if let Some(outcome) = in_flight.get(key) {
            return InFlightRole::Follower(outcome.clone());
        }
        let (announce, outcome) = watch::channel(None);
        in_flight.insert(key.clone(), outcome);
        InFlightRole::Leader(announce)
    }

    async fn query_upstreams(&self, query: &DnsQuery) -> ForwardResult {
        let upstreams = self.upstreams();
        let count = upstreams.len();
        if count == 0 {
            return Err(ForwardError::NoUpstream);
        }
        let first = self.preferred.load(Ordering::Relaxed);
        let mut failed_answer = None;
        for offset in 0..count {
            let index = (first + offset) % count;
            let upstream = &upstreams[index];
            match self.exchange(upstream, query).await {
                // This resolver is up but returned an error, so try the next one.
                Ok(answer) if is_failure(&answer) => failed_answer = Some(Arc::new(answer)),
                Ok(answer) => {
                    self.unanswered.store(0, Ordering::Relaxed);
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(Arc::new(answer));
                }
                Err(error) => {
                    self.metrics.count_upstream_error(error.reason());
                    let error = Chain(&error);
                    tracing::debug!(%upstream, %error, "an upstream did not answer");
                }
            }
        }
        if failed_answer.is_some() {
            self.unanswered.store(0, Ordering::Relaxed);
        } else {
            self.unanswered.fetch_add(1, Ordering::Relaxed);
        }
        failed_answer.ok_or(ForwardError::Upstream)
    }

    async fn exchange(&self, to: &Upstream, query: &DnsQuery) -> Result<Vec<u8>, upstream::Error> {
        let answer = async {
            match &to.name {
                Some(name) => self.tls.query(to, name, query).await,
                None => upstream::exchange(to.address, query, &self.metrics).await,
            }
        };
        timeout(limits::DNS_FORWARD_TIMEOUT, answer).await.map_err(|_| upstream::Error::Timeout)?
    }
}

fn is_failure(answer: &[u8]) -> bool {
    let code = packet::header(answer).map(|header| header.code);
    matches!(code, Some(code::SERVER_FAILURE | code::REFUSED | code::NOT_IMPLEMENTED))
}

enum InFlightRole {
    Leader(watch::Sender<Option<ForwardResult>>),
    Follower(watch::Receiver<Option<ForwardResult>>),
}

/// Removes its query from the in-flight map when dropped, including on cancellation.
struct InFlightGuard<'a> {
    forwarder: &'a Forwarder,
    key: &'a QueryKey,
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        lock(&self.forwarder.in_flight).remove(self.key);
    }
}

/// Ignores lock poisoning: a panic cannot leave these maps half updated.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
