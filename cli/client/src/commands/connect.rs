//! Connection options: the control plane's address, its CA, and the API token. What they leave
//! open comes from a context.

pub(super) mod contexts;

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rialto_rest::client::{self, RestClient, RestEndpoint};
use rialto_types::duration;
use rialto_types::error::Chain;
use rialto_wire::identity::{TrustBundle, proof};
use rialto_wire::{text_file, web};

use crate::failure::{CliError, Exit};
use crate::print;
use contexts::{Context, Contexts};

const SERVER_DEFAULT: &str = "http://127.0.0.1:7601";

#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct ConnectionOptions {
    /// The context to use [default: the current one]
    #[arg(
        long = "context",
        alias = "rialto-context",
        value_name = "NAME",
        env = "RIALTO_CONTEXT",
        hide_env_values = true
    )]
    rialto_context: Option<String>,
    /// The control plane's URL; plain HTTP only on loopback [default: the context's, or
    /// http://127.0.0.1:7601]
    #[arg(long, value_name = "URL", env = "RIALTO_SERVER", hide_env_values = true)]
    server: Option<String>,
    /// A file that contains the API token
    #[arg(long, value_name = "FILE", env = "RIALTO_TOKEN_FILE", hide_env_values = true)]
    token_file: Option<PathBuf>,
    /// The control plane's CA, or that of its host name, as PEM [default: the machine's CAs]
    #[arg(long, value_name = "FILE", env = "RIALTO_CA_FILE", hide_env_values = true)]
    ca_file: Option<PathBuf>,
    /// The timeout of each request
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    timeout: Duration,
}

impl ConnectionOptions {
    pub(crate) fn client(&self) -> Result<RestClient, CliError> {
        let context = self.resolve(Contexts::load)?;
        self.client_for(&context, read_token(&context)?)
    }

    pub(super) fn client_for(
        &self,
        context: &Context,
        token: String,
    ) -> Result<RestClient, CliError> {
        let Context { server, ca_file, .. } = context;
        let tls = match (ca_file, server.strip_prefix("https://")) {
            (Some(path), _) => Some(tls_config(path)?),
            (None, None) => None,
            (None, Some(address)) => {
                let is_named = address.trim_end_matches('/').parse::<SocketAddr>().is_err();
                let public = is_named.then(|| web::tls_config(None, ALPN_HTTP1).ok()).flatten();
                let text = format!("`{server}` needs `--ca-file` to verify the control plane");
                Some(public.ok_or_else(|| CliError::usage(text).with_hint(CA_FILE_HINT))?)
            }
        };
        Ok(RestClient::new(RestEndpoint::parse(server, tls)?, token, self.timeout))
    }

    /// Fetches the control plane's CA from a node's admin port and verifies it with the token.
    pub(crate) async fn client_with_ca_from(
        &self,
        admin: web::BaseUrl,
    ) -> Result<RestClient, CliError> {
        let context = self.resolve(Contexts::load)?;
        let token = read_token(&context)?;
        let bundle = proof::fetch(admin.clone(), &token).await.map_err(|error| {
            let exit = match error {
                proof::Error::Fetch(_) => Exit::Unreachable,
                proof::Error::TokenMismatch => Exit::Refused,
            };
            CliError::new(exit, format!("{admin}: {}", Chain(&error)))
        })?;
        let server = RestEndpoint::parse(&context.server, client::tls_config(&bundle))?;
        Ok(RestClient::new(server, token, self.timeout))
    }

    pub(super) fn read_token(&self) -> Result<String, CliError> {
        read_token(&self.resolve(Contexts::load)?)
    }

    pub(super) fn has_token_file(&self) -> bool {
        self.token_file.is_some()
    }

    /// The settings in effect. A token file turns the current context off, so that switching
    /// contexts never sends a script's token to another server.
    fn resolve(
        &self,
        load: impl FnOnce() -> Result<Contexts, CliError>,
    ) -> Result<Context, CliError> {
        if self.has_token_file() && self.named_context().is_none() {
            return Ok(self.apply_to(None));
        }
        let all = load()?;
        let Some(name) = self.named_context() else {
            return Ok(self.apply_to(self.implied_context(&all).map(|(_, context)| context)));
        };
        let named = all.get(name)?;
        let resolved = self.apply_to(Some(named));
        if !named.is_for(&resolved.server) {
            let server = &resolved.server;
            let text = format!("`--server` or RIALTO_SERVER overrides context {name}: {server}");
            print::warnings([text]);
        }
        Ok(resolved)
    }

    /// The context of `login` and `logout`, with its name. It need not exist yet.
    pub(super) fn session_context(&self, all: &Contexts) -> (String, Context) {
        if let Some(name) = self.named_context() {
            let current = self
                .implied_context(all)
                .map(|(_, context)| Context { session: None, ..context.clone() });
            return (name.into(), self.apply_to(all.contexts.get(name).or(current.as_ref())));
        }
        if let Some((name, context)) = self.implied_context(all) {
            return (name.clone(), self.apply_to(Some(context)));
        }
        let context = self.apply_to(None);
        let address = context.server.rsplit("://").next().unwrap_or_default();
        (address.trim_end_matches('/').to_owned(), context)
    }

