//! `auth`: who you are, what you may do, and who else may do it.

use rialto_types::api::access_review::{
    AccessDecision, CanIQuery, RoleInfo, WhoAmI, WhoCan, WhoCanQuery,
};
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::RoleKind;
use rialto_types::rbac::{Location, Scope, Verb};

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Style, TextTable};

/// Show who may do what
#[derive(Debug, clap::Subcommand)]
pub enum AuthCommand {
    /// Show your name, groups and grants
    Whoami(NoArguments),
    /// List the built-in and stored roles; `-o wide` adds their rules
    Roles(NoArguments),
    CanI(CanIArguments),
    WhoCan(WhoCanArguments),
}

#[derive(Debug, clap::Args)]
pub struct NoArguments {
    #[command(flatten)]
    api: ApiOptions,
}

/// A permission and its location.
#[derive(Debug, clap::Args)]
struct PermissionArguments {
    /// `read`, `write`, `delete` or `operate`
    verb: Verb,
    /// A kind such as `httproutes`, or `Federation` or `AuditLog`
    kind: RoleKind,
    /// `federation`, `tenant:NAME`, `workspace:NAME`, `cluster:NAME` or `namespace:NAME` [default:
    /// anywhere]
    #[arg(long = "in", value_name = "LOCATION")]
    location: Option<Location>,
    /// Short for `--in namespace:NAME`
    #[arg(short, long, conflicts_with = "location")]
    namespace: Option<Namespace>,
}

impl PermissionArguments {
    fn into_parts(self) -> (Verb, RoleKind, Option<Location>) {
        (self.verb, self.kind, self.location.or(self.namespace.map(Location::Namespace)))
    }
}

/// Check a permission, and show who could grant it
///
/// Exits with 0 for yes and 1 for no.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto auth can-i write httproutes -n books
  rialto auth can-i operate cluster --in cluster:east --as user:ana --as-group platform")]
pub struct CanIArguments {
    #[command(flatten)]
    permission: PermissionArguments,
    /// Ask for `user:NAME`, `group:NAME`, `agent:CLUSTER` or `token:NAME` instead of yourself
    #[arg(long = "as", value_name = "SUBJECT")]
    subject: Option<String>,
    /// A group of that user; may be repeated
    #[arg(long = "as-group", value_name = "NAME", requires = "subject")]
    groups: Vec<String>,
    #[command(flatten)]
    api: ApiOptions,
}

/// List the users, groups and tokens that have a permission
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto auth who-can write accesspolicies -n books
  rialto auth who-can delete httproutes -n books --at 1.35")]
