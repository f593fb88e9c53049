//! `check`: lists problems in groups, with their fixes. The rules are in `insight::check`.

use rialto_insight::causes::group_checks;
use rialto_insight::check::{CheckInput, CheckedService, StoredObjects, text};
use rialto_rest::client::{Error, RestClient};
use rialto_types::api::check::{CheckLevel, CheckOutcome};
use rialto_types::error::Code;
use rialto_types::object::{Category, Kind};
use rialto_types::traffic;
use rialto_wire::identity::now;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Style};

/// Check the federation for problems and suggest fixes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto check
  rialto check --fail-on warning")]
pub struct Arguments {
    /// Exit with code 8 if there are warnings but no failures
    #[arg(long, value_enum, value_name = "LEVEL")]
    fail_on: Option<FailOn>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum FailOn {
    Warning,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let checks = fetch_checks(&client).await?;
    let is_grouped = printer.format == OutputFormat::Table;
    let shown = if is_grouped { group_checks(checks.clone()) } else { checks.clone() };
    printer.print(&shown, |style| render(&shown, style))?;
    if shown.len() < checks.len() {
        print::note("problems with one cause count as one; `rialto check -o wide` lists each");
    }
    let has = |level| checks.iter().any(|check| check.level == level);
    Ok(match arguments.fail_on {
        _ if has(CheckLevel::Failed) => Exit::Failed,
        Some(FailOn::Warning) if has(CheckLevel::Warning) => Exit::Warned,
        _ => Exit::Done,
    })
}

/// The uncoloured output of `check`, for a support bundle.
pub(super) async fn plain_report(client: &RestClient) -> Result<String, CliError> {
    Ok(render(&fetch_checks(client).await?, Style::default()))
}

async fn fetch_checks(client: &RestClient) -> Result<Vec<CheckOutcome>, Error> {
    match client.check().await {
        Err(Error::Refused(problem)) if problem.code == Code::PathUnknown => {
            check_locally(client).await
        }
        checks => Ok(checks?.items),
    }
}

/// Runs the checks in the client, for an older control plane that has no check endpoint.
async fn check_locally(client: &RestClient) -> Result<Vec<CheckOutcome>, Error> {
    let mut seen = CheckInput::new(client.status().await?);
    match fetch_objects(client).await {
        Ok(stored) => {
            seen.stored = Some(stored);
            seen.upgrade = client.upgrade_status().await.ok();
            seen.traffic = client.traffic(&traffic::TrafficQuery::default()).await.ok();
            seen.failing_services = client.service_rows("").await.unwrap_or_default();
        }
        Err(Error::Refused(problem)) if problem.code == Code::NoLeader => {}
        Err(error) => return Err(error),
    }
    Ok(seen.check(env!("CARGO_PKG_VERSION"), now()))
}

async fn fetch_objects(client: &RestClient) -> Result<StoredObjects, Error> {
    let services = client.list(Kind::Service, None).await?.items;
    let mut stored = StoredObjects {
        clusters: client.list(Kind::Cluster, None).await?.items,
        services: services.iter().filter_map(CheckedService::from_document).collect(),
        ..StoredObjects::default()
    };
    // The releases that need this path have no kinds for names.
    for kind in Kind::with_problem_status().filter(|kind| kind.category() != Category::Naming) {
        stored.rules.extend(client.list(kind, None).await?.items);
    }
    Ok(stored)
}

fn render(checks: &[CheckOutcome], style: Style) -> String {
    text::render(checks, |level, text| match level {
        None => style.heading(text),
        Some(CheckLevel::Good) => style.good(text),
        Some(CheckLevel::Warning) => style.warning(text),
        Some(CheckLevel::Failed) => style.bad(text),
        Some(CheckLevel::Skipped) => text.to_owned(),
    })
}
