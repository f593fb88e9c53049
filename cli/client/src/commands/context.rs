//! `context`: manages named connections to control planes.

use std::path::PathBuf;

use rialto_rest::client::{ConnectError, RestEndpoint};
use rialto_types::id::Timestamp;
use rialto_wire::identity::now;
use serde::Serialize;

use super::OutputOptions;
use super::connect::contexts::{Contexts, absolute};
use crate::failure::{CliError, Exit};
use crate::print::{self, TextTable};

/// Manage contexts: named control planes with their credentials
#[derive(Debug, clap::Subcommand)]
pub enum ContextCommand {
    /// List the contexts
    List(OutputOptions),
    /// Make a context the current one
    Use(Named),
    Set(SetContext),
    /// Delete a context; `rialto logout` ends its session first
    Delete(Named),
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The context's name
    #[arg(value_name = "NAME")]
    name: String,
}

/// Create or change a context
///
/// A new server removes the context's CA and credentials.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto context set production --server https://rialto.example.com
  rialto context set lab --server https://10.0.0.1:7601 --ca-file ca.pem --token-file lab.token")]
pub struct SetContext {
    /// The context's name
    #[arg(value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,
    /// The control plane's URL; required for a new context
    #[arg(long, value_name = "URL")]
    server: Option<String>,
    /// A file that contains an API token, instead of `rialto login`
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The control plane's CA, or that of its host name, as PEM
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

/// A context without its secret.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ContextSummary<'a> {
    name: &'a str,
    current: bool,
    server: &'a str,
    ca_file: Option<&'a PathBuf>,
    token_file: Option<&'a PathBuf>,
    actor: Option<&'a str>,
    expires_at: Option<Timestamp>,
}

pub(super) fn run(command: ContextCommand) -> Result<Exit, CliError> {
    let message = match command {
        ContextCommand::List(output) => return list(&output),
        ContextCommand::Use(Named { name }) => Contexts::update(|all| {
            all.get(&name)?;
            all.current_context = Some(name.clone());
            Ok(format!("switched to context {name}\n"))
        }),
        ContextCommand::Set(arguments) => Contexts::update(|all| set(all, arguments)),
        ContextCommand::Delete(Named { name }) => Contexts::update(|all| {
            all.get(&name)?;
            all.contexts.remove(&name);
            all.current_context.take_if(|current| *current == name);
            Ok(format!("context {name} deleted\n"))
        }),
    };
    print::text(&message?)?;
    Ok(Exit::Done)
}

fn set(all: &mut Contexts, arguments: SetContext) -> Result<String, CliError> {
    let SetContext { name, server, token_file, ca_file } = arguments;
    let known = all.contexts.get(&name).map(|context| context.server.clone());
    let verb = if known.is_some() { "changed" } else { "created" };
    let missing = || CliError::usage(format!("the new context `{name}` needs `--server`"));
    let server = server.or(known).ok_or_else(missing)?;
    check_server(&server)?;
    let context = all.set_server(&name, &server);
    if let Some(path) = ca_file {
        context.ca_file = Some(absolute(&path)?);
    }
    if let Some(path) = token_file {
        context.token_file = Some(absolute(&path)?);
        context.session = None;
    }
    Ok(format!("context {name} {verb}\n"))
}

/// An `https` URL is checked at its first use, when its CA must exist.
fn check_server(server: &str) -> Result<(), ConnectError> {
    if server.starts_with("https://") {
        return Ok(());
    }
    RestEndpoint::parse(server, None).map(drop)
}

fn list(output: &OutputOptions) -> Result<Exit, CliError> {
    let all = Contexts::load()?;
    let summaries = all.contexts.iter().map(|(name, context)| ContextSummary {
        name,
        current: all.current_context.as_ref() == Some(name),
        server: &context.server,
        ca_file: context.ca_file.as_ref(),
        token_file: context.token_file.as_ref(),
        actor: context.session.as_ref().map(|session| session.actor.as_str()),
        expires_at: context.session.as_ref().map(|session| session.expires_at),
    });
    let summaries: Vec<_> = summaries.collect();
    let mut table = TextTable::new(&["NAME", "CURRENT", "SERVER", "CREDENTIALS"]);
    for summary in &summaries {
        let credentials = match summary.actor.zip(summary.expires_at) {
            Some((actor, expires)) if expires <= now() => format!("{actor} (expired)"),
            Some((actor, _)) => actor.to_owned(),
            None => summary.token_file.map(|it| it.display().to_string()).unwrap_or_default(),
        };
        let current = if summary.current { "*" } else { "" };
        let ContextSummary { name, server, .. } = *summary;
        table.add_row(vec![name.into(), current.into(), server.into(), credentials]);
    }
    output.printer().print_list(&summaries, all.contexts.keys(), |_| table.render())?;
    Ok(Exit::Done)
}
