//! Who listens to a decision. `Off` costs nothing; `explain` writes the steps down.

use std::fmt;

use rialto_types::api::ExplainStep;

/// A part of the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Name,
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

pub trait DecisionTrace {
    /// Whether anybody listens: what is costly to say is not even looked up otherwise.
    const ENABLED: bool;

    fn step(&mut self, stage: Stage, text: fmt::Arguments<'_>);
}

/// Nobody listens.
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
