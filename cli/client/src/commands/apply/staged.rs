//! `apply --stages`: puts routes and policies in force cluster by cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_rest::client::{RestClient, WriteOptions};
use rialto_types::api::WriteOutcome;
use rialto_types::api::plan::PlanRequest;
use rialto_types::duration;
use rialto_types::object::{Document, Key};
use rialto_types::resource::rollout::Guard;
use rialto_types::resource::staged::{
    STAGES_ANNOTATION, Stage, StagedChange, StagedPlan, StagedRequest, StagedWrites, is_stageable,
};

use super::{ChangeOptions, WriteBatch, stale};
use crate::commands::documents::LoadedResource;
use crate::commands::rollout::wait::{self, Progress};
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, Printer};

/// The options that make `apply` a staged change.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct StagedOptions {
    /// Put the change in force cluster by cluster, such as `east,west+north,rest`, and revert it if
    /// a guard fails; `--wait` then waits for the result
    #[arg(long, value_name = "CLUSTER,...", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["take_over", "prune", "diff", "fail_on_stale"])]
    stages: Vec<Stage>,
    /// The minimum duration of each stage, 10s or more; 5m by default
    #[arg(long, value_name = "TIME", requires = "stages", value_parser = duration::parse)]
    every: Option<Duration>,
    /// Revert unless this holds: a limit on `errors`, `denied`, `failover`, `p50`, `p95` or `p99`;
    /// may be repeated; `errors<1%` and `denied<1%` by default
    #[arg(long = "guard", value_name = "GUARD", requires = "stages")]
    guards: Vec<Guard>,
    /// Requests that a stage must see before the next one; 100 by default
    #[arg(long, value_name = "COUNT", requires = "stages")]
    requests: Option<u64>,
    /// Revert if the guards cannot judge a stage within this time; one hour more than `--every` by
    /// default
    #[arg(long, value_name = "TIME", requires = "stages", value_parser = duration::parse)]
    deadline: Option<Duration>,
    /// Let a failed guard revert an AccessPolicy too, which otherwise only halts
    #[arg(long, requires = "stages")]
    revert_access: bool,
    /// Do not count the denials that `rialto plan` predicts for these files
    #[arg(long, requires = "stages")]
    accept_denied: bool,
}

impl StagedOptions {
    pub(super) fn is_requested(&self) -> bool {
        !self.stages.is_empty()
    }

    fn plan(&self) -> StagedPlan {
        StagedPlan {
            every: self.every.unwrap_or(limits::STAGE_TIME_DEFAULT),
            guards: self.guards.clone(),
            requests: self.requests.unwrap_or(limits::ROLLOUT_REQUESTS_DEFAULT),
            deadline: self.deadline,
            revert_access: self.revert_access,
            ..StagedPlan::new(self.stages.clone())
        }
    }
}

/// Only agents read the annotation, so whoever applies such a file may expect stages in vain.
pub(super) fn warn_about_annotations(found: &[LoadedResource]) {
    let is_annotated =
        |it: &&LoadedResource| it.resource.metadata.annotations.contains_key(STAGES_ANNOTATION);
    print::warnings(found.iter().find(is_annotated).map(|it| {
        let key = it.resource.key();
        format!("{key}: `{STAGES_ANNOTATION}` acts only in Kubernetes; here, pass `--stages`")
    }));
}

