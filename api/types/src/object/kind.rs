//! The table of resource kinds. Storage, REST routes, OpenAPI, the command line, the history and
//! format checks all follow it. CONTRIBUTING.md shows how to add a kind.

mod built_in;
mod role;

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::{Error, parse};
use crate::format::Format;
use crate::resource::cluster::{ClusterSpec, JoinTokenSpec};
use crate::resource::host::HostSpec;
use crate::resource::naming::{ExternalServiceSpec, ServiceAliasSpec};
use crate::resource::policy::{
    AccessPolicySpec, FailoverPolicySpec, GuardrailSpec, TrafficPolicySpec, WorkspaceSpec,
};
use crate::resource::route::{
    BackendRef, GrpcRouteSpec, HttpRouteSpec, ParentRef, TcpRouteSpec, TlsRouteSpec,
};
use crate::resource::service::{ServiceExportSpec, ServiceSpec};
use crate::resource::spec::{References, ResourceSpec};
use crate::resource::subset::ServiceSubsetSpec;
use crate::resource::tenancy::{ApiTokenSpec, RoleBindingSpec, TenantSpec};
use crate::resource::validate::FieldError;

pub use built_in::BuiltInRole;
pub use role::{Permission, RoleKind, RoleRule, RoleSpec};

/// Defines [`Kind`] and [`Spec`] from a table with one row per kind.
macro_rules! kinds {
    ($(
        $(#[$doc:meta])*
        $variant:ident($spec:ty): $name:literal, $plural:literal, $versions:ident,
            $scope:ident, $access:ident, $category:ident, $since:ident;
    )+) => {
        /// The kinds of resource that the API knows.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        pub enum Kind {
            $($(#[$doc])* #[serde(rename = $name)] $variant,)+
        }

        /// The desired state of a resource, by kind.
        #[derive(Debug, Clone, PartialEq, Serialize)]
        #[serde(tag = "kind", content = "spec")]
        pub enum Spec {
            $(#[serde(rename = $name)] $variant($spec),)+
        }

        impl Kind {
            pub const ALL: [Kind; [$($name),+].len()] = [$(Kind::$variant),+];

            /// The kind as written in documents.
            pub fn as_str(self) -> &'static str {
                match self { $(Kind::$variant => $name),+ }
            }

            /// The kind as written in paths and on the command line.
            pub fn plural(self) -> &'static str {
                match self { $(Kind::$variant => $plural),+ }
            }

            /// The accepted values of `apiVersion`, which all have one shape. The first is written.
            pub fn api_versions(self) -> &'static [&'static str] {
                match self { $(Kind::$variant => $versions),+ }
            }

            /// Whether resources of the kind live in a namespace.
            pub fn is_namespaced(self) -> bool {
                match self { $(Kind::$variant => kinds!(@scope $scope)),+ }
            }

            /// Whether users may write resources of this kind, and revert their changes.
            pub fn is_writable(self) -> bool {
                match self { $(Kind::$variant => kinds!(@access $access)),+ }
            }

            pub fn category(self) -> Category {
                match self { $(Kind::$variant => Category::$category),+ }
            }

            /// The oldest format that has this kind.
            pub fn format(self) -> Format {
                match self { $(Kind::$variant => Format::$since),+ }
            }

            /// The JSON schema of the kind's spec, or a reference to it.
            #[cfg(feature = "schemas")]
            pub fn spec_schema(self, schemas: &mut schemars::SchemaGenerator) -> schemars::Schema {
                match self { $(Kind::$variant => schemas.subschema_for::<$spec>()),+ }
            }

            pub(super) fn parse_spec(self, subject: &str, spec: &Value) -> Result<Spec, Error> {
                match self { $(Kind::$variant => parse(subject, spec).map(Spec::$variant)),+ }
            }

            fn decode_spec(self, json: &str) -> serde_json::Result<Spec> {
                match self { $(Kind::$variant => serde_json::from_str(json).map(Spec::$variant)),+ }
            }
        }

        impl Spec {
            pub fn kind(&self) -> Kind {
                match self { $(Spec::$variant(_) => Kind::$variant),+ }
            }

            /// The spec alone, as it appears in a document.
            pub fn to_value(&self) -> Value {
                let value = match self { $(Spec::$variant(spec) => serde_json::to_value(spec)),+ };
                value.expect("a spec has text keys only")
            }

            /// The services that a route is for; none for other objects.
            pub fn parents(&self) -> &[ParentRef] {
                let parents: Option<&[ParentRef]> = match self {
                    $(Spec::$variant(_spec) => kinds!(@route $category, &_spec.parent_refs[..])),+
                };
                parents.unwrap_or_default()
            }

            /// The backends of a route, by rule; none for other objects.
            pub fn backends(&self) -> Vec<&[BackendRef]> {
                let backends: Option<Vec<&[BackendRef]>> = match self {
                    $(Spec::$variant(_spec) => kinds!(@route $category,
                        _spec.rules.iter().map(|rule| &rule.backend_refs[..]).collect())),+
                };
                backends.unwrap_or_default()
            }

            /// The backends of one rule of a route; `None` if there is no such rule.
            pub fn backends_mut(&mut self, rule: usize) -> Option<&mut Vec<BackendRef>> {
                match self {
                    $(Spec::$variant(_spec) => kinds!(@route $category,
                        &mut _spec.rules.get_mut(rule)?.backend_refs)),+
                }
            }
        }

        impl ResourceSpec for Spec {
            fn check(&self) -> Result<(), FieldError> {
                match self { $(Spec::$variant(spec) => spec.check()),+ }
            }

            fn format(&self) -> Format {
                match self { $(Spec::$variant(spec) => spec.format()),+ }
            }

            fn references(&self, found: &mut References<'_>) {
                match self { $(Spec::$variant(spec) => spec.references(found)),+ }
            }
        }
    };
    (@scope namespaced) => { true };
    (@scope global) => { false };
    (@access writable) => { true };
    (@access read_only) => { false };
    (@route Route, $value:expr) => { Some($value) };
    (@route $other:ident, $value:expr) => { None };
}

