//! The agent's `discovery.registration` configuration.

use std::net::SocketAddr;
use std::path::PathBuf;

use rialto_types::id::Namespace;
use rialto_wire::identity::CertificateFiles;
use serde::{Deserialize, Serialize};

use crate::limits;

/// The source of self-registered services.
pub const REGISTRATION_SOURCE: &str = "registration";
/// The default of `listen`.
pub const REGISTRATION_ADDRESS: &str = "127.0.0.1:9907";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegistrationConfig {
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    /// The server's certificate and key, read for each connection.
    pub tls: Option<CertificateFiles>,
    /// Allows an address other than loopback without `tls`. Tokens then cross the network in clear.
    #[serde(default)]
    pub allow_plaintext: bool,
    pub tokens: Vec<RegistrationToken>,
}

/// A bearer token, and what it may register.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegistrationToken {
    /// Read for each request.
    pub token_file: PathBuf,
    pub namespaces: Vec<Namespace>,
    /// Allows other addresses than the one that the request comes from.
    #[serde(default)]
    pub any_address: bool,
    /// The most instances in its namespaces.
    #[serde(default = "instances_default")]
    pub instances_max: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RegistrationError {
    #[error("tokens would reach `{0}` in clear; set `tls`, or `allowPlaintext: true`")]
    Plaintext(SocketAddr),
    #[error("`tokens` needs 1 to {} items", limits::REGISTRATION_TOKENS_MAX)]
    TokenCount,
    #[error("`tokens[{0}].namespaces` is empty; list at least one")]
    NoNamespace(usize),
}

impl RegistrationConfig {
    pub(crate) fn check(&self) -> Result<(), RegistrationError> {
        if !self.listen.ip().is_loopback() && self.tls.is_none() && !self.allow_plaintext {
            return Err(RegistrationError::Plaintext(self.listen));
        }
        if !(1..=limits::REGISTRATION_TOKENS_MAX).contains(&self.tokens.len()) {
            return Err(RegistrationError::TokenCount);
        }
        match self.tokens.iter().position(|token| token.namespaces.is_empty()) {
            Some(at) => Err(RegistrationError::NoNamespace(at)),
            None => Ok(()),
        }
    }
}

fn listen_default() -> SocketAddr {
    REGISTRATION_ADDRESS.parse().expect("an address")
}

fn instances_default() -> usize {
    limits::REGISTRATIONS_PER_TOKEN_DEFAULT
}
