//! The client commands. Each has one file with its arguments, API calls and output.

use std::process::ExitCode;

use anyhow::Context as _;

mod apply;
mod audit;
mod auth;
mod backup;
mod check;
mod connect;
mod context;
mod converge;
mod delete;
mod describe;
mod diff;
mod documents;
mod explain;
mod fault;
mod get;
mod history;
mod import;
mod install;
mod join;
mod login;
mod members;
mod plan;
mod revert;
mod rollout;
mod rotate;
mod selector;
mod shift;
mod status;
mod suggest;
mod support;
mod tap;
mod target;
mod token;
mod top;
mod ui;
mod uninstall;
mod unshift;
mod upgrade;
mod validate;
mod who_can_call;

use connect::ConnectionOptions;
pub use connect::reorder_common_options;
use rialto_rest::client::RestClient;

use crate::binary::Binary;
use crate::failure::{CliError, Exit};
use crate::machine;
use crate::print::{self, OutputFormat, Printer};

#[derive(Debug, clap::Subcommand)]
pub enum ClientCommand {
    Get(get::Arguments),
    Describe(describe::Arguments),
    Apply(apply::Arguments),
    Delete(delete::Arguments),
    Validate(validate::Arguments),
    Plan(plan::PlanArguments),
    Rehearse(plan::RehearseArguments),
    Status(status::Arguments),
    Members(members::Arguments),
    Upgrade(upgrade::Arguments),
    Top(top::Arguments),
    Tap(tap::Arguments),
    Check(check::Arguments),
    Support(support::Arguments),
    #[command(subcommand)]
    Auth(auth::AuthCommand),
    WhoCanCall(who_can_call::Arguments),
    Explain(explain::Arguments),
    #[command(subcommand)]
    Suggest(suggest::SuggestCommand),
    #[command(subcommand)]
    Import(import::ImportCommand),
    #[command(subcommand)]
    Join(join::JoinSubcommand),
    Leave(machine::Leave),
    #[command(subcommand)]
    Install(install::InstallCommand),
    #[command(subcommand)]
    Uninstall(uninstall::UninstallCommand),
    History(history::Arguments),
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    Revert(revert::Arguments),
    Shift(shift::ShiftArguments),
    Unshift(unshift::Arguments),
    Rollout(rollout::Arguments),
    Fault(fault::Arguments),
    Drain(shift::DrainArguments),
    Undrain(shift::UndrainArguments),
    Login(login::Login),
    Logout(login::Logout),
    #[command(subcommand)]
    Context(context::ContextCommand),
    Ui(ui::Arguments),
    Backup(backup::Arguments),
    #[command(subcommand)]
    Token(token::TokenCommand),
    #[command(subcommand)]
    Rotate(rotate::RotateCommand),
}

/// The `--output` option.
#[derive(Debug, Clone, clap::Args)]
pub struct OutputOptions {
    /// Output format
    #[arg(
        short,
        long,
        value_enum,
        default_value_t,
        hide_possible_values = true,
        long_help = "Output format: table, wide, json, yaml or name"
    )]
    output: OutputFormat,
}

impl OutputOptions {
    pub(crate) fn printer(&self) -> Printer {
        Printer::new(self.output)
    }
}

/// The options that all API commands share.
#[derive(Debug, Clone, clap::Args)]
struct ApiOptions {
    #[command(flatten)]
    output: OutputOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ApiOptions {
    fn client_and_printer(&self) -> Result<(RestClient, Printer), CliError> {
        Ok((self.connection.client()?, self.output.printer()))
    }
}

pub fn run(subcommand: ClientCommand, binary: &Binary) -> ExitCode {
    block_on(dispatch(subcommand, binary))
        .map_or_else(|error| print::finish(Err(error)), ExitCode::from)
}

pub fn block_on<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start the runtime")?.block_on(work)
}

async fn dispatch(subcommand: ClientCommand, binary: &Binary) -> Result<Exit, CliError> {
    match subcommand {
        ClientCommand::Get(arguments) => get::run(arguments).await,
        ClientCommand::Describe(arguments) => describe::run(arguments).await,
        ClientCommand::Apply(arguments) => apply::run(arguments).await,
        ClientCommand::Delete(arguments) => delete::run(arguments).await,
        ClientCommand::Validate(arguments) => validate::run(arguments),
        ClientCommand::Plan(arguments) => plan::plan(arguments).await,
        ClientCommand::Rehearse(arguments) => plan::rehearse(arguments).await,
        ClientCommand::Status(arguments) => status::run(arguments).await,
        ClientCommand::Members(arguments) => members::run(arguments).await,
        ClientCommand::Upgrade(arguments) => upgrade::run(arguments).await,
        ClientCommand::Top(arguments) => top::run(arguments).await,
        ClientCommand::Tap(arguments) => tap::run(arguments).await,
        ClientCommand::Check(arguments) => check::run(arguments).await,
        ClientCommand::Support(arguments) => support::run(arguments, binary.release).await,
        ClientCommand::Auth(command) => auth::run(command).await,
        ClientCommand::WhoCanCall(arguments) => who_can_call::run(arguments).await,
        ClientCommand::Explain(arguments) => explain::run(arguments).await,
        ClientCommand::Suggest(command) => suggest::run(command).await,
        ClientCommand::Import(command) => import::run(command).await,
        ClientCommand::Join(command) => join::run(command).await,
        ClientCommand::Leave(arguments) => Ok(machine::leave(&arguments).map(|()| Exit::Done)?),
        ClientCommand::Install(command) => install::run(command).await,
        ClientCommand::Uninstall(command) => uninstall::run(command).await,
        ClientCommand::History(arguments) => history::run(arguments).await,
        ClientCommand::Audit(command) => audit::run(command),
        ClientCommand::Revert(arguments) => revert::run(arguments).await,
        ClientCommand::Shift(arguments) => shift::shift(arguments).await,
        ClientCommand::Unshift(arguments) => unshift::run(arguments).await,
        ClientCommand::Rollout(arguments) => rollout::run(arguments).await,
        ClientCommand::Fault(arguments) => fault::run(arguments).await,
        ClientCommand::Drain(arguments) => shift::set_drained(&arguments, true).await,
        ClientCommand::Undrain(arguments) => shift::set_drained(&arguments.drain, false).await,
        ClientCommand::Login(arguments) => login::login(arguments).await,
        ClientCommand::Logout(arguments) => login::logout(arguments).await,
        ClientCommand::Context(command) => context::run(command),
        ClientCommand::Ui(arguments) => ui::run(arguments).await,
        ClientCommand::Backup(arguments) => backup::run(arguments).await,
        ClientCommand::Token(command) => token::run(command).await,
        ClientCommand::Rotate(command) => rotate::run(command).await,
    }
}
