//! `shift`, `drain` and `undrain`: move traffic between backends or clusters.

use std::collections::BTreeMap;

use rialto_types::api::{DrainResult, ShiftRequest, WriteOutcome, WriteResponse};
use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::object::{Key, Kind};
use rialto_types::resource::rollout::{RolloutPlan, RolloutRequest};
use rialto_types::resource::route::{HeaderMatch, ValueMatchKind};

use super::apply::{self, ChangeOptions};
use super::rollout::RolloutOptions;
use super::{ApiOptions, converge, explain};
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat};

/// Split a service's traffic by weight between versions or clusters
///
/// With `--steps`, traffic moves to one backend automatically, and rolls back if a guard fails.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto shift books/reviews reviews-v1=90 reviews-v3=10 --wait
  rialto shift books/details west=50 east=50
  rialto shift books/reviews reviews-v3=1 --header 'x-canary: yes'
  rialto shift books/reviews reviews-v3 --steps 1,10,50,100 --every 5m --guard 'errors<1%'
  rialto unshift books/reviews")]
pub struct ShiftArguments {
    /// The service that clients call
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    /// Services in the same namespace with their weights, such as `reviews-v1=90 reviews-v3=10`, or
    /// clusters, such as `west=90 east=10`; with `--steps`, only the target's name
    #[arg(value_name = "BACKEND=WEIGHT", required = true, value_parser = share)]
    weights: Vec<BackendWeight>,
    /// Shift only calls with this header, as `NAME: VALUE`; other calls are unaffected
    #[arg(long, value_name = "NAME: VALUE", value_parser = explain::header)]
    #[arg(conflicts_with = "steps")]
    header: Option<(String, String)>,
    #[command(flatten)]
    steps: RolloutOptions,
    /// Allow a backend that no cluster exports yet; its share fails until one does
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

/// Move a cluster's traffic elsewhere, for maintenance
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto drain west --dry-run
  rialto drain west --wait --reason 'new kernel'")]
pub struct DrainArguments {
    /// The cluster's name; `rialto get clusters` lists them
    cluster: ClusterName,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

/// Bring a drained cluster's traffic back
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto undrain west --wait")]
pub struct UndrainArguments {
    #[command(flatten)]
    pub(super) drain: DrainArguments,
}

/// A backend and its weight. The target of a rollout has no weight.
type BackendWeight = (ResourceName, Option<u32>);

fn share(text: &str) -> anyhow::Result<BackendWeight> {
    let Some((backend, weight)) = text.split_once('=') else { return Ok((text.parse()?, None)) };
    let invalid = |_| anyhow::anyhow!("the weight `{weight}` is not a whole number");
    Ok((backend.parse()?, Some(weight.parse::<u32>().map_err(invalid)?)))
}

pub(super) async fn shift(arguments: ShiftArguments) -> Result<Exit, CliError> {
    if let Some(plan) = arguments.steps.plan() {
        return start_rollout(&arguments, plan).await;
    }
    let mut weights = BTreeMap::new();
    for (name, weight) in &arguments.weights {
        let Some(weight) = weight else {
            return Err(CliError::usage(format!(
                "`{name}` is not BACKEND=WEIGHT, such as `reviews-v3=10`"
            )));
        };
        if weights.insert(name.clone(), *weight).is_some() {
            return Err(CliError::usage(format!("`{name}` is given two weights; keep one")));
        }
    }
    let change = &arguments.options;
    let service = &arguments.service;
    let (client, printer) = arguments.api.client_and_printer()?;
    let reason = change.reason.clone();
    let force = arguments.force;
    let header = arguments.header.clone().map(|(name, value)| HeaderMatch {
        kind: ValueMatchKind::Exact,
        name,
        value,
    });
    let request = ShiftRequest { weights, header, reason, force };
    let written = client.shift(service, &request, &change.write_options()).await?;
    let key = route_of(service, &written);
    let mut results = apply::WriteBatch::default();
    let is_new = !change.dry_run && written.outcome != WriteOutcome::Unchanged;
    // `unshift` would drop the weights that an earlier route had, unless clusters state them.
    let had_weights = written.before.as_deref().is_some_and(|route| !route.metadata.is_stated());
    let next = match (&arguments.header, had_weights || !written.other_routes.is_empty()) {
        (Some(_), _) => format!("`rialto unshift {service} --header` ends it"),
        (None, true) => format!("`rialto revert --only {}` undoes it", written.revision),
        (None, false) => format!("`rialto unshift {service}` ends it"),
    };
    results.record(&printer, key, written, change.dry_run)?;
    if is_new && printer.is_table() {
        printer.write(&format!("next: {next}\n"))?;
    }
    results.finish(&client, change, &printer).await
}

/// The route that a shift wrote.
fn route_of(service: &ServiceName, written: &WriteResponse) -> Key {
    let document = written.after.as_deref().or(written.before.as_deref());
    let kind = document.and_then(|document| document.kind.parse().ok()).unwrap_or(Kind::HttpRoute);
    let name = document.map_or(&service.name, |document| &document.metadata.name).clone();
    Key { kind, namespace: Some(service.namespace.clone()), name }
}

async fn start_rollout(arguments: &ShiftArguments, plan: RolloutPlan) -> Result<Exit, CliError> {
    let ShiftArguments { service, weights, force, options: change, .. } = arguments;
    let [(to, None)] = &weights[..] else {
        let text = "`--steps` moves the traffic to one backend, which has no weight of its own";
        let example = "such as `rialto shift books/reviews reviews-v3 --steps 1,10,50,100`";
        return Err(CliError::usage(text).with_hint(example));
    };
    let (client, printer) = arguments.api.client_and_printer()?;
    let to = to.clone();
    let reason = change.reason.clone();
    let deadline = arguments.steps.deadline;
    let request = RolloutRequest { to, plan, deadline, reason, force: *force };
    let written = client.begin_rollout(service, &request, &change.write_options()).await?;
    let has_weights = written.outcome == WriteOutcome::Unchanged;
    let mut results = apply::WriteBatch::default();
    results.record(&printer, route_of(service, &written), written, change.dry_run)?;
    if !change.dry_run && printer.is_table() {
        let begun =
            if has_weights { "the rollout begins with the weights as they are\n" } else { "" };
        printer.write(&format!(
            "{begun}next: `rialto rollout` shows its progress, `rialto rollout stop {service}` \
             rolls it back\n"
        ))?;
    }
    results.finish(&client, change, &printer).await
}

pub(super) async fn set_drained(
    arguments: &DrainArguments,
    drained: bool,
) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let options = arguments.options.write_options();
    let result = client.set_drained(&arguments.cluster, drained, &options).await?;
    let ChangeOptions { dry_run, wait, .. } = &arguments.options;
    let text = if printer.format == OutputFormat::Name {
        format!("{}\n", result.cluster)
    } else {
        drain_text(&result, *dry_run)
    };
    let revision = (!dry_run).then_some(result.revision);
    converge::finish_change(&client, &printer, wait, (&result, revision), text).await
}

fn drain_text(result: &DrainResult, dry_run: bool) -> String {
    let DrainResult { cluster, drained, revision, moved, kept, .. } = result;
    if result.unchanged {
        let state = if *drained { "is drained already" } else { "was not drained" };
        return format!("cluster {cluster} {state}; nothing was changed\n");
    }
    let mut text = match (drained, dry_run) {
        (true, false) => format!("cluster {cluster} is drained at revision {revision}\n"),
        (true, true) => format!("cluster {cluster} would be drained; nothing was changed\n"),
        (false, false) => format!("cluster {cluster} serves again at revision {revision}\n"),
        (false, true) => format!("cluster {cluster} would serve again; nothing was changed\n"),
    };
    let word = if *drained { "leaves" } else { "comes back to" };
    if !moved.is_empty() {
        let services = print::pluralize(moved.len(), "service", "services");
        text.push_str(&format!("  traffic of {services} {word} it: {}\n", join_names(moved)));
    }
    if *drained && !kept.is_empty() {
        text.push_str(&format!(
            "  still served there, as no other cluster may serve them: {}\n",
            join_names(kept)
        ));
    }
    if *drained && !dry_run {
        text.push_str(&format!("next: `rialto undrain {cluster}` brings the traffic back\n"));
    }
    text
}

fn join_names(services: &[ServiceName]) -> String {
    services.iter().map(ServiceName::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
