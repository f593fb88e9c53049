//! Tenants, role bindings and API tokens. [`crate::object::RoleSpec`] is beside the table of kinds.

use std::fmt;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ResourceName, Revision, Timestamp};
use crate::rbac::{ADMIN_TOKEN_NAME, Scope, Subject};
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, check_duration, invalid};
use crate::{duration, limits};

/// A part of the organization. Workspaces name the tenant that owns them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TenantSpec {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// Grants a role to users, groups or agents within a scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RoleBindingSpec {
    /// A Role, or one of `viewer`, `service-owner`, `operator`, `administrator`, `auditor` and
    /// `exporter`.
    pub role: ResourceName,
    pub scope: Scope,
    pub subjects: Vec<Subject>,
}

/// A credential for a machine, with one role in one scope. Delete it to revoke it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApiTokenSpec {
    pub role: ResourceName,
    pub scope: Scope,
    pub expires_at: Timestamp,
    /// SHA-256 of the token, in hex. The token itself is shown once and never stored.
    pub secret_hash: String,
    /// The actor that created the token.
    pub created_by: String,
}

/// Creates an API token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApiTokenRequest {
    /// The audit log shows the token as `token:NAME`.
    pub name: ResourceName,
    pub role: ResourceName,
    pub scope: Scope,
    /// How long the token is valid, at most 366 days. By default 30 days, or until the creator's
    /// own token expires if that is sooner.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub ttl: Option<Duration>,
}

impl ApiTokenRequest {
    pub fn check(&self) -> Result<(), FieldError> {
        if self.name.as_str() == ADMIN_TOKEN_NAME {
            return invalid("name", "is the name of the administrator's token; choose another");
        }
        self.ttl.map_or(Ok(()), |ttl| check_duration("ttl", ttl, limits::API_TOKEN_TTL_MAX))
    }
}

/// A new API token. This response is the only place that shows it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiTokenIssued {
    /// Empty for a dry run.
    pub token: String,
    pub expires_at: Timestamp,
    pub revision: Revision,
}

impl fmt::Debug for ApiTokenIssued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiTokenIssued").field("revision", &self.revision).finish_non_exhaustive()
    }
}

impl ResourceSpec for TenantSpec {
    fn check(&self) -> Result<(), FieldError> {
        Ok(())
    }

    fn format(&self) -> Format {
        Format::EIGHTH
    }

    fn references(&self, _: &mut References<'_>) {}
}

impl ResourceSpec for RoleBindingSpec {
    fn check(&self) -> Result<(), FieldError> {
        check_count("spec.subjects", self.subjects.len(), 1, limits::BINDING_SUBJECTS_MAX)
    }

    fn format(&self) -> Format {
        Format::EIGHTH
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.role", Reference::Role(self.role.clone()));
        found.add_scope("spec.scope", &self.scope);
        found.add_all("spec.subjects", &self.subjects, Reference::Subject);
    }
}

impl ResourceSpec for ApiTokenSpec {
    fn check(&self) -> Result<(), FieldError> {
        Ok(())
    }

    fn format(&self) -> Format {
        Format::EIGHTH
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.role", Reference::Role(self.role.clone()));
        found.add_scope("spec.scope", &self.scope);
    }
}
