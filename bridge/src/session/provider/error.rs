//! Why the identity provider did not vouch for a user.

use std::fmt::Display;
use std::time::Duration;

use oauth2::{ErrorResponseType, RequestTokenError, StandardErrorResponse};
use rialto_routing::oidc::ClaimError;
use rialto_types::error::{Code, Problem};
use rialto_types::finding::{Finding, FindingLevel};

use crate::limits;

const CLIENT_HINT: &str =
    "the provider rejects Rialto's credentials; check `oidc.clientSecretFile` and `oidc.clientId`";

/// Providers differ in the code for a revoked token, so every other code is a refusal of the user.
const NOT_ABOUT_THE_USER: [&str; 4] =
    ["invalid_client", "server_error", "slow_down", "temporarily_unavailable"];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProviderError {
    #[error("the identity provider cannot be used: {0}")]
    Unavailable(String),
    /// The token endpoint responds, but with status 500 or without an OAuth error. Dex does so for
    /// a user who was deleted upstream.
    #[error("the identity provider cannot be used: {0}")]
    Failed(String),
    /// An OAuth error response (RFC 6749, 5.2).
    #[error("the identity provider refused with `{code}`{}", suffix(.description))]
    Refused { code: String, description: String },
    #[error("the ID token is not valid: {0}")]
    IdToken(&'static str),
    #[error("the ID token is not signed with a key that the identity provider publishes")]
    UnknownKey,
    #[error(transparent)]
    Claims(#[from] ClaimError),
    #[error(
        "the identity provider issued no refresh token, so group changes would go unnoticed; \
         allow the client the scope `offline_access` and the grant `refresh_token`"
    )]
    NoRefreshToken,
}

impl ProviderError {
    pub(crate) fn refused(code: &str, description: Option<&str>) -> Self {
        Self::Refused { code: quote(code), description: quote(description.unwrap_or_default()) }
    }

    /// Whether a refresh that fails this way signs the user out. An outage, a wrong client secret
    /// or a key that is not published yet says nothing about the user.
    pub(crate) fn ends_session(&self) -> bool {
        match self {
            Self::Refused { code, .. } => !NOT_ABOUT_THE_USER.contains(&code.as_str()),
            Self::IdToken(_) | Self::Claims(_) | Self::NoRefreshToken => true,
            Self::Unavailable(_) | Self::Failed(_) | Self::UnknownKey => false,
        }
    }

    /// How long after its last confirmation a session still works, if a refresh fails this way.
    pub(crate) fn grace(&self) -> Duration {
        let may_be_refusal = matches!(self, Self::Failed(_))
            || matches!(self, Self::Refused { code, .. } if code == "server_error");
        if may_be_refusal { limits::OIDC_UNCONFIRMED_MAX } else { limits::OIDC_OUTAGE_MAX }
    }

    /// The warning for `rialto check`, unless the error concerns only one user.
    pub(crate) fn finding(&self) -> Option<Finding> {
        let fix = if self.is_invalid_client() {
            CLIENT_HINT
        } else if matches!(self, Self::Unavailable(_) | Self::Failed(_)) {
            "check the provider and `oidc`; the next sign-in or refresh that works clears this"
        } else {
            return None;
        };
        Some(Finding::new("single sign-on", FindingLevel::Warning, self.to_string()).with_fix(fix))
    }

    fn is_invalid_client(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "invalid_client")
    }
}

impl<T> From<RequestTokenError<ProviderError, StandardErrorResponse<T>>> for ProviderError
where
    T: ErrorResponseType + Display + 'static,
{
    fn from(error: RequestTokenError<ProviderError, StandardErrorResponse<T>>) -> Self {
        match error {
            RequestTokenError::ServerResponse(response) => {
                let description = response.error_description().map(String::as_str);
                Self::refused(&response.error().to_string(), description)
            }
            RequestTokenError::Request(error) => error,
            // The parser's message could quote a token.
            RequestTokenError::Parse(..) => Self::Unavailable("its response is not OAuth".into()),
            RequestTokenError::Other(detail) => Self::Unavailable(quote(&detail)),
        }
    }
}

impl From<ProviderError> for Problem {
    fn from(error: ProviderError) -> Self {
        if error.is_invalid_client() {
            return Problem::new(Code::ProviderUnavailable, error.to_string())
                .with_hint(CLIENT_HINT);
        }
        if let ProviderError::Unavailable(_) | ProviderError::Failed(_) = error {
            return Problem::new(Code::ProviderUnavailable, error.to_string())
                .with_hint("try again later; tokens keep working");
        }
        Problem::new(Code::Unauthenticated, error.to_string())
    }
}

pub(super) fn unconfirmed_groups() -> Finding {
    let text = "the identity provider names neither user nor groups in a refresh, so sessions \
                keep the groups of their sign-in";
    Finding::new("single sign-on", FindingLevel::Warning, text)
        .with_fix("let the provider send both claims in every ID token, or from UserInfo")
}

/// Shortens text from outside to one line for messages and the audit log.
pub(super) fn quote(text: &str) -> String {
    text.chars().filter(|it| !it.is_control()).take(limits::OIDC_QUOTED_CHARS_MAX).collect()
}

fn suffix(description: &str) -> String {
    if description.is_empty() { String::new() } else { format!(": {description}") }
}
