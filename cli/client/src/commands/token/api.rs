//! `token create`, `list` and `revoke`: API tokens for machines.

use std::time::Duration;

use rialto_rest::client::WriteOptions;
use rialto_types::duration;
use rialto_types::id::ResourceName;
use rialto_types::object::{Key, Kind};
use rialto_types::rbac::Scope;
use rialto_types::resource::tenancy::ApiTokenRequest;

use crate::commands::apply::ChangeOptions;
use crate::commands::{ApiOptions, delete, get};
use crate::failure::{CliError, Exit};
use crate::print;

/// Issue an API token with one role in one scope
///
/// Only the token goes to stdout, and it is shown once. You can grant only what you hold yourself.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto token create ci --role service-owner --scope workspace:shop > ci.token
  rialto token create dashboard --role viewer --scope federation --ttl 24h")]
pub struct CreateArguments {
    /// The token's name; the history shows it as `token:NAME`
    name: ResourceName,
    /// A role that `rialto auth roles` lists
    #[arg(long, value_name = "NAME")]
    role: ResourceName,
    /// `federation`, `tenant:NAME`, `workspace:NAME` or `cluster:NAME`
    #[arg(long)]
    scope: Scope,
    /// How long the token is valid, at most 8784h [default: 720h, or less if your own token expires
    /// sooner]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    ttl: Option<Duration>,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    api: ApiOptions,
}

/// List the API tokens, without their secrets
#[derive(Debug, clap::Args)]
pub struct ListArguments {
    #[command(flatten)]
    api: ApiOptions,
}

/// Revoke API tokens, and end their web UI sessions
#[derive(Debug, clap::Args)]
pub struct RevokeArguments {
    /// The tokens' names
    #[arg(value_name = "NAME", required = true)]
    names: Vec<ResourceName>,
    #[command(flatten)]
    options: ChangeOptions,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn create(arguments: CreateArguments) -> Result<Exit, CliError> {
    let CreateArguments { name, role, scope, ttl, reason, api } = arguments;
    let (client, printer) = api.client_and_printer()?;
    let request = ApiTokenRequest { name, role, scope, ttl };
    let options = WriteOptions { reason, ..WriteOptions::default() };
    let issued = client.create_api_token(&request, &options).await?;
    let ApiTokenRequest { name, role, scope, .. } = request;
    let end = issued.expires_at;
    print::note(&format!("Token {name}: {role} in {scope}, expires {end}, shown once."));
    printer.print(&issued, |_| format!("{}\n", issued.token))?;
    Ok(Exit::Done)
}

pub(super) async fn list(arguments: ListArguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    get::print_list(&client.list(Kind::ApiToken, None).await?, Kind::ApiToken, None, &printer)?;
    Ok(Exit::Done)
}

pub(super) async fn revoke(arguments: RevokeArguments) -> Result<Exit, CliError> {
    let key = |name| Key { kind: Kind::ApiToken, namespace: None, name };
    let keys = arguments.names.into_iter().map(key).collect();
    delete::delete_all(keys, None, &arguments.options, &arguments.api).await
}
