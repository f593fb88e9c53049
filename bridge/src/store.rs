//! The applied state, behind a lock and a revision watch. Raft writes it and everything else reads
//! it.

use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;
use rialto_control::state::access::auth::AuthState;
use rialto_control::state::command::CommandDecodeError;
use rialto_control::state::{Action, ApplyResult, Command, State, Success, codec};
use rialto_operations::members::is_hash_point;
use rialto_types::api::{ObjectChange, WriteResponse};
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::Revision;
use rialto_types::resource::cluster::JoinTokenSpec;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::limits;
use crate::mutex::lock;
use crate::raft::{BoxError, CommandResult, SnapshotRequest, StateEncoder, StateMachine};

/// The result of a command, as the leader sends it to the proposing node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CommandOutcome {
    Written(Box<WriteResponse>),
    Redeemed(JoinTokenSpec),
    Reverted {
        revision: Revision,
        changes: Vec<ObjectChange>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        warnings: Vec<String>,
    },
    Accepted {
        revision: Revision,
    },
    /// The agent's report is a delta against a report that the state does not have.
    NeedsFull,
    Refused(Box<Problem>),
}

/// A read handle to this node's state. Clones share the state.
#[derive(Debug, Clone)]
pub struct Store {
    state: Arc<RwLock<State>>,
    revision: watch::Receiver<Revision>,
    newest_entry: watch::Receiver<Revision>,
    auth: watch::Receiver<AuthState>,
    format: watch::Receiver<Format>,
    hash_point: Arc<Mutex<Option<State>>>,
}

/// The write handle, which Raft owns.
#[derive(Debug, Default)]
pub struct StoreWriter {
    state: Arc<RwLock<State>>,
    revision: watch::Sender<Revision>,
    newest_entry: watch::Sender<Revision>,
    auth: watch::Sender<AuthState>,
    format: watch::Sender<Format>,
    hash_point: Arc<Mutex<Option<State>>>,
    /// Set after an upgrade, because the first release skips newer commands and only a newer
    /// snapshot keeps it from starting. Also set after a key rotation, so that a restart does not
    /// use replaced keys.
    needs_snapshot: bool,
    /// What a restart would cost to replay; see [`limits::RAFT_REPLAY_WORK_MAX`].
    replay_work: usize,
}

impl Store {
    pub fn new() -> (Store, StoreWriter) {
        let writer = StoreWriter::default();
        let store = Store {
            state: writer.state.clone(),
            revision: writer.revision.subscribe(),
            newest_entry: writer.newest_entry.subscribe(),
            auth: writer.auth.subscribe(),
            format: writer.format.subscribe(),
            hash_point: writer.hash_point.clone(),
        };
        (store, writer)
    }

    /// The newest format in the snapshot and the log. Storing this format prevents no further
    /// downgrade.
    pub fn format(&self) -> Format {
        *self.format.borrow()
    }

    /// Locks the state for a short read. The guard blocks Raft's writes, and every reader queued
    /// behind them.
    pub fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a copy of the state for slow work, which then blocks nobody.
    pub fn copy(&self) -> State {
        self.read().clone()
    }

    /// Takes the copy of the state at the latest command after which every node hashes it.
    pub(crate) fn take_hash_point(&self) -> Option<State> {
        lock(&self.hash_point).take()
    }

    /// Changes whenever the revision does.
    pub fn watch(&self) -> watch::Receiver<Revision> {
        self.revision.clone()
    }

    /// Changes with credentials and grants, and before [`Self::watch`] reports the same commit.
    pub(crate) fn watch_auth(&self) -> watch::Receiver<AuthState> {
        self.auth.clone()
    }

    /// Changes with every history entry, also one that makes no revision.
    pub(crate) fn watch_history(&self) -> watch::Receiver<Revision> {
        self.newest_entry.clone()
    }
}

impl StateMachine for StoreWriter {
    fn apply(&mut self, index: u64, command: &[u8]) -> Result<Box<dyn CommandResult>, BoxError> {
        Ok(Box::new(self.execute(index, command)?))
    }

