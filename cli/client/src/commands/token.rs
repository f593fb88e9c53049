//! `token`: manages API tokens, and replaces the admin token.

mod api;

use rialto_rest::client::WriteOptions;
use rialto_rest::secret::TokenSecret;
use rialto_types::api::{TokenReplaced, TokenReplacement};
use rialto_types::id::Revision;
use serde::Serialize;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print;

/// Manage API tokens and the admin token
#[derive(Debug, clap::Subcommand)]
pub enum TokenCommand {
    Create(api::CreateArguments),
    List(api::ListArguments),
    Revoke(api::RevokeArguments),
    Replace(Replace),
}

/// Issue a new admin token, revoking the current one and all web UI sessions
#[derive(Debug, clap::Args)]
pub struct Replace {
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Serialize)]
struct Replaced<'a> {
    token: &'a str,
    revision: Revision,
}

pub(super) async fn run(command: TokenCommand) -> Result<Exit, CliError> {
    match command {
        TokenCommand::Create(arguments) => api::create(arguments).await,
        TokenCommand::List(arguments) => api::list(arguments).await,
        TokenCommand::Revoke(arguments) => api::revoke(arguments).await,
        TokenCommand::Replace(arguments) => replace(arguments).await,
    }
}

async fn replace(arguments: Replace) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let options = WriteOptions { reason: arguments.reason, ..WriteOptions::default() };
    let secret = TokenSecret::admin_token(rand::random());
    let token = secret.reveal();
    let replacement = TokenReplacement { token_hash: secret.hash() };
    let result = client.replace_token(&replacement, &options).await;
    if result.is_err() {
        // If the response was lost, the replacement may still have happened.
        print::note(&format!("If the current token is now rejected, use this one: {token}"));
    }
    let TokenReplaced { revision, warnings } = result?;
    print::warnings(&warnings);
    printer.print(&Replaced { token, revision }, |_| format!("{token}\n"))?;
    print::note("It is shown once: put it into the file that RIALTO_TOKEN_FILE names.");
    print::note("Take a new backup: earlier ones bring the old token back.");
    Ok(Exit::Done)
}
