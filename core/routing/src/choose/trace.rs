//! Records the steps of a routing decision for `explain`. On the data path, `NoTrace` makes this
//! free.

use std::fmt;

use rialto_types::api::ExplainStep;
use rialto_types::id::ServiceName;

/// The stage of a decision to which a step belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Name,
    Listener,
    Route,
    Access,
    Health,
    Cluster,
    Gateway,
    Endpoint,
    Fault,
    Fallback,
    Retry,
}

impl Stage {
    pub fn as_str(self) -> &'static str {
        match self {
            Stage::Name => "name",
            Stage::Listener => "listener",
            Stage::Route => "route",
            Stage::Access => "access",
            Stage::Health => "health",
            Stage::Cluster => "cluster",
            Stage::Gateway => "gateway",
            Stage::Endpoint => "endpoint",
            Stage::Fault => "fault",
            Stage::Fallback => "fallback",
            Stage::Retry => "retry",
        }
    }
}

/// Receives the steps of a routing decision.
pub trait DecisionTrace {
    /// Whether steps are recorded. If not, callers skip the work of describing them.
    const ENABLED: bool;

    fn step(&mut self, stage: Stage, text: fmt::Arguments<'_>);

    /// Called with the backend that a rule's weights select, before it is looked up.
    #[inline]
    fn backend(&mut self, _: &ServiceName) {}
}

/// Keeps only the name of the selected backend.
impl DecisionTrace for Option<ServiceName> {
    const ENABLED: bool = false;

    fn step(&mut self, _: Stage, _: fmt::Arguments<'_>) {}

    fn backend(&mut self, name: &ServiceName) {
        *self = Some(name.clone());
    }
}

/// Discards all steps.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoTrace;

impl DecisionTrace for NoTrace {
    const ENABLED: bool = false;

    #[inline]
    fn step(&mut self, _: Stage, _: fmt::Arguments<'_>) {}
}

impl DecisionTrace for Vec<ExplainStep> {
    const ENABLED: bool = true;

    fn step(&mut self, stage: Stage, text: fmt::Arguments<'_>) {
        self.push(ExplainStep { stage: stage.as_str().into(), text: text.to_string() });
    }
}
