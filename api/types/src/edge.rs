//! The edge gateway: Gateway API objects, their statuses, and the table that an edge serves.
//!
//! ```text
//!  Gateway, EdgeRoute, ReferenceGrant --> agent (core::edge::compile) --+--> EdgeTable --> edge
//!                                                                       +--> statuses
//! ```
//!
//! None of it enters the replicated state, and only a summary leaves the cluster.

mod explain;
mod external_auth;
mod gateway;
mod listener_set;
mod object;
mod route;
mod settings;
mod status;
mod table;

pub use explain::{EdgeExplainRequest, EdgeExplanation};
pub use gateway::{
    AllowedNamespaces, AllowedRoutes, FrontendValidation, Gateway, GatewaySpec, GatewayTls,
    Infrastructure, LabelRequirement, LabelSelector, Listener, ListenerTls, NamespacesFrom,
    RouteGroupKind, SelectorOperator, TlsMode, ValidationMode,
};
pub use listener_set::ListenerSet;
pub use object::{
    GATEWAY_GROUP, GrantFrom, GrantTo, MULTICLUSTER_GROUP, ObjectMeta, ObjectName, ObjectRef,
    ReferenceGrant,
};
pub(crate) use object::{is_default, parse_field};
pub use route::{
    EdgeBackendRef, EdgeRoute, EdgeRouteRule, GatewayParentRef, RouteKey, RouteKind, RuleFault,
};
pub use settings::{
    ANNOTATION_PREFIX, ClientRules, EdgeSettings, ListenerSettings, RequestRate, SettingError,
};
pub use status::{
    Condition, ConditionKind, GatewayStatus, ListenerStatus, Reason, RouteParentStatus,
};
pub use table::{
    Authorizer, BackendTarget, CertificateFiles, ClientValidation, EdgeBackend, EdgeChange,
    EdgeListener, EdgeMirror, EdgeRule, EdgeTable, ListenerProtocol, RuleGuards,
};

#[cfg(test)]
mod tests;
