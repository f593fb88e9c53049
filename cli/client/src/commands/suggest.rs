//! `suggest policy`: a least-privilege AccessPolicy from observed callers.

use std::time::Duration;

use rialto_types::api::suggest::{PolicySuggestion, SuggestionQuery};
use rialto_types::duration;
use rialto_types::id::ServiceName;
use rialto_types::resource::policy::AccessMode;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat};

/// Write configuration from observed traffic
#[derive(Debug, clap::Subcommand)]
pub enum SuggestCommand {
    Policy(Arguments),
}

/// Print an AccessPolicy that allows only the known callers of a service
///
/// Nothing is applied. The control plane remembers callers for 30 days. The policy is in audit
/// mode, because rarer ones are missing from it: apply it, watch what it would deny, and then
/// enforce it.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto suggest policy books/reviews > reviews-observed.yaml
  rialto suggest policy books/reviews --any-cluster --enforce")]
pub struct Arguments {
    /// The service that clients call, or one version of it
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    /// Only the callers of this period, at most 5m [default: those of the last 30 days]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    over: Option<Duration>,
    /// Allow each caller's service account in every cluster, not only where it was seen
    #[arg(long)]
    any_cluster: bool,
    /// Write a policy that denies all other callers at once
    #[arg(long)]
    enforce: bool,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(command: SuggestCommand) -> Result<Exit, CliError> {
    let SuggestCommand::Policy(Arguments { service, over, any_cluster, enforce, api }) = command;
    let (client, printer) = api.client_and_printer()?;
    let mode = if enforce { AccessMode::Enforce } else { AccessMode::Audit };
    let query = SuggestionQuery { over, mode: Some(mode), any_cluster };
    let suggestion = client.suggest_policy(&service, &query).await?;
    if printer.format == OutputFormat::Json {
        printer.write(&print::json(&suggestion))?;
        return Ok(Exit::Done);
    }
    printer.write(&(comments(&service, &suggestion, mode) + &print::yaml(&suggestion.policy)?))?;
    if !printer.stdout_is_terminal {
        print::warnings(&suggestion.warnings);
    }
    Ok(Exit::Done)
}

fn comments(service: &ServiceName, suggestion: &PolicySuggestion, mode: AccessMode) -> String {
    let observed = duration::format(Duration::from_secs(suggestion.observed_ms / 1_000));
    let period = match suggestion.remembered_since {
        Some(since) => format!("since {since}"),
        None => format!("in the last {observed}"),
    };
    let mut lines = vec![format!("Allows the callers of {service} {period}:")];
    for caller in suggestion.callers.iter().filter(|caller| caller.allowed) {
        let seen = match caller.last_served {
            Some(at) => format!("last: {at}"),
            None => format!("calls: {} in {observed}", caller.calls),
        };
        lines.extend(caller.identity.as_ref().map(|it| format!("  {it} ({seen})")));
    }
    lines.push("Callers that made no call in that time are missing.".into());
    lines.extend(suggestion.warnings.iter().map(|warning| format!("Warning: {warning}")));
    if !mode.is_enforced() {
        lines.push("In audit mode it denies nothing. To enforce it, remove `mode: Audit`.".into());
    }
    lines.iter().map(|line| format!("# {}\n", print::one_line(line))).collect()
}