pub(super) async fn run(
    (client, printer): (&RestClient, &Printer),
    found: &[LoadedResource],
    staged: &StagedOptions,
    options: &ChangeOptions,
) -> Result<Exit, CliError> {
    let mut plan = staged.plan();
    plan.check().map_err(|it| {
        let flag = if it.field == "guards" { "guard" } else { it.field.as_str() };
        CliError::usage(format!("`--{flag}`: {}", it.reason))
    })?;
    let found = stageable(client, found).await?;
    let keys: Vec<Key> = found.iter().map(|it| it.resource.key()).collect();
    let Some(namespace) = keys.first().and_then(|key| key.namespace.as_ref()) else {
        return Err(CliError::usage("the files have no route or policy to stage"));
    };
    let objects: Vec<Document> = found.iter().map(|it| it.document()).collect();
    if staged.accept_denied {
        plan.accept_denied = predicted_denials(client, &objects).await?;
    }
    let request = StagedRequest { objects, plan, if_unchanged: false };
    let response = client.begin_staged(namespace, &request, &options.write_options()).await?;
    let StagedWrites { written, change, .. } = response.clone();
    let mut results = WriteBatch::default();
    for (found, written) in found.iter().zip(written) {
        print::warnings(stale::warning(found, &written, options.dry_run));
        results.record(printer, found.resource.key(), written, options.dry_run)?;
    }
    if printer.is_table() {
        printer.write(&describe(change.as_ref(), options))?;
    } else if printer.is_structured() {
        printer.print(&response, |_| String::new())?;
    }
    let Some(timeout) = options.wait.requested().filter(|_| !options.dry_run) else {
        return Ok(Exit::Done);
    };
    // A pipeline that runs again waits for the change that its first run began.
    let has_objects = |it: &Progress| it.objects.iter().any(|key| keys.contains(key));
    let begun = change.map(|change| change.began);
    let is_awaited = |it: &Progress| has_objects(it) && (it.is_active || Some(it.began) == begun);
    let all = wait::fetch(client).await?;
    let awaited: Vec<Progress> = all.into_iter().filter(is_awaited).collect();
    if awaited.is_empty() && begun.is_some() {
        return Err(wait::no_longer_listed());
    }
    wait::until_ended(client, printer, awaited, timeout).await.map(|(exit, _)| exit)
}

/// The routes and policies. Other objects may be among the files, as long as they do not change.
async fn stageable<'a>(
    client: &RestClient,
    found: &'a [LoadedResource],
) -> Result<Vec<&'a LoadedResource>, CliError> {
    let (kept, others): (Vec<&LoadedResource>, Vec<&LoadedResource>) =
        found.iter().partition(|it| is_stageable(it.resource.spec.kind()));
    let dry_run = WriteOptions { dry_run: true, ..WriteOptions::default() };
    for other in others {
        let key = other.resource.key();
        let written = client.put_document(&key, &other.document(), &dry_run).await?;
        if written.outcome != WriteOutcome::Unchanged {
            let text = format!("{}: {key} is neither a route nor a policy", other.origin);
            return Err(CliError::usage(text).with_hint("apply it first, without `--stages`"));
        }
    }
    Ok(kept)
}

/// The callers of the last five minutes that the objects would deny.
async fn predicted_denials(
    client: &RestClient,
    objects: &[Document],
) -> Result<Vec<String>, CliError> {
    let over = Some(limits::TRAFFIC_WINDOW_MAX);
    let request = PlanRequest { apply: objects.to_vec(), over, ..PlanRequest::default() };
    let denials = client.plan(&request).await?.impact.denials;
    let (mut active, mut idle) = (BTreeSet::<String>::new(), BTreeSet::<String>::new());
    for caller in denials.into_iter().map(|denial| denial.caller) {
        let name = match caller.identity {
            Some(identity) => identity.to_string(),
            None => caller.cluster.to_string(),
        };
        let callers = if caller.last_served.is_none() { &mut active } else { &mut idle };
        callers.insert(name);
    }
    print::warnings(idle.difference(&active).map(|name| {
        format!("{name} would be denied too, but has not called lately, so its denials count")
    }));
    Ok(active.into_iter().collect())
}

fn describe(change: Option<&StagedChange>, options: &ChangeOptions) -> String {
    let Some(StagedChange { plan, services, .. }) = change else {
        return "no spec changes, so no staged change begins\n".into();
    };
    let stages: Vec<String> = plan.stages.iter().map(Stage::to_string).collect();
    let guards: Vec<String> = plan.guards.iter().map(Guard::to_string).collect();
    let (stages, guards) = (stages.join(", then "), guards.join(", "));
    let verb = if options.dry_run { "would go" } else { "goes" };
    let every = duration::format(plan.every);
    let mut text =
        format!("the change {verb} to {stages}; at least {every} each, under {guards}\n");
    for caller in &plan.accept_denied {
        text += &format!("denials of {caller} do not count\n");
    }
    if options.dry_run {
        text += "nothing was changed\n";
    } else if let Some(service) = services.first().filter(|_| options.wait.requested().is_none()) {
        text += &format!("`rialto rollout wait {service}` waits for the result\n");
    }
    text
}
