//! Connection options: the control plane's address, its CA, and the API token.

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::error::Chain;
use rialto_wire::client::{self, RestClient, RestEndpoint};
use rialto_wire::identity::{TrustBundle, proof};
use rialto_wire::web;

use crate::failure::{CliError, Exit};

#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct ConnectionOptions {
    /// The control plane's URL; plain HTTP only on loopback
    #[arg(
        long,
        value_name = "URL",
        env = "RIALTO_SERVER",
        default_value = "http://127.0.0.1:7601",
        hide_env_values = true
    )]
    server: String,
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
        let tls = match (&self.ca_file, self.server.strip_prefix("https://")) {
            (Some(path), _) => Some(tls_config(path)?),
            (None, None) => None,
            (None, Some(address)) => {
                let is_named = address.trim_end_matches('/').parse::<SocketAddr>().is_err();
                let public = is_named.then(|| web::tls_config(None, ALPN_HTTP1).ok()).flatten();
                let text =
                    format!("`{}` needs `--ca-file` to verify the control plane", self.server);
                Some(public.ok_or_else(|| CliError::usage(text).with_hint(CA_FILE_HINT))?)
            }
        };
        self.client_with(tls)
    }

    /// Fetches the control plane's CA from a node's admin port and verifies it with the token.
    pub(crate) async fn client_with_ca_from(
        &self,
        admin: web::BaseUrl,
    ) -> Result<RestClient, CliError> {
        let bundle = proof::fetch(admin.clone(), &self.read_token()?).await.map_err(|error| {
            let exit = match error {
                proof::Error::Fetch(_) => Exit::Unreachable,
                proof::Error::TokenMismatch => Exit::Refused,
            };
            CliError::new(exit, format!("{admin}: {}", Chain(&error)))
        })?;
        self.client_with(client::tls_config(&bundle))
    }

    fn client_with(&self, tls: Option<Arc<rustls::ClientConfig>>) -> Result<RestClient, CliError> {
        let server = RestEndpoint::parse(&self.server, tls)?;
        Ok(RestClient::new(server, self.read_token()?, self.timeout))
    }

    /// Without a file the token is empty; the control plane's error then says what to do.
    pub(super) fn read_token(&self) -> Result<String, CliError> {
        let Some(path) = &self.token_file else { return Ok(String::new()) };
        let text = read(path, "--token-file")?;
        let token = text.trim();
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            let text = format!("`{}` holds no token: expected one line of text", path.display());
            return Err(CliError::usage(text));
        }
        Ok(token.to_string())
    }
}

fn read(path: &Path, option: &str) -> Result<String, CliError> {
    std::fs::read_to_string(path).map_err(|error| {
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
const COMMON_OPTIONS: [&str; 6] =
    ["--server", "--token-file", "--ca-file", "--timeout", "--output", "--namespace"];
const COMMON_SHORT: [&str; 2] = ["-o", "-n"];

/// Moves common options that precede the command, as in `rialto --server URL status`, to after it.
/// They cannot be clap globals: the servers would inherit them, and have a different
/// `--token-file`.
pub(crate) fn reorder_common_options(
    arguments: impl IntoIterator<Item = OsString>,
) -> Vec<OsString> {
    let mut arguments = arguments.into_iter().peekable();
    let mut ordered: Vec<OsString> = arguments.next().into_iter().collect();
    let mut moved = Vec::new();
    while let Some(has_value) = arguments.peek().and_then(|it| common_option_has_value(it)) {
        moved.extend(arguments.next());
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
