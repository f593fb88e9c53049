//! Staged changes: rollouts that take a new version of routes and policies from cluster to cluster.
//!
//! - [`StagedPlan`]: the [`Stage`]s, their duration and their guards, also from annotations
//! - [`StagedRequest`], [`StagedWrites`]: what users request, and the response
//! - [`StagedChange`]: the status

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rollout::{Guard, Rollout, RolloutPhase, check_steps, requests_default};
use super::validate::{FieldError, check_count, invalid};
use crate::api::WriteResponse;
use crate::id::{self, ClusterName, Revision, ServiceName, SpiffeId, Timestamp, serde_as_text};
use crate::object::{Category, Document, Key, Kind};
use crate::{duration, limits};

/// The annotation that stages every change of a Kubernetes object.
pub const STAGES_ANNOTATION: &str = "rialto.dev/stages";
/// The annotations with the plan's other fields begin with this.
const OPTION_PREFIX: &str = "rialto.dev/stage-";

/// Whether objects of this kind can be staged: routes, and the three kinds of policy.
pub fn is_stageable(kind: Kind) -> bool {
    kind.category() == Category::Route
        || matches!(kind, Kind::AccessPolicy | Kind::FailoverPolicy | Kind::TrafficPolicy)
}

/// The clusters that get a change together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// Written as `east`, or `east+north`.
    Clusters(Vec<ClusterName>),
    /// Every cluster that no earlier stage names; written as `rest`.
    Rest,
}

impl Stage {
    /// The clusters that the stage names.
    pub fn clusters(&self) -> &[ClusterName] {
        match self {
            Self::Clusters(clusters) => clusters,
            Self::Rest => &[],
        }
    }
}

impl FromStr for Stage {
    type Err = id::Error;

    fn from_str(text: &str) -> Result<Self, id::Error> {
        if text.trim() == "rest" {
            return Ok(Self::Rest);
        }
        let clusters = text.split('+').map(|name| name.trim().parse::<ClusterName>());
        Ok(Self::Clusters(clusters.collect::<Result<_, _>>()?))
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.clusters().iter().map(ClusterName::as_str).collect();
        if names.is_empty() { f.write_str("rest") } else { f.write_str(&names.join("+")) }
    }
}

serde_as_text!(Stage);

/// How a change goes from cluster to cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StagedPlan {
    /// Such as `["east", "west+north", "rest"]`. The clusters that are not named come last.
    #[schemars(with = "Vec<String>")]
    pub stages: Vec<Stage>,
    /// The minimum duration of each stage.
    #[serde(with = "duration")]
    #[schemars(with = "duration::Text")]
    pub every: Duration,
    /// Conditions on the calls that the change affects; `errors<1%` and `denied<1%` by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<super::rollout::GuardText>")]
    pub guards: Vec<Guard>,
    /// How many requests a stage needs before its guards can pass.
    #[serde(default = "requests_default")]
    pub requests: u64,
    /// The longest that a stage may wait for its guards. One hour more than `every` by default.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub deadline: Option<Duration>,
    /// Lets a failed guard revert an AccessPolicy or a boundary. Otherwise the change only halts,
    /// because a denied caller could undo the policy by calling.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revert_access: bool,
    /// Callers whose denials by an AccessPolicy are intended: SPIFFE IDs, or the name of a cluster
    /// for its unidentified callers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_denied: Vec<String>,
}

impl StagedPlan {
    /// A plan with every other field at its default.
    pub fn new(stages: Vec<Stage>) -> Self {
        Self {
            stages,
            every: limits::STAGE_TIME_DEFAULT,
            guards: Vec::new(),
            requests: limits::ROLLOUT_REQUESTS_DEFAULT,
            deadline: None,
            revert_access: false,
            accept_denied: Vec::new(),
        }
    }

    /// Returns the first validation error. Its text is stored in the replicated history.
    pub fn check(&self) -> Result<(), FieldError> {
        check_count("stages", self.stages.len(), 1, limits::STAGES_MAX)?;
        if self.stages.iter().rev().skip(1).any(|stage| *stage == Stage::Rest) {
            return invalid("stages", "`rest` must be the last stage");
        }
        let mut named = BTreeSet::new();
        let mut clusters = self.stages.iter().flat_map(Stage::clusters);
        if let Some(twice) = clusters.find(|cluster| !named.insert(*cluster)) {
            return invalid("stages", format!("cluster {twice} is named twice"));
        }
        check_count("stages", named.len(), 0, limits::CLUSTERS_MAX)?;
        check_steps(self.every, &self.guards, self.requests)?;
        if self.deadline.is_some_and(|deadline| deadline <= self.every) {
            let every = duration::format(self.every);
            return invalid("deadline", format!("expected more than `every`, which is {every}"));
        }
        check_count("acceptDenied", self.accept_denied.len(), 0, limits::STAGED_CALLERS_MAX)?;
        let is_caller =
            |it: &String| it.parse::<SpiffeId>().is_ok() || it.parse::<ClusterName>().is_ok();
        if self.accept_denied.iter().all(is_caller) {
            return Ok(());
        }
        invalid("acceptDenied", "expected SPIFFE IDs or names of clusters")
    }