// Variant(spec type): name, plural, apiVersions,
//     scope, access, category, the oldest format that has the kind.
//
// The stored state lists objects in the order of these rows, so add new rows at the end.
kinds! {
    Cluster(ClusterSpec): "Cluster", "clusters", RIALTO,
        global, writable, Cluster, FIRST;
    // Read-only also keeps a revert from making a used token valid again.
    JoinToken(JoinTokenSpec): "JoinToken", "jointokens", RIALTO,
        global, read_only, Plain, FIRST;
    Workspace(WorkspaceSpec): "Workspace", "workspaces", RIALTO,
        global, writable, Plain, FIRST;
    /// Aggregated from the reports of all clusters; read-only.
    Service(ServiceSpec): "Service", "services", RIALTO,
        namespaced, read_only, Service, FIRST;
    ServiceExport(ServiceExportSpec): "ServiceExport", "serviceexports", MULTICLUSTER,
        namespaced, writable, Export, FIRST;
    HttpRoute(HttpRouteSpec): "HTTPRoute", "httproutes", GATEWAY_BETA,
        namespaced, writable, Route, FIRST;
    GrpcRoute(GrpcRouteSpec): "GRPCRoute", "grpcroutes", GATEWAY_ALPHA,
        namespaced, writable, Route, FIFTH;
    TcpRoute(TcpRouteSpec): "TCPRoute", "tcproutes", GATEWAY_ALPHA,
        namespaced, writable, Route, FIRST;
    TlsRoute(TlsRouteSpec): "TLSRoute", "tlsroutes", GATEWAY_ALPHA,
        namespaced, writable, Route, FIFTH;
    UdpRoute(TcpRouteSpec): "UDPRoute", "udproutes", GATEWAY_ALPHA,
        namespaced, writable, Route, FIFTH;
    FailoverPolicy(FailoverPolicySpec): "FailoverPolicy", "failoverpolicies", RIALTO,
        namespaced, writable, Policy, FIRST;
    AccessPolicy(AccessPolicySpec): "AccessPolicy", "accesspolicies", RIALTO,
        namespaced, writable, Policy, FIRST;
    TrafficPolicy(Box<TrafficPolicySpec>): "TrafficPolicy", "trafficpolicies", RIALTO,
        namespaced, writable, Policy, FIFTH;
    Tenant(TenantSpec): "Tenant", "tenants", RIALTO,
        global, writable, Plain, EIGHTH;
    Role(RoleSpec): "Role", "roles", RIALTO,
        global, writable, Plain, EIGHTH;
    RoleBinding(RoleBindingSpec): "RoleBinding", "rolebindings", RIALTO,
        global, writable, Plain, EIGHTH;
    // Read-only also keeps a revert from making a revoked token valid again.
    ApiToken(ApiTokenSpec): "ApiToken", "apitokens", RIALTO,
        global, read_only, Plain, EIGHTH;
    Guardrail(GuardrailSpec): "Guardrail", "guardrails", RIALTO,
        global, writable, Plain, EIGHTH;
    // Global, because a host name redirects the callers of all teams.
    ServiceAlias(ServiceAliasSpec): "ServiceAlias", "servicealiases", RIALTO,
        global, writable, Naming, EIGHTH;
    ExternalService(ExternalServiceSpec): "ExternalService", "externalservices", RIALTO,
        global, writable, Naming, EIGHTH;
    Host(HostSpec): "Host", "hosts", RIALTO,
        global, read_only, Host, NINTH;
    ServiceSubset(ServiceSubsetSpec): "ServiceSubset", "servicesubsets", RIALTO,
        namespaced, writable, Policy, NINTH;
}

