//! Rollouts shift traffic to another backend in steps, and roll back automatically if a guard
//! fails.
//!
//! - [`RolloutPlan`]: the steps, their duration, and the [`Guard`]s that watch them
//! - [`RolloutRequest`], [`RolloutControl`]: what users request
//! - [`Rollout`]: the status that they get back

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::duration;
use crate::format::Format;
use crate::id::{ResourceName, Revision, ServiceName, Timestamp, serde_as_text};
use crate::limits;
use crate::resource::validate::{FieldError, invalid};
use crate::traffic::Rates;

/// How traffic moves to another backend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "Plan")]
pub struct RolloutPlan {
    /// Increasing percentages of the traffic, such as `[1, 10, 50, 100]`.
    pub steps: Vec<u8>,
    /// The minimum duration of each step.
    #[serde(with = "duration")]
    #[schemars(with = "duration::Text")]
    pub every: Duration,
    /// Conditions on the new backend's requests, such as `errors<1%` and `p99<200ms`. Without
    /// guards, steps advance on time alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<GuardText>")]
    pub guards: Vec<Guard>,
    /// How many requests the new backend must receive before its guards can pass.
    #[serde(default = "requests_default")]
    pub requests: u64,
}

pub(super) fn requests_default() -> u64 {
    limits::ROLLOUT_REQUESTS_DEFAULT
}

impl RolloutPlan {
    /// Returns the first validation error. Its text is stored in the replicated history, so
    /// every release must produce the same words.
    pub fn check(&self) -> Result<(), FieldError> {
        let is_percent = |percent: &u8| (1..=100).contains(percent);
        let grows = self.steps.windows(2).all(|pair| pair[0] < pair[1]);
        if self.steps.is_empty() || !grows || !self.steps.iter().all(is_percent) {
            let reason = "expected growing percents of 1 to 100, such as 1,10,50,100";
            return invalid("steps", reason);
        }
        if self.guards.iter().any(|guard| matches!(guard, Guard::Failover { .. })) {
            return invalid("guards", "`failover` is only for staged changes");
        }
        check_steps(self.every, &self.guards, self.requests)
    }

    /// The oldest format that can represent the guards.
    pub fn format(&self) -> Format {
        let is_new = |guard: &Guard| matches!(guard, Guard::Denied { .. } | Guard::Failover { .. });
        if self.guards.iter().any(is_new) { Format::NINTH } else { Format::FIFTH }
    }
}

/// Checks the fields that the plan of a staged change has too.
pub(super) fn check_steps(
    every: Duration,
    guards: &[Guard],
    requests: u64,
) -> Result<(), FieldError> {
    if !(limits::ROLLOUT_STEP_MIN..=limits::ROLLOUT_STEP_MAX).contains(&every) {
        let min = duration::format(limits::ROLLOUT_STEP_MIN);
        let max = duration::format(limits::ROLLOUT_STEP_MAX);
        return invalid("every", format!("expected {min} to {max}"));
    }
    if guards.len() > limits::ROLLOUT_GUARDS_MAX {
        return invalid("guards", format!("expected at most {}", limits::ROLLOUT_GUARDS_MAX));
    }
    if requests == 0 { invalid("requests", "expected at least 1") } else { Ok(()) }
}

/// A condition on the requests that the new backend receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guard {
    /// The error rate stays below this many parts per million.
    Errors { below_ppm: u32 },
    /// The same for the calls that an AccessPolicy or a rate limit denies.
    Denied { below_ppm: u32 },
    /// The same for the calls from a stage's clusters that other clusters serve.
    Failover { below_ppm: u32 },
    /// A quantile of the latency stays below a time.
    Latency { quantile: Quantile, below: Duration },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quantile {
    P50,
    P95,
    P99,
}

impl Quantile {
    pub const ALL: [Self; 3] = [Self::P50, Self::P95, Self::P99];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::P50 => "p50",
            Self::P95 => "p95",
            Self::P99 => "p99",
        }
    }

    /// The share of requests that are faster.
    pub fn fraction(self) -> f64 {
        match self {
            Self::P50 => 0.50,
            Self::P95 => 0.95,
            Self::P99 => 0.99,
        }
    }
}

/// The JSON schema of a guard.
#[derive(Debug, JsonSchema)]
#[schemars(inline)]
#[schemars(extend(
    "pattern" = "^((errors|denied|failover)<[0-9.]+%|p(50|95|99)<[0-9]+(ms|s|m|h))$"
))]
pub struct GuardText(pub String);

/// The text is not a guard.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a guard: expected such as `errors<1%`, `p95<50ms`, `p99<200ms`")]
pub struct InvalidGuard(String);

impl FromStr for Guard {
    type Err = InvalidGuard;

