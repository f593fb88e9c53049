//! Limits the work of one prediction.

use std::cell::Cell;

use crate::limits;

/// The routing and access decisions that a prediction may still make.
#[derive(Debug)]
pub(super) struct DecisionBudget(pub(super) Cell<usize>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Exhausted;

impl Default for DecisionBudget {
    fn default() -> Self {
        Self(Cell::new(limits::PLAN_DECISIONS_MAX))
    }
}

impl DecisionBudget {
    pub(super) fn spend(&self, decisions: usize) -> Result<(), Exhausted> {
        let left = self.0.get().checked_sub(decisions);
        self.0.set(left.unwrap_or(0));
        left.map(drop).ok_or(Exhausted)
    }
}
