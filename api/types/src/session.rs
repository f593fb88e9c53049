//! Browser sign-in and sessions.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::Timestamp;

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
    /// `token:NAME`, as the audit shows it.
    pub actor: String,
    pub expires_at: Timestamp,
    /// The CSRF token. Cookie-authenticated writes must send it in `X-Rialto-CSRF`.
    pub csrf: String,
    /// The federation's id, shown in the web UI's header.
    pub federation: String,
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
