//! The demo's two teams and its auditor, and `rialto demo sign-in`.
//!
//! Each user is an API token in a file, so the demo needs no identity provider.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use rialto_types::api::session::SignInCode;
use serde_json::{Value, json};

use super::cli_runner::CliRunner;
use super::config_files::{BILLING_NAMESPACE, DemoFiles, NAMESPACE};
use super::running::RunningDemo;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DemoUser {
    /// Owns the bookstore's services, in the namespace `books`
    Shop,
    /// Owns the service `billing/invoices`
    Billing,
    /// Reads everything and changes nothing
    Auditor,
    /// May do everything
    Admin,
}

impl DemoUser {
    fn name(self) -> &'static str {
        match self {
            Self::Shop => "shop",
            Self::Billing => "billing",
            Self::Auditor => "auditor",
            Self::Admin => "admin",
        }
    }

    fn token_path(self, dir: &Path) -> PathBuf {
        dir.join(format!("{}.token", self.name()))
    }
}

/// The users with an API token, each with its role and scope.
const GRANTS: [(DemoUser, &str, &str); 3] = [
    (DemoUser::Shop, "service-owner", "workspace:shop"),
    (DemoUser::Billing, "service-owner", "workspace:billing"),
    (DemoUser::Auditor, "auditor", "federation"),
];

/// Print a link that signs in to the web UI as a team or the auditor
#[derive(Debug, clap::Args)]
pub(crate) struct SignInArguments {
    /// Who to sign in as
    #[arg(value_enum)]
    user: DemoUser,
}

/// Creates the tenants, workspaces, role bindings and tokens.
pub(crate) async fn create(cli: &CliRunner, dir: &Path) -> Result<()> {
    let path = DemoFiles::new(dir).write_resources("teams", &resources())?;
    cli.run_ok(&["apply", "-f", &path.display().to_string()]).await?;
    try_join_all(GRANTS.map(|(user, role, scope)| async move {
        let name = user.name();
        let token =
            cli.run_ok(&["token", "create", name, "--role", role, "--scope", scope]).await?;
        let path = user.token_path(dir);
        fs::write(&path, token).with_context(|| format!("could not write `{}`", path.display()))
    }))
    .await?;
    Ok(())
}

/// The role bindings name people and groups as an identity provider would report them.
fn resources() -> Value {
    let object = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({ "name": name });
        json!({ "apiVersion": "rialto.dev/v1alpha1", "kind": kind, "metadata": metadata,
            "spec": spec })
    };
    let workspace = |name: &str, tenant: &str, namespace: &str, description: &str| {
        let spec =
            json!({ "tenant": tenant, "namespaces": [namespace], "description": description });
        object("Workspace", name, spec)
    };
    let binding = |name: &str, role: &str, scope: &str, subject: &str| {
        object("RoleBinding", name, json!({ "role": role, "scope": scope, "subjects": [subject] }))
    };
    json!({ "items": [
        object("Tenant", "retail", json!({ "description": "Sells books." })),
        object("Tenant", "finance", json!({ "description": "Collects the money." })),
        workspace("shop", "retail", NAMESPACE, "The bookstore team."),
        workspace("billing", "finance", BILLING_NAMESPACE, "The billing team."),
        binding("shop-team", "service-owner", "workspace:shop", "group:shop"),
        binding("billing-team", "service-owner", "workspace:billing", "group:billing"),
        binding("retail-lead", "administrator", "tenant:retail", "user:rita@example.com"),
        binding("finance-lead", "administrator", "tenant:finance", "user:finn@example.com"),
        binding("auditors", "auditor", "federation", "group:auditors"),
    ] })
}

/// Tells `sign-in` in other terminals where the REST API is.
pub(crate) fn publish_address(dir: &Path, rest: SocketAddr) -> Result<()> {
    fs::write(address_path(dir), rest.to_string()).context("could not write the REST address")
}

fn address_path(dir: &Path) -> PathBuf {
    dir.join("rest.address")
}

/// Returns a sign-in link, and the command that makes a terminal act as the same user.
pub(crate) async fn sign_in(
    exe: PathBuf,
    dir: &Path,
    arguments: SignInArguments,
) -> Result<String> {
    RunningDemo::find(dir)?;
    let address = fs::read_to_string(address_path(dir)).context("the demo is still starting")?;
    let server = address.parse().context("the demo is still starting")?;
    let cli = CliRunner { exe, server, token: arguments.user.token_path(dir) };
    let SignInCode { fragment, .. } = cli.run_json(&["ui"]).await?;
    Ok(format!(
        "# the web UI; this link signs in once\n\
         http://{server}/{fragment}\n\
         # the command line\n\
         export RIALTO_TOKEN_FILE={}\n",
        cli.token.display()
    ))
}
