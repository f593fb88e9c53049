//! `unshift`: removes a service's traffic split.

use std::collections::BTreeMap;

use rialto_control::state::traffic::shift::{self, UnshiftScope};
use rialto_rest::client::{Error, RestClient, WriteOptions};
use rialto_types::api::{Precondition, UnshiftRequest};
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Category, Document, Kind};

use super::ApiOptions;
use super::apply::{ChangeOptions, WriteBatch};
use crate::failure::{CliError, Exit};
use crate::print::{self, Printer};

/// End a shift: the service itself serves its calls again, nearest cluster first
///
/// It removes all weights. To return to the weights before a shift, use `rialto revert --only`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto unshift books/reviews --wait
  rialto unshift books/reviews --header")]
pub struct Arguments {
    /// The service that clients call
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    /// Remove only the rule that `shift --header` added
    #[arg(long)]
    header: bool,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let Arguments { service, header, options: change, api } = &arguments;
    let (client, printer) = api.client_and_printer()?;
    let request = UnshiftRequest { header: *header };
    let result = match client.unshift(service, &request, &change.write_options()).await {
        Ok(result) => result,
        Err(Error::Refused(problem)) if problem.code == Code::PathUnknown => {
            return unshift_in_client(&arguments, &client, &printer).await;
        }
        Err(Error::Refused(problem)) if problem.subject == Some(service.to_string()) => {
            return Err(cannot_unshift(*problem));
        }
        Err(error) => return Err(error.into()),
    };
    print_notes(&arguments, &result.warnings, result.written.len());
    let mut results = WriteBatch::default();
    for written in result.written {
        let key = written.before.as_deref().or(written.after.as_deref()).and_then(Document::key);
        let key =
            key.ok_or_else(|| CliError::failed("the control plane's response names no route"))?;
        results.record(&printer, key, written, change.dry_run)?;
    }
    results.finish(&client, change, &printer).await
}

/// Lists, decides and writes here, for a control plane of a release without the `unshift` action.
async fn unshift_in_client(
    arguments: &Arguments,
    client: &RestClient,
    printer: &Printer,
) -> Result<Exit, CliError> {
    let Arguments { service, header, options: change, .. } = arguments;
    let mut versions = BTreeMap::new();
    let mut routes = Vec::new();
    for kind in Kind::in_category(Category::Route) {
        let listed = match client.list(kind, Some(&service.namespace)).await {
            // The first release has only some of the route kinds.
            Err(Error::Refused(problem)) if problem.code == Code::PathUnknown => continue,
            listed => listed?,
        };
        for document in listed.items {
            let version = document.metadata.resource_version;
            let Ok(route) = document.into_resource() else { continue };
            versions.extend(version.map(|version| (route.key(), version)));
            routes.push(route);
        }
    }
    let ending = if *header { UnshiftScope::ByHeader } else { UnshiftScope::All };
    let unshift = shift::unshift(service, ending, &routes).map_err(cannot_unshift)?;
    print_notes(arguments, &unshift.warnings, unshift.routes.len());
    let mut results = WriteBatch::default();
    for (key, rest) in unshift.routes {
        let version = versions.get(&key).copied();
        let precondition = version.map_or(Precondition::None, Precondition::IfMatch);
        let options = WriteOptions { precondition, ..change.write_options() };
        let written = match &rest {
            Some(route) => client.put(route, &options).await?,
            None => client.delete(&key, &options).await?,
        };
        results.record(printer, key, written, change.dry_run)?;
    }
    results.finish(client, change, printer).await
}

fn cannot_unshift(problem: Problem) -> CliError {
    CliError::failed(problem.detail).with_hint(problem.hint.unwrap_or_default())
}

fn print_notes(arguments: &Arguments, warnings: &[String], route_count: usize) {
    for warning in warnings {
        print::note(&format!("{} {warning}", print::label("warning")));
    }
    if route_count == 0 {
        let what = if arguments.header { "has no shift by header" } else { "is not shifted" };
        print::note(&format!("{} {what}; nothing was changed", arguments.service));
    }
}
