//! Fetches the APIs that this cluster's exports name, for the API catalog.
//!
//! ```text
//! control plane ── sources ──▶ fetch from one endpoint ──▶ operations ──▶ control plane
//!                local table ──▶ ┘
//! ```
//!
//! All are fetched once in every interval, so that the results are sent together. A service is
//! fetched sooner if its endpoints change, and a few times after a failure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use rialto_types::api::catalog::{ApiListing, ApiSources, FetchedApi, FetchedApis};
use rialto_types::id::ServiceName;
use rialto_types::local::{LocalEndpoint, LocalTable};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::api_source::ApiSource;
use rialto_wire::endpoint_tls::EndpointConnector;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::events::sleep_until;
use crate::limits;

mod error;
mod fetch;
mod grpc;

use error::FetchError;

/// Connects the control plane session with the task that fetches.
#[derive(Debug, Clone, Default)]
pub struct ApiChannels {
    pub(crate) sources: watch::Sender<ApiSources>,
    /// Updated after every message in `sources`, so that a new session gets everything.
    pub(crate) fetched: watch::Sender<ApiResults>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ApiResults(BTreeMap<ServiceName, ApiResult>);

#[derive(Debug, Clone)]
struct ApiResult {
    source: ApiSource,
    listing: Option<(Instant, Arc<ApiListing>)>,
    error: Option<String>,
}

impl ApiResults {
    pub(crate) fn to_report(&self, now: Instant) -> FetchedApis {
        let report = |(service, result): (&ServiceName, &ApiResult)| {
            let age = result.listing.as_ref().map(|(at, _)| now.saturating_duration_since(*at));
            let fetched = FetchedApi {
                source: result.source.clone(),
                listing: result.listing.as_ref().map(|(_, it)| ApiListing::clone(it)),
                age_ms: u64::try_from(age.unwrap_or_default().as_millis()).unwrap_or(u64::MAX),
                error: result.error.clone(),
            };
            (service.clone(), fetched)
        };
        self.0.iter().map(report).collect()
    }
}

struct Entry {
    result: ApiResult,
    /// The size of the listing as JSON.
    bytes: usize,
    /// As they were at the last attempt.
    endpoints: Option<Arc<[LocalEndpoint]>>,
    started: Option<Instant>,
    due: Option<Instant>,
    is_running: bool,
    /// In a row. Each moves on to another endpoint.
    failures: u32,
}

type Attempt = (ServiceName, ApiSource, Result<ApiListing, FetchError>);

#[derive(Default)]
struct Fetcher {
    entries: BTreeMap<ServiceName, Entry>,
    attempts: JoinSet<Attempt>,
    connector: EndpointConnector,
}

/// Runs until dropped.
pub(crate) async fn run(
    channels: ApiChannels,
    mut tables: watch::Receiver<Option<Arc<LocalTable>>>,
) {
    let mut sources = channels.sources.subscribe();
    let mut fetcher = Fetcher::default();
    fetcher.set_sources(&sources.borrow_and_update(), Instant::now());
    let mut next_round = Instant::now() + limits::API_FETCH_INTERVAL;
    let mut next_report = Instant::now();
    let mut has_news = false;
    loop {
        let table = tables.borrow_and_update().clone();
        let due = table.and_then(|table| fetcher.start_due(&table, Instant::now()));
        tokio::select! {
            Ok(()) = sources.changed() => {
                fetcher.set_sources(&sources.borrow_and_update(), Instant::now());
                has_news = true;
            }
            Ok(()) = tables.changed(), if !fetcher.entries.is_empty() => {}
            Some(attempt) = fetcher.attempts.join_next() => if let Ok(attempt) = attempt {
                fetcher.handle_attempt(attempt, Instant::now());
                has_news = true;
            },
            () = sleep_until(due) => {}
            () = sleep_until(Some(next_round)) => {
                let now = Instant::now();
                next_round = now + limits::API_FETCH_INTERVAL;
                for entry in fetcher.entries.values_mut() {
                    entry.due.get_or_insert(now);
                }
            }
            () = sleep_until(has_news.then_some(next_report)) => {
                (has_news, next_report) = (false, Instant::now() + limits::API_REPORT_GAP);
                let results = fetcher.entries.iter();
                let results = results.map(|(name, it)| (name.clone(), it.result.clone()));
                channels.fetched.send_replace(ApiResults(results.collect()));
            }
        }
    }
}

impl Fetcher {
    fn set_sources(&mut self, sources: &ApiSources, now: Instant) {
        let mut previous = std::mem::take(&mut self.entries);
        for (service, source) in sources.iter().take(limits::APIS_PER_CLUSTER_MAX) {
            let kept = previous.remove(service).filter(|it| it.result.source == *source);
            let entry = kept.unwrap_or_else(|| Entry {
                result: ApiResult { source: source.clone(), listing: None, error: None },
                bytes: 0,
                endpoints: None,
                started: None,
                due: Some(now),
                is_running: false,
                failures: 0,
            });
            self.entries.insert(service.clone(), entry);
        }
    }

