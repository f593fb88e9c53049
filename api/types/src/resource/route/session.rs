//! Sticky sessions (Gateway API, SessionPersistence).

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::filter::{check_header_name, check_mutable_header};
use crate::resource::validate::{FieldError, invalid};
use crate::{duration, limits};

/// Keeps a client on one endpoint, using a cookie or header.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct SessionPersistence {
    /// The cookie's or header's name; `rialto-session` by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_name: Option<String>,
    #[serde(rename = "type")]
    pub kind: SessionKind,
    /// How long a session lasts at most.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub absolute_timeout: Option<Duration>,
    /// How long it lasts without a request.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub idle_timeout: Option<Duration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cookie_config: Option<CookieConfig>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SessionKind {
    #[default]
    Cookie,
    /// A response header that the client sends back with its requests.
    Header,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CookieConfig {
    pub lifetime_type: CookieLifetime,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CookieLifetime {
    /// A browser forgets it when it is closed.
    #[default]
    Session,
    /// Kept for `absoluteTimeout`.
    Permanent,
}

impl SessionPersistence {
    pub fn name(&self) -> &str {
        self.session_name.as_deref().unwrap_or("rialto-session")
    }

    /// Whether the cookie has an expiry time, unlike a session cookie.
    pub fn is_permanent(&self) -> bool {
        self.cookie_config.is_some_and(|it| it.lifetime_type == CookieLifetime::Permanent)
    }

    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        let name_field = format!("{field}.sessionName");
        match self.kind {
            SessionKind::Cookie => check_header_name(&name_field, self.name())?,
            SessionKind::Header => check_mutable_header(&name_field, self.name())?,
        }
        if self.name().len() > limits::SESSION_NAME_BYTES_MAX {
            let reason = format!("has more than {} characters", limits::SESSION_NAME_BYTES_MAX);
            return invalid(name_field, reason);
        }
        let times =
            [("absoluteTimeout", self.absolute_timeout), ("idleTimeout", self.idle_timeout)];
        for (name, time) in times {
            if time.is_some_and(|time| time < Duration::from_secs(1)) {
                return invalid(format!("{field}.{name}"), "is shorter than 1s");
            }
        }
        if self.cookie_config.is_some() && self.kind == SessionKind::Header {
            let reason = "is for `type: Cookie` only";
            return invalid(format!("{field}.cookieConfig"), reason);
        }
        if self.is_permanent() && self.absolute_timeout.is_none() {
            let reason = "is required where `lifetimeType` is Permanent";
            return invalid(format!("{field}.absoluteTimeout"), reason);
        }
        Ok(())
    }
}
