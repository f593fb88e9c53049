//! `rollout`, and the options of `shift --steps`, which starts one.

use std::time::Duration;

use rialto_rest::client::RestClient;
use rialto_types::duration;
use rialto_types::id::ServiceName;
use rialto_types::limits;
use rialto_types::object::{Key, Kind};
use rialto_types::resource::rollout::{Guard, Rollout, RolloutControl, RolloutPhase, RolloutPlan};
use rialto_types::resource::staged::{Rollouts, StagedChange, is_stageable};
use rialto_wire::identity::now;

use super::apply::ChangeOptions;
use super::{ApiOptions, converge};
use crate::failure::{CliError, Exit};
use crate::print::{self, Style, TextTable};

pub(super) mod wait;

/// The options that make `shift` a rollout.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct RolloutOptions {
    /// Move the traffic to one backend in these steps, in percent, such as `1,10,50,100`
    #[arg(long, value_name = "PERCENT,...", value_delimiter = ',')]
    steps: Vec<u8>,
    /// The minimum duration of each step, 10s or more; 5m by default
    #[arg(long, value_name = "TIME", requires = "steps", value_parser = duration::parse)]
    every: Option<Duration>,
    /// Roll back unless this condition holds, such as `errors<1%` or `p99<200ms`; may be repeated
    #[arg(long = "guard", value_name = "GUARD", requires = "steps")]
    guards: Vec<Guard>,
    /// Requests that the backend must receive before the next step; 100 by default
    #[arg(long, value_name = "COUNT", requires = "guards")]
    requests: Option<u64>,
    /// Roll back if the guards cannot judge a step within this time; one hour more than `--every`
    /// by default
    #[arg(long, value_name = "TIME", requires = "guards", value_parser = duration::parse)]
    pub(super) deadline: Option<Duration>,
}

impl RolloutOptions {
    pub(super) fn plan(&self) -> Option<RolloutPlan> {
        let Self { steps, every, guards, requests, .. } = self.clone();
        (!steps.is_empty()).then(|| RolloutPlan {
            steps,
            every: every.unwrap_or(crate::limits::ROLLOUT_STEP_DEFAULT),
            guards,
            requests: requests.unwrap_or(limits::ROLLOUT_REQUESTS_DEFAULT),
        })
    }
}

/// List, pause, resume, stop or wait for rollouts and staged changes
///
/// `rialto shift SERVICE BACKEND --steps` starts a rollout, and `rialto apply --stages` a staged
/// change.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  rialto rollout
  rialto rollout wait books/reviews --within 30m
  rialto rollout pause books/reviews
  rialto rollout stop books/reviews --reason 'wrong release'"
)]
pub struct Arguments {
    #[command(subcommand)]
    steer: Option<RolloutSubcommand>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Subcommand)]
enum RolloutSubcommand {
    /// Stop advancing; the guards stay active
    Pause(RolloutSelector),
    /// Continue a paused rollout
    Resume(RolloutSelector),
    /// End the rollout and restore the original weights, or the previous version
    Stop(StopArguments),
    /// Wait for the result
    ///
    /// The exit code is 0 if it is done, 1 if it was reverted, halted or stopped, 5 if a later
    /// change replaced it, and 6 if `--within` has passed.
    Wait(WaitArguments),
}

#[derive(Debug, clap::Args)]
struct WaitArguments {
    /// The service that clients call
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    /// Stop waiting after this time; the rollout continues
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    within: Option<Duration>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Args)]
struct RolloutSelector {
    /// The service that clients call
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, clap::Args)]
struct StopArguments {
    /// Leave the weights as they are, or put a staged change in force everywhere
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    steered: RolloutSelector,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (steered, steer) = match arguments.steer {
        None => return list(&arguments.api).await,
        Some(RolloutSubcommand::Wait(arguments)) => return wait_for_result(arguments).await,
        Some(RolloutSubcommand::Pause(steered)) => (steered, RolloutControl::Pause),
        Some(RolloutSubcommand::Resume(steered)) => (steered, RolloutControl::Resume),
        Some(RolloutSubcommand::Stop(StopArguments { keep: false, steered })) => {
            (steered, RolloutControl::Stop)
        }
        Some(RolloutSubcommand::Stop(StopArguments { keep: true, steered })) => {
            (steered, RolloutControl::Keep)
        }
    };
    let RolloutSelector { service, options: change, api } = &steered;
    let (client, printer) = api.client_and_printer()?;
    let written = client.control_rollout(service, steer, &change.write_options()).await?;
    print::warnings(&written.warnings);
    let what = match steer {
        RolloutControl::Pause => "is paused",
        RolloutControl::Resume => "is resumed",
        RolloutControl::Stop | RolloutControl::Keep => "has ended",
    };
    let text = if change.dry_run {
        format!("the rollout of {service} accepts this action; nothing was changed\n")
    } else {
        format!("the rollout of {service} {what}, at revision {}\n", written.revision)
    };
    let revision = (!change.dry_run).then_some(written.revision);
    converge::finish_change(&client, &printer, &change.wait, (&written, revision), text).await
}

async fn wait_for_result(arguments: WaitArguments) -> Result<Exit, CliError> {
    let WaitArguments { service, within, api } = arguments;
    let (client, printer) = api.client_and_printer()?;
    let awaited = wait::of_service(wait::fetch(&client).await?, &service);
    if awaited.is_empty() {
        let text = format!("{service} has no rollout or staged change");
        return Err(CliError::new(Exit::NotFound, text).with_hint("`rialto rollout` lists them"));
    }
    let (exit, ended) = wait::until_ended(&client, &printer, awaited, within).await?;
    if printer.is_structured() {
        printer.print(&serde_json::json!({ "items": ended }), |_| String::new())?;
    }
    Ok(exit)
}