    /// Starts the attempts that have waited longest. Returns when the next one can start.
    fn start_due(&mut self, table: &LocalTable, now: Instant) -> Option<Instant> {
        let mut waiting = Vec::new();
        for (service, entry) in self.entries.iter_mut().filter(|(_, it)| !it.is_running) {
            if let Some(started) = entry.started
                && entry.endpoints.as_ref() != table.services.get(service)
            {
                let earliest = started + limits::API_FETCH_GAP;
                entry.due = Some(entry.due.map_or(earliest, |due| due.min(earliest)));
            }
            if let Some(due) = entry.due {
                waiting.push((due, service, entry));
            }
        }
        waiting.shared_sort_by_key(|(due, ..)| *due);
        for (due, service, entry) in waiting {
            if self.attempts.len() >= limits::API_FETCHES_CONCURRENT_MAX {
                return None;
            }
            if due > now {
                return Some(due);
            }
            (entry.due, entry.started, entry.is_running) = (None, Some(now), true);
            entry.endpoints = table.services.get(service).cloned();
            let (service, source) = (service.clone(), entry.result.source.clone());
            let target = fetch::choose(table, &service, &source, entry.failures, &self.connector);
            self.attempts.spawn(async move {
                let result = match target {
                    Ok(target) => fetch::run(&source, target).await,
                    Err(error) => Err(error),
                };
                (service, source, result)
            });
        }
        None
    }

    fn handle_attempt(&mut self, (service, source, result): Attempt, now: Instant) {
        let total: usize = self.entries.values().map(|entry| entry.bytes).sum();
        let entry = self.entries.get_mut(&service).filter(|it| it.result.source == source);
        let Some(entry) = entry else { return };
        entry.is_running = false;
        let room = limits::API_LISTINGS_BYTES_MAX.saturating_sub(total - entry.bytes);
        let result = result.and_then(|listing| {
            let bytes = serde_json::to_vec(&listing).expect("a listing is JSON").len();
            if bytes <= room { Ok((listing, bytes)) } else { Err(FetchError::CatalogFull) }
        });
        match result {
            Ok((listing, bytes)) => {
                (entry.bytes, entry.failures) = (bytes, 0);
                (entry.result.listing, entry.result.error) = (Some((now, listing.into())), None);
            }
            Err(error) => {
                let error = Some(error.to_string());
                if entry.result.error != error {
                    tracing::info!(%service, error, "cannot fetch the service's API");
                }
                entry.result.error = error;
                entry.failures = entry.failures.saturating_add(1);
                if entry.failures <= limits::API_RETRIES_MAX {
                    entry.due = Some(now + limits::API_FETCH_GAP * entry.failures);
                }
            }
        }
    }
}
