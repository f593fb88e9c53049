//! The result of a command, on its way from the state machine to the proposer.

use std::any::Any;
use std::fmt::Debug;

use bytes::Bytes;

/// What the state machine returns. It is encoded only if another node forwarded the command.
pub trait CommandResult: Any + Debug + Send + Sync {
    fn encode(&self) -> Bytes;
}

/// A result that the leader has already encoded.
impl CommandResult for Bytes {
    fn encode(&self) -> Bytes {
        self.clone()
    }
}

#[derive(Debug)]
pub struct AppliedEntry {
    pub index: u64,
    pub result: Box<dyn CommandResult>,
}

impl AppliedEntry {
    /// The state machine's own value, or its encoding if the result came from another node.
    pub fn into_result<T: CommandResult>(self) -> Result<T, Bytes> {
        if !(&*self.result as &dyn Any).is::<T>() {
            return Err(self.result.encode());
        }
        Ok(*(self.result as Box<dyn Any>).downcast().expect("the type was checked"))
    }
}

#[cfg(test)]
impl PartialEq for AppliedEntry {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index && self.result.encode() == other.result.encode()
    }
}
