//! Keeps the callers of the last 30 days across restarts. Every node sees all traffic reports, so
//! each has a file of its own, and they stay out of Raft. A node fills its gaps from the others.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use rialto_insight::past_callers::PastCallers;
use rialto_insight::view::CallerHistory;
use rialto_types::error::Chain;
use rialto_wire::identity::file;

use crate::blocking::run_blocking;
use crate::config::Config;
use crate::limits;
use crate::members::Members;
use crate::mutex::lock;

/// This node's memory of callers; one per process.
#[derive(Debug)]
pub(crate) struct CallerStore {
    path: PathBuf,
    history: Mutex<CallerHistory>,
    /// Held while the file is written.
    writing: Mutex<()>,
}

impl CallerStore {
    /// Without a readable file the memory begins now, which suggestions state.
    pub(crate) fn load(config: &Config) -> Self {
        let path = config.data.join("callers.json");
        let mut history = CallerHistory::default();
        match file::read_private(&path, limits::CALLERS_FILE_BYTES_MAX) {
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(past) => history.remember(past),
                Err(error) => tracing::warn!(%error, ?path, "ignoring a damaged file of callers"),
            },
            Err(error) if error.is_not_found() => {}
            Err(error) => tracing::warn!(error = %Chain(&error), "cannot read earlier callers"),
        }
        Self { path, history: Mutex::new(history), writing: Mutex::default() }
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, CallerHistory> {
        lock(&self.history)
    }

    /// Copies all callers; call it on a blocking thread.
    pub(crate) fn past_callers(&self) -> PastCallers {
        self.history().past_callers(None, usize::MAX)
    }

    /// One page for another node, as JSON.
    pub(crate) fn encode_page(&self, after: &str) -> Vec<u8> {
        let page = self.history().past_callers(after.parse().ok().as_ref(), limits::CALLERS_PAGE);
        serde_json::to_vec(&page).expect("text keys only")
    }

    /// Stores a new caller soon, and the times of known ones once in a while.
    pub(crate) async fn run(self: &Arc<Self>, members: &Members) {
        let mut copied_at: Option<Instant> = None;
        let mut stored = (self.history().caller_count(), Instant::now());
        loop {
            let is_due =
                copied_at.is_none_or(|at| at.elapsed() >= limits::CALLERS_REFRESH_INTERVAL);
            if is_due && self.copy_from_others(members).await {
                copied_at = Some(Instant::now());
            }
            let count = self.history().caller_count();
            if count != stored.0 || stored.1.elapsed() >= limits::CALLERS_REFRESH_INTERVAL {
                self.store().await;
                stored = (count, Instant::now());
            }
            tokio::time::sleep(limits::CALLERS_STORE_INTERVAL).await;
        }
    }

    pub(crate) async fn store(self: &Arc<Self>) {
        let this = self.clone();
        let written = run_blocking(move || {
            let _writing = lock(&this.writing);
            let bytes = serde_json::to_vec(&this.past_callers()).expect("text keys only");
            file::write_private(&this.path, &bytes)
        });
        if let Err(error) = written.await {
            tracing::warn!(error = %Chain(&error), "cannot store earlier callers");
        }
    }

    /// Whether some node has sent all that it remembers.
    async fn copy_from_others(&self, members: &Members) -> bool {
        let mut is_copied = false;
        for (member, _) in members.others() {
            let mut after = String::new();
            for _ in 0..limits::CALLERS_PAGES_MAX {
                let Some(page) = members.fetch_callers(member, after).await else { break };
                let last = page.services.keys().next_back().map(ToString::to_string);
                self.history().remember(page);
                let Some(last) = last else {
                    is_copied = true;
                    break;
                };
                after = last;
            }
        }
        is_copied
    }
}
