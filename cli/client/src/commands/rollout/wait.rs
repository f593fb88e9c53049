//! Waits until rollouts of either kind have a result, and turns it into an exit code.

use std::time::{Duration, Instant};

use rialto_rest::client::RestClient;
use rialto_types::id::{Revision, ServiceName, Timestamp};
use rialto_types::object::Key;
use rialto_types::resource::rollout::{Rollout, RolloutPhase};
use rialto_types::resource::staged::StagedChange;
use serde::Serialize;

use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, Printer};

/// Where a rollout or a staged change is.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Progress {
    pub(crate) services: Vec<ServiceName>,
    /// Empty unless it is a staged change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) objects: Vec<Key>,
    pub(crate) began: Revision,
    phase: RolloutPhase,
    halted: bool,
    /// Such as `stage 1 of 3 (east)`.
    step: String,
    why: String,
    #[serde(skip)]
    pub(crate) is_active: bool,
    /// When it began, and when it ended or reached its step.
    #[serde(skip)]
    span: (Timestamp, Timestamp),
}

impl Progress {
    fn of_rollout(rollout: Rollout) -> Self {
        let span = (rollout.began_at, rollout.since);
        let Rollout { service, to, plan, phase, step, percent, began, why, .. } = rollout;
        Self {
            services: vec![service],
            objects: Vec::new(),
            began,
            phase,
            halted: false,
            step: format!("step {step} of {} ({percent}% to {to})", plan.steps.len()),
            why,
            is_active: phase.is_active(),
            span,
        }
    }

    fn of_change(change: StagedChange) -> Self {
        let span = (change.began_at, change.since);
        let StagedChange { services, objects, plan, phase, halted, step, began, why, .. } = change;
        let step = format!("stage {step} of {} ({})", plan.stages.len(), plan.stage_name(step));
        Self {
            services,
            objects,
            began,
            phase,
            halted,
            step,
            why,
            is_active: phase.is_active(),
            span,
        }
    }

    /// Objects may leave a staged change, and one revision may begin several.
    fn is_later_state_of(&self, earlier: &Self) -> bool {
        self.began == earlier.began && self.objects.iter().all(|it| earlier.objects.contains(it))
    }

    /// The exit code and its meaning, once there is a result.
    fn result(&self) -> Option<(Exit, &'static str)> {
        match self.phase {
            RolloutPhase::Paused if self.halted => Some((Exit::Failed, "has halted")),
            RolloutPhase::Running | RolloutPhase::Paused => None,
            RolloutPhase::Done => Some((Exit::Done, "is done")),
            RolloutPhase::WentBack => Some((Exit::Failed, "was reverted")),
            RolloutPhase::Stopped => Some((Exit::Failed, "was stopped")),
            RolloutPhase::GivenUp => Some((Exit::Conflict, "was replaced")),
        }
    }

    fn subject(&self) -> String {
        let what = if self.objects.is_empty() { "rollout" } else { "staged change" };
        let services: Vec<String> = self.services.iter().map(ToString::to_string).collect();
        format!("the {what} of {}", services.join(", "))
    }
}

pub(crate) async fn fetch(client: &RestClient) -> Result<Vec<Progress>, CliError> {
    let listed = client.rollouts().await?;
    let staged = listed.staged.into_iter().map(Progress::of_change);
    Ok(listed.items.into_iter().map(Progress::of_rollout).chain(staged).collect())
}

/// What is under way for a service, or else what ended last and all that ran beside it.
pub(super) fn of_service(mut all: Vec<Progress>, service: &ServiceName) -> Vec<Progress> {
    all.retain(|it| it.services.contains(service));
    if all.iter().any(|it| it.is_active) {
        all.retain(|it| it.is_active);
    } else if let Some(last) = all.iter().max_by_key(|it| (it.span.1, it.began)).cloned() {
        all.retain(|it| it.began == last.began || it.span.1 > last.span.0);
    }
    all
}

/// Returns when all have succeeded, one has failed, or the time is over.
pub(crate) async fn until_ended(
    client: &RestClient,
    printer: &Printer,
    mut awaited: Vec<Progress>,
    timeout: Option<Duration>,
) -> Result<(Exit, Vec<Progress>), CliError> {
    let began = Instant::now();
    let mut last_response = began;
    let mut announced: Vec<String> = Vec::new();
    let exit = loop {
        if let Some(exit) = combined_result(&awaited) {
            break exit;
        }
        if timeout.is_some_and(|timeout| began.elapsed() >= timeout) {
            break Exit::TimedOut;
        }
        for progress in awaited.iter().filter(|it| it.is_active) {
            let line = format!("{} is at {}", progress.subject(), progress.step);
            if !announced.contains(&line) {
                print::note(&line);
                announced.push(line);
            }
        }
        tokio::time::sleep(limits::ROLLOUT_POLL_INTERVAL).await;
        let current = match fetch(client).await {
            Ok(current) => current,
            // A rollout outlives the loss of a node, and so does waiting for it.
            Err(_) if last_response.elapsed() < limits::ROLLOUT_OUTAGE_MAX => continue,
            Err(error) => return Err(error),
        };
        last_response = Instant::now();
        for progress in awaited.iter_mut().filter(|it| it.is_active) {
            let later = current.iter().find(|it| it.is_later_state_of(progress));
            *progress = later.ok_or_else(no_longer_listed)?.clone();
        }
    };
    if printer.is_table() {
        printer.write(&awaited.iter().map(describe).collect::<String>())?;
    }
    Ok((exit, awaited))
}

pub(crate) fn no_longer_listed() -> CliError {
    CliError::failed("the rollout is no longer listed")
        .with_hint("`rialto history` shows how it ended")
}

fn combined_result(awaited: &[Progress]) -> Option<Exit> {
    let exits = || awaited.iter().map(|it| it.result().map(|(exit, _)| exit));
    let failure = exits().flatten().find(|exit| *exit != Exit::Done);
    failure.or_else(|| exits().all(|exit| exit.is_some()).then_some(Exit::Done))
}

fn describe(progress: &Progress) -> String {
    let (subject, step, why) = (progress.subject(), &progress.step, print::one_line(&progress.why));
    match progress.result() {
        Some((Exit::Done, what)) => format!("{subject} {what}: {why}\n"),
        Some((_, what)) => format!("{subject} {what} at {step}: {why}\n"),
        None => format!("{subject} is still at {step}: {why}\n"),
    }
}

#[cfg(test)]
mod tests;