async fn list(api: &ApiOptions) -> Result<Exit, CliError> {
    let (client, printer) = api.client_and_printer()?;
    let rollouts = client.rollouts().await?;
    if rollouts.items.is_empty() && rollouts.staged.is_empty() {
        print::note("no rollouts; `rialto shift --help` shows how to start one");
    }
    let staged = rollouts.staged.iter().filter_map(|it| it.services.first());
    let names = rollouts.items.iter().map(|it| &it.service).chain(staged);
    printer.print_list(&rollouts, names, |_| table(&rollouts))?;
    Ok(Exit::Done)
}

fn table(rollouts: &Rollouts) -> String {
    if rollouts.items.is_empty() && rollouts.staged.is_empty() {
        return String::new();
    }
    let mut table =
        TextTable::new(&["SERVICE", "TO", "STEP", "SHARE", "STATE", "SINCE", "REQUESTS", "WHY"]);
    for rollout in &rollouts.items {
        let requests = rollout.rates.as_ref().map(|rates| rates.requests.to_string());
        table.add_row(vec![
            rollout.service.to_string(),
            rollout.to.to_string(),
            format!("{}/{}", rollout.step, rollout.plan.steps.len()),
            format!("{}%", rollout.percent),
            phase_name(rollout.phase).to_string(),
            print::format_age(rollout.since.age(now())),
            requests.unwrap_or_default(),
            rollout.why.clone(),
        ]);
    }
    for change in &rollouts.staged {
        let services: Vec<String> = change.services.iter().map(ToString::to_string).collect();
        table.add_row(vec![
            services.join(","),
            object_names(change),
            format!("{}/{}", change.step, change.plan.stages.len()),
            change.plan.stage_name(change.step),
            state_name(change).to_string(),
            print::format_age(change.since.age(now())),
            change.requests.map(|count| count.to_string()).unwrap_or_default(),
            change.why.clone(),
        ]);
    }
    table.render()
}

/// Such as `HTTPRoute/reviews+2`.
fn object_names(change: &StagedChange) -> String {
    let Some((first, others)) = change.objects.split_first() else { return String::new() };
    let more = if others.is_empty() { String::new() } else { format!("+{}", others.len()) };
    format!("{}/{}{more}", first.kind, first.name)
}

fn state_name(change: &StagedChange) -> &'static str {
    if change.halted { "Halted" } else { phase_name(change.phase) }
}

fn phase_name(phase: RolloutPhase) -> &'static str {
    match phase {
        RolloutPhase::Running => "Running",
        RolloutPhase::Paused => "Paused",
        RolloutPhase::Done => "Done",
        RolloutPhase::WentBack => "WentBack",
        RolloutPhase::Stopped => "Stopped",
        RolloutPhase::GivenUp => "GivenUp",
    }
}

/// A service's last rollout; `None` also if the control plane is too old to have rollouts.
pub(super) async fn fetch(client: &RestClient, key: &Key) -> Option<Rollout> {
    let rollouts = client.rollouts().await.ok()?;
    rollouts.items.into_iter().find(|rollout| {
        let ServiceName { namespace, name } = &rollout.service;
        Some(namespace) == key.namespace.as_ref() && *name == key.name
    })
}

/// The staged changes of a service, or of a route or policy; none if they cannot be read.
pub(super) async fn fetch_staged(client: &RestClient, key: &Key) -> Vec<StagedChange> {
    if key.kind != Kind::Service && !is_stageable(key.kind) {
        return Vec::new();
    }
    let is_service = |it: &ServiceName| {
        key.kind == Kind::Service
            && key.namespace.as_ref() == Some(&it.namespace)
            && key.name == it.name
    };
    let mut staged = client.rollouts().await.map(|it| it.staged).unwrap_or_default();
    staged.retain(|it| it.objects.contains(key) || it.services.iter().any(is_service));
    staged
}

pub(super) fn render_staged(change: &StagedChange, style: Style) -> String {
    let StagedChange { plan, step, why, .. } = change;
    let stage = format!("stage {step} of {} ({})", plan.stages.len(), plan.stage_name(*step));
    let since = print::format_age(change.since.age(now()));
    let (heading, state) = (style.heading("staged change"), state_name(change));
    format!("\n{heading}\n  {}, {stage}: {state} for {since}\n    {why}\n", object_names(change))
}

pub(super) fn render(rollout: &Rollout, style: Style) -> String {
    let Rollout { to, step, percent, phase, why, .. } = rollout;
    let steps = rollout.plan.steps.len();
    let since = print::format_age(rollout.since.age(now()));
    let mark = match phase {
        RolloutPhase::Running | RolloutPhase::Paused | RolloutPhase::Stopped => "-".to_string(),
        RolloutPhase::Done => style.good("✓"),
        RolloutPhase::WentBack => style.bad("✕"),
        RolloutPhase::GivenUp => style.warning("!"),
    };
    let state = phase_name(*phase);
    let heading = style.heading("rollout");
    let where_it_is = format!("to {to}, step {step} of {steps} ({percent}%)");
    format!("\n{heading}\n  {mark} {where_it_is}: {state} for {since}\n    {why}\n")
}

#[cfg(test)]
mod tests;