    fn snapshot(&self) -> StateEncoder {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner).clone();
        Box::new(move || codec::encode(&state))
    }

    fn take_snapshot_request(&mut self) -> Option<SnapshotRequest> {
        let request = if self.needs_snapshot {
            SnapshotRequest::Immediate
        } else if self.replay_work >= limits::RAFT_REPLAY_WORK_MAX {
            SnapshotRequest::Background
        } else {
            return None;
        };
        (self.needs_snapshot, self.replay_work) = (false, 0);
        Some(request)
    }

    fn restore(&mut self, _index: u64, state: &[u8]) -> Result<(), BoxError> {
        let restored = codec::decode(state)?;
        self.record_format(restored.stored_format());
        *self.state.write().unwrap_or_else(PoisonError::into_inner) = restored;
        self.notify_watchers();
        Ok(())
    }

    fn batch_applied(&mut self, _index: u64) {
        self.notify_watchers();
    }
}

impl StoreWriter {
    fn execute(&mut self, index: u64, command: &[u8]) -> Result<CommandOutcome, BoxError> {
        // What the proposer wrote counts: an earlier release may not know that a value is special.
        let written = command.first().map_or(Format::FIRST, |byte| u32::from(*byte).into());
        let outcome = match Command::decode(command) {
            Ok(command) => {
                let replaces_keys =
                    matches!(command.action, Action::Rotate { .. } | Action::Reseal(_));
                let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
                let format = command.action.format().min(written);
                let agreed = state.agreed_format();
                let is_write = is_write(&command.action);
                let clock = state.clock();
                let applied = state.apply(index, command);
                if is_hash_point(clock, state.clock()) {
                    *lock(&self.hash_point) = Some(state.clone());
                }
                self.replay_work += applied.changed.len() * state.cluster_count();
                let outcome = CommandOutcome::new(applied, is_write);
                if !matches!(outcome, CommandOutcome::Refused(_)) {
                    self.record_format(format);
                }
                self.needs_snapshot |= replaces_keys || state.agreed_format() > agreed;
                outcome
            }
            Err(error @ CommandDecodeError::Newer(_)) => return Err(error.into()),
            Err(error @ (CommandDecodeError::Empty | CommandDecodeError::Body(_))) => {
                let problem = Problem::new(Code::Internal, Chain(&error).to_string());
                CommandOutcome::Refused(Box::new(problem))
            }
        };
        Ok(outcome)
    }

    fn record_format(&self, format: Format) {
        if format > *self.format.borrow() {
            self.format.send_replace(format);
        }
    }

    fn notify_watchers(&self) {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let (revision, newest) = (state.revision(), state.newest_revision());
        let auth = AuthState::of(&state);
        drop(state);
        self.auth.send_if_modified(|current| std::mem::replace(current, auth) != *current);
        self.revision.send_if_modified(|current| std::mem::replace(current, revision) != revision);
        self.newest_entry.send_if_modified(|current| std::mem::replace(current, newest) != newest);
    }
}

/// Whether the proposer expects the written object.
fn is_write(action: &Action) -> bool {
    matches!(
        action,
        Action::Put(_)
            | Action::Delete { .. }
            | Action::TakeOver(_)
            | Action::Release { .. }
            | Action::Override(_)
            | Action::Undo(_)
            | Action::Shift { .. }
            | Action::ShiftClusters { .. }
            | Action::ShiftService { .. }
            | Action::BeginRollout { .. }
            | Action::BeginServiceRollout { .. }
            | Action::SteerRollout { .. }
            | Action::BeginStaged { .. }
            | Action::SteerStaged { .. }
            | Action::SetDrained { .. }
            | Action::CreateApiToken { .. }
    )
}

impl CommandResult for CommandOutcome {
    fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("an outcome has text keys only").into()
    }
}

impl CommandOutcome {
    fn new(applied: ApplyResult, is_write: bool) -> Self {
        let revision = applied.revision;
        match &applied.outcome {
            Err(refused) if refused.needs_full_report() => Self::NeedsFull,
            Err(refused) => Self::Refused(Box::new(Problem::from(refused))),
            Ok(Success::Redeemed(spec)) => Self::Redeemed(spec.clone()),
            Ok(Success::Reverted(changes)) => Self::Reverted {
                revision,
                changes: changes.clone(),
                warnings: applied.warnings.clone(),
            },
            Ok(Success::Written(_) | Success::Accepted) if is_write => {
                match applied.into_write_response() {
                    Ok(written) => Self::Written(Box::new(written)),
                    Err(refused) => Self::Refused(Box::new(Problem::from(refused))),
                }
            }
            Ok(Success::Written(_) | Success::Accepted) => Self::Accepted { revision },
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