    /// The stage of a cluster, counted from 1. One that no stage names is in the last.
    pub fn stage_of(&self, cluster: &ClusterName) -> u32 {
        let named = self.stages.iter().position(|stage| stage.clusters().contains(cluster));
        u32::try_from(named.map_or(self.stages.len(), |at| at + 1)).unwrap_or(u32::MAX)
    }

    /// The name of a stage, which is counted from 1.
    pub fn stage_name(&self, step: u32) -> String {
        let at = usize::try_from(step.saturating_sub(1)).unwrap_or(usize::MAX);
        self.stages.get(at).map(Stage::to_string).unwrap_or_default()
    }

    /// The plan in the annotations of a Kubernetes object, if they have one.
    pub fn from_annotations(
        annotations: &BTreeMap<String, String>,
    ) -> Result<Option<Self>, FieldError> {
        let error = |name: &str, reason: String| FieldError {
            field: format!("metadata.annotations[{name}]"),
            reason,
        };
        let mut options = annotations
            .iter()
            .filter_map(|(name, value)| Some((name, name.strip_prefix(OPTION_PREFIX)?, value)));
        let Some(stages) = annotations.get(STAGES_ANNOTATION) else {
            let Some((name, ..)) = options.next() else { return Ok(None) };
            return Err(error(name, format!("needs the annotation `{STAGES_ANNOTATION}`")));
        };
        let stages = parse_list::<Stage>(stages);
        let mut plan = Self::new(stages.map_err(|it| error(STAGES_ANNOTATION, it.to_string()))?);
        for (name, option, value) in options {
            plan.set_option(option, value.trim()).map_err(|it| error(name, it.reason))?;
        }
        plan.check().map_err(|it| error(STAGES_ANNOTATION, it.to_string()))?;
        Ok(Some(plan))
    }

    fn set_option(&mut self, option: &str, value: &str) -> Result<(), FieldError> {
        let error = |error: &dyn fmt::Display| FieldError {
            field: option.into(),
            reason: error.to_string(),
        };
        match option {
            "every" => self.every = duration::parse(value).map_err(|it| error(&it))?,
            "deadline" => self.deadline = Some(duration::parse(value).map_err(|it| error(&it))?),
            "guards" => self.guards = parse_list::<Guard>(value).map_err(|it| error(&it))?,
            "requests" => self.requests = value.parse::<u64>().map_err(|it| error(&it))?,
            "revert-access" => {
                self.revert_access = value.parse::<bool>().map_err(|it| error(&it))?;
            }
            "accept-denied" => {
                self.accept_denied = parse_list::<String>(value).map_err(|it| error(&it))?;
            }
            _ => {
                let known = "`every`, `guards`, `requests`, `deadline`, `revert-access` or \
                             `accept-denied`";
                return invalid(option, format!("is unknown; `{OPTION_PREFIX}` takes {known}"));
            }
        }
        Ok(())
    }
}

fn parse_list<T: FromStr>(text: &str) -> Result<Vec<T>, T::Err> {
    text.split(',').map(|item| item.trim().parse()).collect()
}

/// Writes routes and policies of one namespace, and puts them in force stage by stage.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StagedRequest {
    pub objects: Vec<Document>,
    pub plan: StagedPlan,
    /// Rejects the request if an object's `metadata.resourceVersion` is not the current one. An
    /// object without one must not exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub if_unchanged: bool,
}

/// The response to a staged write. If no spec has changed, no staged change begins.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StagedWrites {
    /// In the order of the request's objects.
    pub written: Vec<WriteResponse>,
    /// The revision of the write. For a dry run or a no-op, the revision that was read.
    pub revision: Revision,
    /// The change that began, or would begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<StagedChange>,
}

/// The status of a staged change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StagedChange {
    /// The services whose calls the guards watch. Each of them names the change in commands.
    pub services: Vec<ServiceName>,
    pub objects: Vec<Key>,
    /// With the defaults filled in.
    pub plan: StagedPlan,
    pub phase: RolloutPhase,
    /// A guard failed, and the change is paused in place of being reverted.
    pub halted: bool,
    /// The current stage, counted from 1.
    pub step: u32,
    /// The revision that wrote the new version.
    pub began: Revision,
    pub began_at: Timestamp,
    /// When the current stage started, or when the change ended.
    pub since: Timestamp,
    /// Why it ended, or what it waits for.
    pub why: String,
    /// The requests that the current stage has seen; absent if the change has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<u64>,
}

/// All known rollouts, ordered by service, and all known staged changes, oldest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollouts {
    pub items: Vec<Rollout>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub staged: Vec<StagedChange>,
}

#[cfg(test)]
mod tests;