    fn from_str(text: &str) -> Result<Self, InvalidGuard> {
        let invalid = || InvalidGuard(text.into());
        let (metric, limit) = text.split_once('<').ok_or_else(invalid)?;
        let metric = metric.trim();
        let limit = limit.trim();
        if let Some(below_ppm) = limit.strip_suffix('%').and_then(parse_ppm) {
            return match metric {
                "errors" => Ok(Self::Errors { below_ppm }),
                "denied" => Ok(Self::Denied { below_ppm }),
                "failover" => Ok(Self::Failover { below_ppm }),
                _ => Err(invalid()),
            };
        }
        let quantile = Quantile::ALL.into_iter().find(|it| it.as_str() == metric);
        let quantile = quantile.ok_or_else(invalid)?;
        let below = duration::parse(limit).ok().filter(|below| !below.is_zero());
        Ok(Self::Latency { quantile, below: below.ok_or_else(invalid)? })
    }
}

/// Parses a percentage above 0 and up to 100, with at most four decimals, into parts per million.
fn parse_ppm(percent: &str) -> Option<u32> {
    let (whole, fraction) = percent.split_once('.').unwrap_or((percent, ""));
    let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || fraction.len() > 4 || !is_number(whole) || !is_number(fraction) {
        return None;
    }
    let whole: u32 = whole.parse().ok().filter(|whole| *whole <= 100)?;
    let fraction: u32 = format!("{fraction:0<4}").parse().ok()?;
    Some(whole * 10_000 + fraction).filter(|ppm| (1..=1_000_000).contains(ppm))
}

impl fmt::Display for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (metric, below_ppm) = match self {
            Self::Errors { below_ppm } => ("errors", below_ppm),
            Self::Denied { below_ppm } => ("denied", below_ppm),
            Self::Failover { below_ppm } => ("failover", below_ppm),
            Self::Latency { quantile, below } => {
                return write!(f, "{}<{}", quantile.as_str(), duration::format(*below));
            }
        };
        let percent = format!("{}.{:04}", below_ppm / 10_000, below_ppm % 10_000);
        write!(f, "{metric}<{}%", percent.trim_end_matches('0').trim_end_matches('.'))
    }
}

serde_as_text!(Guard);

/// Starts a rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutRequest {
    /// The target: a service in the same namespace, or a cluster that has the service.
    pub to: ResourceName,
    pub plan: RolloutPlan,
    /// The longest that a step may last. If the guards cannot judge the backend by then, the
    /// rollout rolls back. One hour more than `plan.every` by default.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub deadline: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Allows a backend that no cluster exports yet. Its share of calls fails until one does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// A manual action on a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RolloutControl {
    /// Stops advancing; the guards stay active.
    Pause,
    Resume,
    /// Ends the rollout and restores the original weights. Removes a rollout that has already
    /// ended.
    Stop,
    /// Ends the rollout and keeps the current weights. Removes a rollout that has already ended.
    Keep,
}

impl RolloutControl {
    pub const ALL: [Self; 4] = [Self::Pause, Self::Resume, Self::Stop, Self::Keep];

    /// The action's name in the REST path.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Stop => "stop",
            Self::Keep => "keep",
        }
    }
}

/// The phase of a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Phase")]
pub enum RolloutPhase {
    Running,
    Paused,
    /// The last step passed.
    Done,
    /// Rolled back: a guard failed and the original weights were restored.
    WentBack,
    /// A user ended it.
    Stopped,
    /// Abandoned: someone changed the weights manually, and they are left as they are.
    GivenUp,
}

impl RolloutPhase {
    pub const ALL: [Self; 6] =
        [Self::Running, Self::Paused, Self::Done, Self::WentBack, Self::Stopped, Self::GivenUp];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Done => "done",
            Self::WentBack => "went_back",
            Self::Stopped => "stopped",
            Self::GivenUp => "given_up",
        }
    }

    pub fn is_active(self) -> bool {
        match self {
            Self::Running | Self::Paused => true,
            Self::Done | Self::WentBack | Self::Stopped | Self::GivenUp => false,
        }
    }
}

/// The status of a rollout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// The service that clients call.
    pub service: ServiceName,
    /// The backend or cluster that traffic is shifted to.
    pub to: ResourceName,
    pub plan: RolloutPlan,
    /// The longest that a step may last; absent if the rollout began before the upgrade to
    /// format 8 was finished.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub deadline: Option<Duration>,
    pub phase: RolloutPhase,
    /// The current step, counted from 1.
    pub step: u32,
    /// The share of `to` at this step.
    pub percent: u8,
    /// The revision that started it.
    pub began: Revision,
    pub began_at: Timestamp,
    /// When the current step started, or when the rollout ended.
    pub since: Timestamp,
    /// The original weights, which a rollback restores.
    pub before: BTreeMap<ResourceName, u32>,
    /// Why it ended, or what it waits for.
    pub why: String,
    /// The traffic to `to` since the step started; absent if the rollout has ended or no gateway
    /// reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

#[cfg(test)]
mod tests;