pub struct WhoCanArguments {
    #[command(flatten)]
    permission: PermissionArguments,
    /// Who had the permission at this revision
    #[arg(long, value_name = "REVISION")]
    at: Option<Revision>,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(command: AuthCommand) -> Result<Exit, CliError> {
    match command {
        AuthCommand::Whoami(NoArguments { api }) => {
            let (client, printer) = api.client_and_printer()?;
            let me = client.whoami().await?;
            printer.print_list(&me, [&me.actor], |_| render_user(&me))?;
        }
        AuthCommand::Roles(NoArguments { api }) => {
            let (client, printer) = api.client_and_printer()?;
            let catalog = client.roles().await?;
            let names = catalog.roles.iter().map(|role| &role.name);
            printer.print_list(&catalog, names, |style| match printer.format {
                OutputFormat::Wide => {
                    let roles = catalog.roles.iter().map(|role| render_role(role, style));
                    roles.collect::<Vec<_>>().join("\n")
                }
                OutputFormat::Table
                | OutputFormat::Json
                | OutputFormat::Yaml
                | OutputFormat::Name => render_roles(&catalog.roles),
            })?;
        }
        AuthCommand::CanI(arguments) => return can_i(arguments).await,
        AuthCommand::WhoCan(WhoCanArguments { permission, at, api }) => {
            let (client, printer) = api.client_and_printer()?;
            let (verb, kind, location) = permission.into_parts();
            let found = client.who_can(&WhoCanQuery { verb, kind, location, at }).await?;
            let names = found.holders.iter().map(|holder| &holder.subject);
            printer.print_list(&found, names, |_| render_holders(&found))?;
            found.notes.iter().for_each(|note| print::note(note));
        }
    }
    Ok(Exit::Done)
}

async fn can_i(arguments: CanIArguments) -> Result<Exit, CliError> {
    let CanIArguments { permission, subject, groups, api } = arguments;
    let (client, printer) = api.client_and_printer()?;
    let (verb, kind, location) = permission.into_parts();
    let groups = (!groups.is_empty()).then(|| groups.join(","));
    let decision = client.can_i(&CanIQuery { verb, kind, location, subject, groups }).await?;
    printer.print(&decision, |style| render_decision(&decision, style))?;
    Ok(if decision.allowed { Exit::Done } else { Exit::Failed })
}

fn render_user(me: &WhoAmI) -> String {
    let mut text = format!("{}\n", print::one_line(&me.actor));
    if !me.groups.is_empty() {
        text.push_str(&format!("groups: {}\n", print::one_line(&me.groups.join(", "))));
    }
    text.extend(me.expires_at.map(|end| format!("expires: {end}\n")));
    if me.grants.is_empty() {
        return text
            + "no grants; `rialto auth can-i read services` shows who could give you one\n";
    }
    let mut table = TextTable::new(&["ROLE", "SCOPE", "NAMESPACES", "GRANTED BY"]);
    for grant in &me.grants {
        let names = grant.namespaces.iter().map(ToString::to_string);
        let names: Vec<String> = names.chain(grant.namespace_patterns.iter().cloned()).collect();
        table.add_row(vec![
            grant.role.to_string(),
            grant.scope.to_string(),
            if grant.scope == Scope::Federation { "all".into() } else { names.join(",") },
            grant.source.as_ref().map(ToString::to_string).unwrap_or_default(),
        ]);
    }
    format!("{text}\n{}", table.render())
}

fn render_roles(roles: &[RoleInfo]) -> String {
    let mut table = TextTable::new(&["NAME", "BUILT IN", "DESCRIPTION"]);
    for role in roles {
        let built_in = if role.built_in { "yes" } else { "no" };
        let description = role.description.clone().unwrap_or_default();
        table.add_row(vec![role.name.to_string(), built_in.into(), description]);
    }
    table.render()
}

/// A role with its rules.
pub(super) fn render_role(role: &RoleInfo, style: Style) -> String {
    let mut text = format!("{}\n", style.heading(&format!("Role {}", role.name)));
    text.extend(role.description.iter().map(|it| format!("  {}\n", print::one_line(it))));
    for rule in &role.rules {
        let verbs: Vec<&str> = rule.verbs.iter().map(|verb| verb.as_str()).collect();
        let kinds: Vec<String> = rule.kinds.iter().map(ToString::to_string).collect();
        text.push_str(&format!("  {}: {}\n", verbs.join(", "), kinds.join(", ")));
    }
    text
}

fn render_decision(decision: &AccessDecision, style: Style) -> String {
    let answer = if decision.allowed { style.good("yes") } else { style.bad("no") };
    let mut text = format!("{answer} - {}\n", print::one_line(&decision.reason));
    if !decision.grantors.is_empty() {
        let mut table = TextTable::new(&["COULD GRANT IT", "ROLE", "SCOPE"]);
        for grantor in &decision.grantors {
            let (role, scope) = (grantor.role.to_string(), grantor.scope.to_string());
            table.add_row(vec![grantor.subject.clone(), role, scope]);
        }
        text.push_str(&format!("\n{}", table.render()));
    }
    text
}

fn render_holders(found: &WhoCan) -> String {
    let mut table = TextTable::new(&["SUBJECT", "REASON"]);
    for holder in &found.holders {
        table.add_row(vec![holder.subject.clone(), holder.reason.clone()]);
    }
    table.render()
}
