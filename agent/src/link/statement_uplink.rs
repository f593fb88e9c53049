//! Decides which statements to send next, and keeps their statuses. Pure.
//!
//! A session sends every statement once, then the keys of each completely listed kind, and from
//! then on only changes. A withdrawal is never sent before a statement that is due, so a renamed
//! policy leaves no gap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rialto_control::statement_sync::{
    BatchBudget, KindListing, StatementBatch, StatusBatch, into_invalid, keep_served,
    within_size_limit,
};
use rialto_types::format::Format;
use rialto_types::map::Map;
use rialto_types::object::{Key, Kind};
use rialto_types::resource::statement::{
    ClusterStatements, Statement, StatementStatus, StatementVerdict, first_format,
};

use crate::limits;

const UPGRADE_UNFINISHED: &str = "the control plane takes no such object from clusters until it is \
     upgraded: upgrade its nodes, then run `rialto upgrade finish`";

/// Tracks which statements the control plane has.
#[derive(Debug, Default)]
pub struct StatementUplink {
    session: Session,
    /// They outlast a session, so that a reconnect rewrites no Kubernetes object.
    statuses: Map<Key, StatementStatus>,
}

#[derive(Debug, Default)]
struct Session {
    /// The format that the control plane stores, once it has sent its position.
    format: Option<Format>,
    sent: Map<Key, Statement>,
    listings: BTreeMap<Kind, ListingProgress>,
    /// When the batch in flight was sent.
    in_flight: Option<Instant>,
    /// When the statuses were last compared with the statements.
    compared_at: Option<Instant>,
}

#[derive(Debug)]
enum ListingProgress {
    SentThrough(Key),
    Complete,
}

/// What to do next.
#[derive(Debug, PartialEq)]
pub enum StatementAction {
    Nothing,
    Send(StatementBatch),
    /// The batch in flight timed out, and the session must end.
    TimedOut,
}

impl StatementUplink {
    pub fn statuses(&self) -> &Map<Key, StatementStatus> {
        &self.statuses
    }

    pub fn handle_format(&mut self, format: Format) {
        self.session.format = Some(format);
    }

    pub fn handle_done(&mut self) {
        self.session.in_flight = None;
    }

    pub fn handle_statuses(&mut self, batch: StatusBatch) {
        for mut status in batch.changed {
            let previous = self.statuses.get(&status.key);
            keep_served(&mut status, previous);
            self.statuses.insert(status.key.clone(), status);
        }
        for key in &batch.removed {
            self.statuses.remove(key);
        }
    }

    pub fn handle_disconnected(&mut self) {
        self.session = Session::default();
    }

    /// What to send, given what the cluster has.
    pub fn poll(&mut self, current: &ClusterStatements, now: Instant) -> StatementAction {
        let Some(format) = self.session.format else { return StatementAction::Nothing };
        if format < Format::EIGHTH {
            let refused = |(key, statement): (&Key, &Statement)| (key.clone(), refusal(statement));
            self.statuses = current.statements.iter().map(refused).collect();
            return StatementAction::Nothing;
        }
        let storable = (format < Format::CURRENT).then(|| self.refuse_newer(current, format));
        let current = storable.as_ref().unwrap_or(current);
        if let Some(since) = self.session.in_flight {
            let is_late = now.duration_since(since) > limits::STATEMENTS_TIMEOUT;
            return if is_late { StatementAction::TimedOut } else { StatementAction::Nothing };
        }
        let mut batch = self.session.next_batch(current);
        let compared_at = *self.session.compared_at.get_or_insert(now);
        if batch.is_empty() && now >= compared_at + limits::STATEMENTS_COMPARE_INTERVAL {
            self.session.compared_at = Some(now);
            self.forget_contradicted(current);
            batch = self.session.next_batch(current);
        }
        if batch.is_empty() {
            return StatementAction::Nothing;
        }
        self.session.in_flight = Some(now);
        StatementAction::Send(batch)
    }

