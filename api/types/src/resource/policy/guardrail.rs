//! The Guardrail resource.

use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{RateLimit, add_sources, names_everybody, sources};
use crate::format::Format;
use crate::id::{ClusterName, GatewayName, ResourceName};
use crate::limits;
use crate::rbac::Scope;
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, check_list, invalid};

/// Defaults and mandates for every service in a scope. All Guardrails above a service apply
/// together with its own policies, and the strictest wins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GuardrailSpec {
    /// `federation`, `tenant:NAME` or `workspace:NAME`.
    pub scope: Scope,
    /// A service without an ALLOW policy denies every caller, instead of being open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deny_by_default: bool,
    /// An ALLOW rule without `from` matches nobody, instead of everybody.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_callers: bool,
    /// Denies every workload that has not presented a certificate to its gateway.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_certificate: bool,
    /// The only Gateways, as `NAMESPACE/NAME`, whose clients may call a service. An empty list
    /// allows none.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "never_null")]
    #[schemars(with = "Vec<GatewayName>")]
    pub gateways: Option<Vec<GatewayName>>,
    /// Denies callers outside a service's tenant, whatever its ALLOW policies say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<TenantIsolation>,
    /// The only clusters that may serve or relay the calls, even if none of them can.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<ClusterName>,
    /// Calls never leave their caller's region. A cluster without a region is one of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub same_region: bool,
    /// The circuit breaker of a service that has none, and the maximum for one that has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaker: Option<BreakerLimits>,
    /// Rate limits for each service. A call must pass these and the service's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<RateLimit>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// `gateways:` with its last entry removed must not read as a Guardrail without the field.
fn never_null<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<GatewayName>>, D::Error> {
    Vec::deserialize(from).map(Some)
}

/// Isolation between tenants. It does not apply to services that belong to no tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TenantIsolation {
    /// Workspaces whose callers this Guardrail does not deny, such as that of an ingress.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub except_workspaces: Vec<ResourceName>,
}

/// Concurrency limits for a service, in each gateway that connects to its endpoints.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct BreakerLimits {
    /// Concurrent HTTP requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_requests: Option<NonZeroU32>,
    /// Concurrent connections on ports that are proxied as TCP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_connections: Option<NonZeroU32>,
}

impl GuardrailSpec {
    /// Whether it restricts where calls may go.
    pub fn has_boundary(&self) -> bool {
        !self.only.is_empty() || self.same_region
    }
}

impl ResourceSpec for GuardrailSpec {
    fn check(&self) -> Result<(), FieldError> {
        let Self { scope, deny_by_default, isolation, breaker, limits: rates, .. } = self;
        if let Scope::Cluster(_) = scope {
            let reason = "cannot be a cluster, because a service's policies are the same in all of \
                          them; use `federation`, `tenant:NAME` or `workspace:NAME`";
            return invalid("spec.scope", reason);
        }
        let denies = *deny_by_default
            || self.require_callers
            || self.require_certificate
            || self.has_boundary()
            || self.gateways.is_some();
        if !denies && isolation.is_none() && breaker.is_none() && rates.is_empty() {
            let reason = "does nothing; set `denyByDefault`, `requireCallers`, `gateways`, \
                          `requireCertificate`, `isolation`, `only`, `sameRegion`, `breaker` or \
                          `limits`";
            return invalid("spec", reason);
        }
        if *breaker == Some(BreakerLimits::default()) {
            return invalid("spec.breaker", "sets no limit; set `maxRequests` or `maxConnections`");
        }
        check_count("spec.only", self.only.len(), 0, limits::CLUSTERS_MAX)?;
        let gateways = self.gateways.as_ref().map_or(0, Vec::len);
        check_count("spec.gateways", gateways, 0, limits::POLICY_RULES_MAX)?;
        let exceptions = isolation.as_ref().map_or(0, |it| it.except_workspaces.len());
        check_count("spec.isolation.exceptWorkspaces", exceptions, 0, limits::POLICY_RULES_MAX)?;
        check_list("spec.limits", rates, limits::RATE_LIMITS_MAX, RateLimit::check)
    }

    fn format(&self) -> Format {
        let is_ninth = self.require_callers
            || self.require_certificate
            || self.has_boundary()
            || self.gateways.is_some()
            || self.limits.iter().any(|limit| names_everybody(&limit.from));
        if is_ninth { Format::NINTH } else { Format::EIGHTH }
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.scope", Reference::Guarded(self.scope.clone()));
        found.add_scope("spec.scope", &self.scope);
        found.add_all("spec.only", &self.only, Reference::Cluster);
        if let Some(TenantIsolation { except_workspaces }) = &self.isolation {
            let field = "spec.isolation.exceptWorkspaces";
            found.add_all(field, except_workspaces, Reference::Workspace);
        }
        let callers: Vec<_> = sources("spec.limits", &self.limits, |limit| &limit.from).collect();
        add_sources(found, &callers);
    }
}