    fn named_context(&self) -> Option<&str> {
        self.rialto_context.as_deref().filter(|name| !name.is_empty())
    }

    /// The current context; or, if `--server` names another server, the first context for it.
    fn implied_context<'a>(&self, all: &'a Contexts) -> Option<(&'a String, &'a Context)> {
        let current = all.current_context.as_ref().and_then(|it| all.contexts.get_key_value(it));
        let Some(server) = &self.server else { return current };
        current.into_iter().chain(&all.contexts).find(|(_, context)| context.is_for(server))
    }

    /// Overrides a context with the options. Nothing of a context is used for another server.
    fn apply_to(&self, context: Option<&Context>) -> Context {
        let server = self.server.as_ref().or(context.map(|it| &it.server));
        let server = server.map_or(SERVER_DEFAULT, String::as_str).to_owned();
        let base = context.filter(|it| it.is_for(&server)).cloned().unwrap_or_default();
        let ca_file = self.ca_file.clone().or(base.ca_file);
        let token_file = self.token_file.clone().or(base.token_file);
        Context { server, ca_file, token_file, session: base.session }
    }
}

/// Renames `--context` to `--rialto-context`, for a command whose `--context` is the kubeconfig's.
pub(super) fn beside_kube_context(option: clap::Arg) -> clap::Arg {
    option.long("rialto-context").alias(None::<&str>)
}

/// Without credentials the token is empty; the control plane's error then says what to do.
fn read_token(context: &Context) -> Result<String, CliError> {
    let (text, origin) = match (&context.token_file, &context.session) {
        (Some(path), _) => (read(path, "--token-file")?, format!("`{}`", path.display())),
        (None, Some(session)) => (session.token.clone(), "the context".into()),
        (None, None) => return Ok(String::new()),
    };
    let token = text.trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(CliError::usage(format!("{origin} holds no token: expected one line of text")));
    }
    Ok(token.to_string())
}

fn read(path: &Path, option: &str) -> Result<String, CliError> {
    text_file::read(path).map_err(|error| {
        CliError::usage(format!("cannot read `{}`, given by `{option}`: {error}", path.display()))
    })
}

/// A file with the control plane's CA identifies a node at any address. Other CAs, and the
/// machine's, identify it by the host name in the certificate of `restTls` or of an Ingress.
fn tls_config(path: &Path) -> Result<Arc<rustls::ClientConfig>, CliError> {
    let bundle = TrustBundle::from_pem(read(path, "--ca-file")?.as_bytes());
    let config =
        client::tls_config(&bundle).or_else(|| web::tls_config(Some(path), ALPN_HTTP1).ok());
    config.ok_or_else(|| {
        CliError::usage(format!("`{}` holds no certificate", path.display()))
            .with_hint(CA_FILE_HINT)
    })
}

const ALPN_HTTP1: &[u8] = b"http/1.1";
const CA_FILE_HINT: &str = "use `identity/anchors.pem` from the control plane's data directory";

/// Options that most commands have, each with a value.
const COMMON_OPTIONS: [&str; 7] =
    ["--context", "--server", "--token-file", "--ca-file", "--timeout", "--output", "--namespace"];
const COMMON_SHORT: [&str; 2] = ["-o", "-n"];

/// Moves common options that precede the command, as in `rialto --server URL status`, to after it.
/// They cannot be clap globals: the servers would inherit them, and have a different
/// `--token-file`.
pub fn reorder_common_options(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments = arguments.into_iter().peekable();
    let mut ordered: Vec<OsString> = arguments.next().into_iter().collect();
    let mut moved = Vec::new();
    while let Some(has_value) = arguments.peek().and_then(|it| common_option_has_value(it)) {
        moved.extend(arguments.next().map(disambiguate_context));
        moved.extend(arguments.next_if(|_| !has_value));
    }
    ordered.extend(arguments);
    if ordered.len() > 1 {
        // What is behind `--` belongs to another program.
        let end = ordered.iter().position(|it| it == "--").unwrap_or(ordered.len());
        ordered.splice(end..end, moved);
    }
    ordered
}

/// Before the command, `--context` is always Rialto's, never the kubeconfig's.
fn disambiguate_context(option: OsString) -> OsString {
    let value = option.to_str().and_then(|text| text.strip_prefix("--context"));
    value.map(|value| format!("--rialto-context{value}").into()).unwrap_or(option)
}

/// For a common option, whether the same argument includes its value; `None` for other words.
fn common_option_has_value(word: &OsStr) -> Option<bool> {
    let text = word.to_str()?;
    let (name, has_value) = match text.split_once('=') {
        Some((name, _)) => (name, true),
        None => (text, false),
    };
    match COMMON_SHORT.iter().find(|short| name.starts_with(**short)) {
        Some(short) => Some(has_value || name.len() > short.len()),
        None => COMMON_OPTIONS.contains(&name).then_some(has_value),
    }
}

#[cfg(test)]
mod tests;
