//! The applied state behind a lock and a watch: what raft writes and everybody else reads.

use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use rialto_core::state::command::DecodeError;
use rialto_core::state::{Action, Command, Done, State, codec};
use rialto_types::api::{Change, Written};
use rialto_types::cluster::JoinTokenSpec;
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::Revision;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::raft::StateMachine;

/// What a command did, as it travels from the leader to the member that proposed it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    Written(Box<Written>),
    Redeemed(JoinTokenSpec),
    Reverted {
        revision: Revision,
        changes: Vec<Change>,
    },
    Accepted {
        revision: Revision,
    },
    /// A report built on one that the state does not have.
    NeedsFull,
    Refused(Box<Problem>),
}

/// The state of this member; clones read the same.
#[derive(Debug, Clone)]
pub struct Store {
    state: Arc<RwLock<State>>,
    revision: watch::Receiver<Revision>,
    format: watch::Receiver<Format>,
}

/// The writing side, which raft owns.
#[derive(Debug)]
pub struct Machine {
    state: Arc<RwLock<State>>,
    revision: watch::Sender<Revision>,
    format: watch::Sender<Format>,
    /// The first release passes over newer commands; only a newer snapshot keeps it from starting.
    /// And a node that restarts must not begin with keys that were replaced.
    wishes_snapshot: bool,
}

impl Store {
    pub fn new() -> (Store, Machine) {
        let state = Arc::new(RwLock::new(State::default()));
        let (revision, format) = (watch::Sender::default(), watch::Sender::default());
        let store = Store {
            state: state.clone(),
            revision: revision.subscribe(),
            format: format.subscribe(),
        };
        (store, Machine { state, revision, format, wishes_snapshot: false })
    }

    /// The newest format in the snapshot and the log after it: to store as much closes no way back.
    pub fn format(&self) -> Format {
        *self.format.borrow()
    }

    /// The state as it is, for a look: raft waits to write, and everybody else behind it.
    pub fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The state as it is now, for work that takes long: nobody waits for it.
    pub fn copy(&self) -> State {
        self.read().clone()
    }

    /// Changes whenever the revision does.
    pub fn watch(&self) -> watch::Receiver<Revision> {
        self.revision.clone()
    }
}

impl StateMachine for Machine {
    fn apply(
        &mut self,
        index: u64,
        command: &[u8],
    ) -> Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
        let outcome = match Command::decode(command) {
            Ok(command) => {
                let replaces_keys =
                    matches!(command.action, Action::Rotate { .. } | Action::Reseal(_));
                let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
                let (format, agreed) = (command.action.format(), state.agreed_format());
                let outcome = apply(&mut state, index, command);
                if !matches!(outcome, Outcome::Refused(_)) {
                    self.note_stored(format);
                }
                self.wishes_snapshot |= replaces_keys || state.agreed_format() > agreed;
                outcome
            }
            Err(error @ DecodeError::Newer(_)) => return Err(error.into()),
            Err(error @ (DecodeError::Empty | DecodeError::Body(_))) => {
                Outcome::Refused(Box::new(Problem::new(Code::Internal, Chain(&error).to_string())))
            }
        };
        Ok(serde_json::to_vec(&outcome).expect("an outcome has text keys only"))
    }

    fn snapshot(&self) -> Vec<u8> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner).clone();
        codec::encode(&state)
    }

    fn take_snapshot_wish(&mut self) -> bool {
        std::mem::take(&mut self.wishes_snapshot)
    }

    fn restore(
        &mut self,
        _index: u64,
        state: &[u8],
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let restored = codec::decode(state)?;
        self.note_stored(restored.stored_format());
        *self.state.write().unwrap_or_else(PoisonError::into_inner) = restored;
        self.announce();
        Ok(())
    }

    fn batch_applied(&mut self, _index: u64) {
        self.announce();
    }
}

impl Machine {
    fn note_stored(&self, format: Format) {
        self.format.send_modify(|held| *held = format.max(*held));
    }

    fn announce(&self) {
        let revision = self.state.read().unwrap_or_else(PoisonError::into_inner).revision();
        self.revision.send_if_modified(|held| std::mem::replace(held, revision) != revision);
    }
}

fn apply(state: &mut State, index: u64, command: Command) -> Outcome {
    let is_write = matches!(
        command.action,
        Action::Put(_)
            | Action::Delete { .. }
            | Action::Shift { .. }
            | Action::ShiftClusters { .. }
            | Action::ShiftService { .. }
            | Action::BeginRollout { .. }
            | Action::BeginServiceRollout { .. }
            | Action::SteerRollout { .. }
            | Action::SetDrained { .. }
    );
    let applied = state.apply(index, command);
    let revision = applied.revision;
    match &applied.outcome {
        Err(refused) if refused.needs_full() => Outcome::NeedsFull,
        Err(refused) => Outcome::Refused(Box::new(Problem::from(refused))),
        Ok(Done::Redeemed(spec)) => Outcome::Redeemed(spec.clone()),
        Ok(Done::Reverted(changes)) => Outcome::Reverted { revision, changes: changes.clone() },
        Ok(Done::Written(_) | Done::Accepted) if is_write => match applied.into_written() {
            Ok(written) => Outcome::Written(Box::new(written)),
            Err(refused) => Outcome::Refused(Box::new(Problem::from(refused))),
        },
        Ok(Done::Written(_) | Done::Accepted) => Outcome::Accepted { revision },
    }
}

#[cfg(test)]
pub(crate) mod tests;
