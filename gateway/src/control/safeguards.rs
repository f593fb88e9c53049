//! Tells the workers when callers' identities expire, and whether an unfinished upgrade suspends
//! the refusals that earlier releases did not make.

use std::time::{Duration, Instant};

use rialto_types::snapshot::Snapshot;
use tokio::sync::watch;
use tokio::time::timeout_at;

use crate::metrics::Metrics;
use crate::shared::CallerValidity;
use crate::worker::Worker;
use crate::workers::Workers;

pub(super) struct Safeguards(watch::Sender<Facts>);

#[derive(Debug, Clone, Copy)]
struct Facts {
    grace: Option<Duration>,
    started: Instant,
    /// When an agent last confirmed the local table. One from the disk may have any age.
    confirmed: Option<Instant>,
    is_upgrading: bool,
}

impl Facts {
    fn expiry(self) -> Option<Instant> {
        Some(self.confirmed? + self.grace?)
    }

    fn validity(self, now: Instant) -> CallerValidity {
        match (self.grace.filter(|_| !self.is_upgrading), self.confirmed) {
            (None, _) => CallerValidity::Unlimited,
            (Some(grace), Some(at)) if now.duration_since(at) < grace => CallerValidity::Current,
            (Some(_), at) => CallerValidity::Expired { confirmed: at.unwrap_or(self.started) },
        }
    }
}

impl Safeguards {
    pub(super) fn new(grace: Option<Duration>) -> Self {
        let facts = Facts { grace, started: Instant::now(), confirmed: None, is_upgrading: false };
        Self(watch::Sender::new(facts))
    }

    pub(super) fn confirm_table(&self) {
        self.0.send_modify(|facts| facts.confirmed = Some(Instant::now()));
    }

    pub(super) fn apply_snapshot(&self, snapshot: &Snapshot) {
        self.0.send_modify(|facts| facts.is_upgrading = snapshot.is_upgrading());
    }

    /// Never returns.
    pub(super) async fn run(&self, workers: &Workers, metrics: &Metrics) {
        let mut changes = self.0.subscribe();
        let mut applied = None;
        loop {
            let facts = *changes.borrow_and_update();
            let validity = facts.validity(Instant::now());
            let wanted = (validity, facts.is_upgrading);
            if applied.replace(wanted) != Some(wanted) {
                let apply = move |worker: &Worker| {
                    worker.shared.tables.set_caller_validity(validity);
                    worker.shared.loops.only_warns.set(facts.is_upgrading);
                };
                // An error only means that the gateway is stopping.
                let _ = workers.request_all(apply).await;
                let is_expired = matches!(validity, CallerValidity::Expired { .. });
                metrics.callers_expired.set(is_expired.into());
                if is_expired && facts.confirmed.is_some() {
                    tracing::warn!("no agent for `callerGrace`; new connections have no identity");
                }
            }
            let expiry = facts.expiry().filter(|_| validity == CallerValidity::Current);
            match expiry {
                Some(expiry) => drop(timeout_at(expiry.into(), changes.changed()).await),
                None => drop(changes.changed().await),
            }
        }
    }
}

#[cfg(test)]
mod tests;
