//! `unshift`: removes a service's traffic split.

use std::collections::BTreeMap;

use rialto_core::state::shift::{self, UnshiftScope};
use rialto_types::api::Precondition;
use rialto_types::id::ServiceName;
use rialto_types::object::{Category, Kind};
use rialto_wire::client::WriteOptions;

use super::ApiOptions;
use super::apply::{ChangeOptions, WriteBatch};
use crate::failure::{CliError, Exit};
use crate::print;

/// End a shift: the service itself serves its calls again, nearest cluster first
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto unshift books/reviews --wait
  rialto unshift books/reviews --header")]
pub(crate) struct Arguments {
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
    let (client, printer) = api.open()?;
    let mut versions = BTreeMap::new();
    let mut routes = Vec::new();
    for kind in Kind::of(Category::Route) {
        for document in client.list(kind, Some(&service.namespace)).await?.items {
            let version = document.metadata.resource_version;
            let Ok(route) = document.into_resource() else { continue };
            versions.extend(version.map(|version| (route.key(), version)));
            routes.push(route);
        }
    }
    let ending = if *header { UnshiftScope::ByHeader } else { UnshiftScope::All };
    let unshift = shift::unshift(service, ending, &routes).map_err(|problem| {
        CliError::failed(problem.detail).with_hint(problem.hint.unwrap_or_default())
    })?;
    for warning in &unshift.warnings {
        print::note(&format!("{} {warning}", print::label("warning")));
    }
    if unshift.routes.is_empty() {
        let what = if *header { "has no shift by header" } else { "is not shifted" };
        print::note(&format!("{service} {what}; nothing was changed"));
    }
    let mut results = WriteBatch::default();
    for (key, rest) in unshift.routes {
        let version = versions.get(&key).copied();
        let precondition = version.map_or(Precondition::None, Precondition::IfMatch);
        let options = WriteOptions { precondition, ..change.write_options() };
        let written = match &rest {
            Some(route) => client.put(route, &options).await?,
            None => client.delete(&key, &options).await?,
        };
        results.record(&printer, key, written, change.dry_run)?;
    }
    results.finish(&client, change, &printer).await
}
