//! Replays a node's log onto a separate state, to show how the state came about.

use std::path::Path;

use bytes::Bytes;
use rialto_control::state::command::CommandDecodeError;
use rialto_control::state::{ApplyResult, Command, State, codec};

use crate::raft::offline::{self, LogContents, LogEnd, LogExtent, ReadLogError};

/// An iterator that applies one command per step.
#[derive(Debug)]
pub struct LogReplay {
    state: State,
    commands: std::vec::IntoIter<(u64, Bytes)>,
    end: LogEnd,
}

/// A command and its result.
#[derive(Debug)]
pub struct ReplayStep {
    pub index: u64,
    pub command: Command,
    pub applied: ApplyResult,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Read(#[from] ReadLogError),
    #[error("the snapshot that the log starts from")]
    State(#[from] codec::StateDecodeError),
    #[error("the command at {index}")]
    Command { index: u64, source: CommandDecodeError },
}

impl LogReplay {
    /// Opens the committed log. `data` is the node's data directory.
    pub fn open(data: &Path) -> Result<Self, Error> {
        Self::read(data, LogExtent::Committed)
    }

    /// Also includes entries that may not have been committed.
    pub(crate) fn open_uncommitted(data: &Path) -> Result<Self, Error> {
        Self::read(data, LogExtent::All)
    }

    fn read(data: &Path, extent: LogExtent) -> Result<Self, Error> {
        let LogContents { state, commands, end } = offline::read(&data.join("raft"), extent)?;
        Ok(Self { state: codec::decode(&state)?, commands: commands.into_iter(), end })
    }

    /// The state after the steps so far.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The state after the steps so far, and where the log ends.
    pub(crate) fn into_state_and_end(self) -> (State, LogEnd) {
        (self.state, self.end)
    }
}

impl Iterator for LogReplay {
    type Item = Result<ReplayStep, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let (index, bytes) = self.commands.next()?;
        let command = match Command::decode(&bytes) {
            Ok(command) => command,
            Err(source) => return Some(Err(Error::Command { index, source })),
        };
        let applied = self.state.apply(index, command.clone());
        Some(Ok(ReplayStep { index, command, applied }))
    }
}

#[cfg(test)]
mod tests;