    /// Returns the statements that the control plane can store, and gives the others a status.
    /// A newer spec of a stored kind becomes invalid, because leaving it out would withdraw it.
    fn refuse_newer(&mut self, current: &ClusterStatements, format: Format) -> ClusterStatements {
        let is_stored = |kind: Kind| first_format(kind) <= format;
        self.statuses = self.statuses.filtered(|key, _| is_stored(key.kind));
        let mut storable = current.clone();
        storable.listed.retain(|kind| is_stored(*kind));
        for (key, statement) in current.statements.iter().filter(|(key, _)| !is_stored(key.kind)) {
            self.statuses.insert(key.clone(), refusal(statement));
            storable.statements.remove(key);
        }
        for (key, statement) in &current.statements {
            if is_stored(key.kind) && statement.format() > format {
                let invalid = into_invalid(statement.clone(), UPGRADE_UNFINISHED.into());
                storable.statements.insert(key.clone(), invalid);
            }
        }
        storable
    }

    /// Makes due again what a status contradicts. That happens if a command of an earlier session
    /// is committed late.
    fn forget_contradicted(&mut self, current: &ClusterStatements) {
        for (key, status) in &self.statuses.clone() {
            match current.statements.get(key) {
                Some(statement) if !statement.source.is_same_version(&status.source) => {
                    self.session.sent.remove(key);
                }
                None if current.listed.contains(&key.kind) => {
                    self.session.listings.remove(&key.kind);
                    self.statuses.remove(key);
                }
                Some(_) | None => {}
            }
        }
    }
}

impl Session {
    fn next_batch(&mut self, current: &ClusterStatements) -> StatementBatch {
        self.listings.retain(|kind, _| current.listed.contains(kind));
        let mut budget = BatchBudget::default();
        let policy_crd_created_at = current.policy_crd_created_at;
        let mut batch = StatementBatch { policy_crd_created_at, ..StatementBatch::default() };
        let sent = self.sent.clone();
        let differences = current.statements.diff_since(&sent);
        for statement in differences.iter().filter_map(|it| it.after) {
            let limited = within_size_limit(statement.clone());
            if !budget.take(&limited) {
                return batch;
            }
            self.sent.insert(statement.key.clone(), statement.clone());
            batch.stated.push(limited);
        }
        let missing = differences.iter().filter(|it| it.after.is_none()).map(|it| it.key);
        for key in missing.filter(|key| current.listed.contains(&key.kind)) {
            if !budget.take(key) {
                return batch;
            }
            self.sent.remove(key);
            batch.withdrawn.insert(key.clone());
        }
        // This forgets what is missing of an unlisted kind. The kind's next listing covers it.
        self.sent = current.statements.clone();
        let listings = current.listed.iter().filter_map(|it| self.next_listing(*it, &mut budget));
        batch.listings = listings.collect();
        batch
    }

    fn next_listing(&mut self, kind: Kind, budget: &mut BatchBudget) -> Option<KindListing> {
        let after = match self.listings.get(&kind) {
            Some(ListingProgress::Complete) => return None,
            Some(ListingProgress::SentThrough(key)) => Some(key.clone()),
            None => None,
        };
        let is_due = |key: &&Key| key.kind == kind && after.as_ref().is_none_or(|it| it < *key);
        let due: Vec<&Key> = self.sent.keys().filter(is_due).collect();
        let fitting = due.iter().copied().take_while(|key| budget.take(key));
        let keys: BTreeSet<Key> = fitting.cloned().collect();
        let is_last = keys.len() == due.len();
        let progress = match is_last {
            true => ListingProgress::Complete,
            false => ListingProgress::SentThrough(keys.last()?.clone()),
        };
        self.listings.insert(kind, progress);
        Some(KindListing { kind, after, keys, is_last })
    }
}

/// The status of a statement that the control plane cannot store yet.
fn refusal(statement: &Statement) -> StatementStatus {
    let verdict = StatementVerdict::Forbidden { message: UPGRADE_UNFINISHED.into() };
    StatementStatus::new(statement, verdict)
}

#[cfg(test)]
mod tests;