const RIALTO: &[&str] = &["rialto.dev/v1alpha1"];
const MULTICLUSTER: &[&str] = &["multicluster.x-k8s.io/v1beta1", "multicluster.x-k8s.io/v1alpha1"];
const GATEWAY: &str = "gateway.networking.k8s.io/v1";
const GATEWAY_BETA: &[&str] = &[GATEWAY, "gateway.networking.k8s.io/v1beta1"];
const GATEWAY_ALPHA: &[&str] = &[GATEWAY, "gateway.networking.k8s.io/v1alpha2"];

/// Kinds of one category have the same type of status, and clients show them alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Category {
    /// The status is a `ClusterStatus`.
    Cluster,
    /// The status is a `ServiceStatus`.
    Service,
    /// Concerns the service of its own name. The status lists problems, as with the next three.
    Export,
    /// The spec has `parent_refs`, and `rules` with `backend_refs`.
    Route,
    /// Applies to the services in its `targetRefs`, or to that in its `spec.service`.
    Policy,
    /// Gives host names to the service in its `spec.service`.
    Naming,
    /// The status is a `HostStatus`.
    Host,
    /// Has no status.
    Plain,
}

impl Kind {
    /// The `apiVersion` of the kind's documents.
    pub fn api_version(self) -> &'static str {
        self.api_versions()[0]
    }

    pub fn in_category(category: Category) -> impl Iterator<Item = Kind> {
        Kind::ALL.into_iter().filter(move |kind| kind.category() == category)
    }

    /// The kinds whose status lists problems: routes, exports, policies and names.
    pub fn with_problem_status() -> impl Iterator<Item = Kind> {
        let categories = [Category::Route, Category::Export, Category::Policy, Category::Naming];
        categories.into_iter().flat_map(Kind::in_category)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Reads JSON only. A derived implementation would compile every kind's parser again for each
/// deserializer and each package, and twice more for the other order of the two fields.
impl<'de> Deserialize<'de> for Spec {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct TaggedSpec {
            kind: Kind,
            spec: Box<RawValue>,
        }
        let TaggedSpec { kind, spec } = TaggedSpec::deserialize(deserializer)?;
        kind.decode_spec(spec.get()).map_err(serde::de::Error::custom)
    }
}

impl FromStr for Kind {
    type Err = Error;
    /// Accepts the kind, its plural and its lower-case singular.
    fn from_str(text: &str) -> Result<Self, Error> {
        let known = |kind: &Kind| {
            kind.as_str().eq_ignore_ascii_case(text) || kind.plural().eq_ignore_ascii_case(text)
        };
        Kind::ALL.into_iter().find(known).ok_or_else(|| Error::UnknownKind(text.into()))
    }
}
