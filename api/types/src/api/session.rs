//! Signing in, and sessions.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{FederationName, Timestamp};

/// Sign-in credentials. Set exactly one field.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct SignIn {
    /// An API token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// A single-use code, created with an API token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

impl fmt::Debug for SignIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignIn").finish_non_exhaustive()
    }
}

/// Who is signed in. The session itself is a cookie that scripts cannot read.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Session")]
pub struct BrowserSession {
    /// `user:NAME` or `token:NAME`, as the audit log shows it.
    pub actor: String,
    pub expires_at: Timestamp,
    /// The CSRF token. Cookie-authenticated writes must send it in `X-Rialto-CSRF`.
    pub csrf: String,
    /// The federation's id.
    pub federation: String,
    /// The federation's name, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub federation_name: Option<FederationName>,
    /// The release of the control plane node that responded.
    pub version: String,
}

impl fmt::Debug for BrowserSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { actor, expires_at, .. } = self;
        let mut shown = f.debug_struct("Session");
        shown.field("actor", actor).field("expires_at", expires_at).finish_non_exhaustive()
    }
}

/// A single-use sign-in code, valid at the control plane node that created it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignInCode {
    pub code: String,
    pub expires_at: Timestamp,
    /// The URL fragment to append to the web UI's address. Browsers never send it to a server.
    pub fragment: String,
}

impl fmt::Debug for SignInCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignInCode").field("expires_at", &self.expires_at).finish_non_exhaustive()
    }
}

/// The ways to sign in besides a token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignInMethods {
    /// Absent if single sign-on is not configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcMethod>,
}

/// Single sign-on by OpenID Connect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcMethod {
    /// The address of the web UI to which the identity provider returns the browser.
    pub external_url: String,
}

/// Where a browser signs in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcRedirect {
    pub authorization_url: String,
}

/// The query parameters with which the identity provider returned the browser.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct OidcCallback {
    pub state: Option<String>,
    pub code: Option<String>,
    /// The provider's issuer (RFC 9207).
    pub iss: Option<String>,
    pub error: Option<String>,
    pub error_description: Option<String>,
}

impl fmt::Debug for OidcCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OidcCallback").field("error", &self.error).finish_non_exhaustive()
    }
}

/// A sign-in that the user confirms in a browser, possibly on another device (RFC 8628).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeviceAuthorization {
    pub verification_url: String,
    /// The code that the user enters or compares at `verificationUrl`.
    pub user_code: String,
    pub expires_in_seconds: u64,
    /// The time to wait before each poll.
    pub interval_seconds: u64,
    /// The body of each poll.
    pub poll: DevicePoll,
}

/// The ways to confirm one sign-in of the command line. The user chooses, so poll both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoginOffer {
    /// In the web UI.
    pub web: DeviceAuthorization,
    /// At the identity provider, if it lets Rialto use the device flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<DeviceAuthorization>,
}

/// A browser's confirmation of a sign-in of the command line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoginConfirmation {
    /// The query parameter `request` of the `verificationUrl`.
    pub request: String,
    /// As the user has typed it.
    pub user_code: String,
}

/// Asks whether the user has confirmed a sign-in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DevicePoll {
    pub device_code: String,
}

impl fmt::Debug for DevicePoll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DevicePoll").finish_non_exhaustive()
    }
}

/// The response to a poll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", tag = "status")]
pub enum DeviceStatus {
    Pending,
    /// Still pending, and the client must poll less often.
    SlowDown,
    SignedIn {
        session: BearerSession,
    },
}

/// A session for the command line.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BearerSession {
    /// The value for `Authorization: Bearer`.
    pub token: String,
    pub actor: String,
    pub expires_at: Timestamp,
}

impl fmt::Debug for BearerSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BearerSession").field("actor", &self.actor).finish_non_exhaustive()
    }
}
