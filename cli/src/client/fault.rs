//! `fault`: calls of a service fail on demand, for a while.

use std::time::Duration;

use rialto_types::api::Precondition;
use rialto_types::duration;
use rialto_types::id::{Revision, ServiceName, Timestamp};
use rialto_types::object::{Document, Key, Kind, Metadata, Resource, Spec};
use rialto_types::policy::{AccessSource, FaultOnDemand, IdentityPattern, TrafficPolicySpec};
use rialto_wire::client::WriteOptions;

use super::Api;
use super::apply::{Change, Done};
use super::get::now;
use crate::failure::{Exit, Failure};
use crate::print;

/// Have a share of a service's calls fail or wait, for a while
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto fault books/reviews --abort 503 --percent 10 --for 5m
  rialto fault books/reviews --delay 2s --from 'spiffe://*/ns/books/sa/productpage'
  rialto fault books/reviews --stop")]
pub(crate) struct Arguments {
    /// The service that clients call, or one version of it
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    /// Answer with this status: 400 to 599
    #[arg(long, value_name = "STATUS", conflicts_with = "reset")]
    abort: Option<u16>,
    /// Reset the caller's connection
    #[arg(long)]
    reset: bool,
    /// Have the call wait before it goes on or fails
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    delay: Option<Duration>,
    /// The share of the calls
    #[arg(long, default_value_t = 100)]
    percent: u32,
    /// Only calls of these identities; may be repeated
    #[arg(long, value_name = "IDENTITY", value_parser = identity)]
    from: Vec<IdentityPattern>,
    /// When it ends by itself: at most an hour
    #[arg(
        long = "for",
        value_name = "DURATION",
        default_value = "5m",
        value_parser = duration::parse
    )]
    time: Duration,
    /// End the service's faults at once
    #[arg(long, conflicts_with_all = ["abort", "reset", "delay", "from"])]
    stop: bool,
    #[command(flatten)]
    options: Change,
    #[command(flatten)]
    api: Api,
}

fn identity(text: &str) -> Result<IdentityPattern, String> {
    text.to_owned().try_into()
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, Failure> {
    let Arguments { service, options: change, api, .. } = &arguments;
    if !arguments.stop && !arguments.reset && arguments.abort.is_none() && arguments.delay.is_none()
    {
        let text = "say what goes wrong: `--abort STATUS`, `--reset` or `--delay DURATION`";
        return Err(Failure::usage(text));
    }
    let (client, printer) = api.open()?;
    let policies = client.list(Kind::TrafficPolicy, Some(&service.namespace)).await?.items;
    let mut done = Done::default();
    if arguments.stop {
        let ends = ends(service, policies)?;
        if ends.is_empty() {
            print::note(&format!("{service} has no faults on demand; nothing was changed"));
        }
        for End { key, version, rest } in ends {
            let precondition = version.map_or(Precondition::None, Precondition::IfMatch);
            let options = WriteOptions { precondition, ..change.write_options() };
            let written = match &rest {
                Some(policy) => client.put(policy, &options).await?,
                None => client.delete(&key, &options).await?,
            };
            done.written(&printer, key, written, change.dry_run)?;
        }
        return done.finish(&client, change, &printer).await;
    }
    let policy = policy(&arguments, now())?;
    let key = policy.key();
    if let Some(other) = ends(service, policies)?.into_iter().find(|end| end.key != key) {
        let text = format!("{} states faults of {service} already", other.key);
        let hint = format!("`rialto fault {service} --stop` ends them");
        return Err(Failure::failed(text).with_hint(hint));
    }
    let written = client.put(&policy, &change.write_options()).await?;
    done.written(&printer, key, written, change.dry_run)?;
    if !change.dry_run && matches!(printer.format, print::Format::Table | print::Format::Wide) {
        let time = duration::format(arguments.time);
        let next = format!("next: it ends in {time}, or by `rialto fault {service} --stop`\n");
        printer.data(&next)?;
    }
    done.finish(&client, change, &printer).await
}

/// A policy of its own, so that it can go without a trace.
fn policy(arguments: &Arguments, now: Timestamp) -> Result<Resource, Failure> {
    let Arguments { service, abort, reset, delay, percent, from, time, .. } = arguments;
    let name = format!("fault-{}", service.name).parse();
    let name = name.map_err(|error: rialto_types::id::Error| Failure::usage(error.to_string()))?;
    let source = AccessSource { identities: from.clone(), ..AccessSource::default() };
    let fault = FaultOnDemand {
        until: now.plus(*time),
        percent: *percent,
        from: if from.is_empty() { Vec::new() } else { vec![source] },
        delay: *delay,
        abort: *abort,
        reset: *reset,
        loss: false,
    };
    let spec = TrafficPolicySpec { faults: vec![fault], ..TrafficPolicySpec::of(&service.name) };
    let metadata = Metadata::new(Some(service.namespace.clone()), name);
    Ok(Resource { metadata, spec: Spec::TrafficPolicy(spec) })
}

/// How the faults of one policy end: it goes, or stays without them if it does more.
#[derive(Debug, PartialEq)]
struct End {
    key: Key,
    version: Option<Revision>,
    rest: Option<Resource>,
}

fn ends(service: &ServiceName, policies: Vec<Document>) -> Result<Vec<End>, Failure> {
    let mut ends = Vec::new();
    for document in policies {
        let version = document.metadata.resource_version;
        let Ok(mut resource) = document.into_resource() else { continue };
        let key = resource.key();
        let Spec::TrafficPolicy(spec) = &mut resource.spec else { continue };
        let is_about = spec.target_refs.iter().any(|target| target.name == service.name);
        if spec.faults.is_empty() || !is_about {
            continue;
        }
        if spec.target_refs.len() > 1 {
            let text = format!("{key} has the calls of other services fail, too");
            return Err(Failure::failed(text).with_hint(format!("take {service} out of it")));
        }
        spec.faults.clear();
        let does_more = *spec != TrafficPolicySpec::of(&service.name);
        ends.push(End { key, version, rest: does_more.then_some(resource) });
    }
    Ok(ends)
}

#[cfg(test)]
mod tests;
