//! The configuration of single sign-on.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use oauth2::url::{Host, Url};
use rialto_types::duration;
use rialto_wire::web::{BaseUrl, ConnectionConfig, Connector};
use serde::{Deserialize, Serialize};

use crate::limits;

/// Single sign-on by OpenID Connect. Use the same values on every node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OidcConfig {
    /// The provider's URL, exactly as in the `iss` claim of its tokens.
    pub issuer: String,
    pub client_id: String,
    /// A file with the client secret, read for each use. A public client has none.
    pub client_secret_file: Option<PathBuf>,
    /// CA certificates in PEM for verifying the provider. Defaults to the system's.
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub connection: ConnectionConfig,
    /// The address at which browsers reach the web UI.
    pub external_url: BaseUrl,
    /// `openid` is always requested.
    #[serde(default = "scopes_default")]
    pub scopes: Vec<String>,
    #[serde(default = "username_claim_default")]
    pub username_claim: String,
    #[serde(default = "groups_claim_default")]
    pub groups_claim: String,
    /// Additional query parameters of the authorization request.
    #[serde(default = "authorization_parameters_default")]
    pub authorization_parameters: BTreeMap<String, String>,
    /// How often a node asks the provider about a session that is in use.
    #[serde(default = "refresh_interval_default", with = "duration")]
    pub refresh_interval: Duration,
}

/// An invalid `oidc` setting.
#[derive(Debug, thiserror::Error)]
pub enum OidcConfigError {
    #[error("`oidc.{0}` must be an `https` URL without a query; `http` works only on loopback")]
    Url(&'static str),
    #[error("`oidc.{0}` is empty")]
    Empty(&'static str),
    #[error("`oidc.authorizationParameters` cannot set `{0}`, which Rialto sets itself")]
    Reserved(&'static str),
    #[error(
        "`oidc.refreshInterval` must be at least {}",
        duration::format(limits::OIDC_REFRESH_INTERVAL_MIN)
    )]
    RefreshInterval,
}

const RESERVED_PARAMETERS: [&str; 9] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "nonce",
    "redirect_uri",
    "response_mode",
    "response_type",
    "scope",
    "state",
];

impl OidcConfig {
    pub(crate) fn validate(&self) -> Result<(), OidcConfigError> {
        for (name, url) in [("issuer", &self.issuer), ("externalUrl", &self.redirect_url())] {
            if !Url::parse(url).is_ok_and(|url| is_confidential(&url) && url.query().is_none()) {
                return Err(OidcConfigError::Url(name));
            }
        }
        let texts = [
            ("clientId", &self.client_id),
            ("usernameClaim", &self.username_claim),
            ("groupsClaim", &self.groups_claim),
        ];
        if let Some((name, _)) = texts.into_iter().find(|(_, text)| text.is_empty()) {
            return Err(OidcConfigError::Empty(name));
        }
        let is_set = |name: &&str| self.authorization_parameters.contains_key(*name);
        if let Some(name) = RESERVED_PARAMETERS.into_iter().find(is_set) {
            return Err(OidcConfigError::Reserved(name));
        }
        if self.refresh_interval < limits::OIDC_REFRESH_INTERVAL_MIN {
            return Err(OidcConfigError::RefreshInterval);
        }
        Ok(())
    }

    /// Unlike collectors and registries, a provider is usually outside the site.
    pub(crate) fn connector(&self) -> Connector {
        let mut connector = Connector::new(&self.ca_file, &self.connection);
        connector.connection.use_proxy.get_or_insert(true);
        connector
    }

    /// The page of the web UI to which the provider returns the browser.
    pub(crate) fn redirect_url(&self) -> String {
        format!("{}/oidc/callback", self.external_url)
    }
}

/// Whether requests to this URL are hidden from the network.
pub(crate) fn is_confidential(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || (url.scheme() == "http" && is_loopback)
}

fn scopes_default() -> Vec<String> {
    ["openid", "email", "profile", "offline_access"].map(String::from).into()
}

fn username_claim_default() -> String {
    "email".into()
}

fn groups_claim_default() -> String {
    "groups".into()
}

/// Without it, a provider may ignore `offline_access` (OpenID Connect Core 1.0, section 11).
fn authorization_parameters_default() -> BTreeMap<String, String> {
    BTreeMap::from([("prompt".into(), "consent".into())])
}

fn refresh_interval_default() -> Duration {
    limits::OIDC_REFRESH_INTERVAL
}
