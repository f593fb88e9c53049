//! The edge gateway: Gateway API objects, their statuses, and the table that an edge serves.
//!
//! ```text
//!  Gateway, EdgeRoute, ReferenceGrant --> agent (core::edge::compile) --+--> EdgeTable --> edge
//!                                                                       +--> statuses
//! ```
//!
//! None of it leaves the cluster or enters the replicated state.

mod explain;
mod gateway;
mod object;
mod route;
mod settings;
mod status;
mod table;

pub use explain::{EdgeExplainRequest, EdgeExplanation};
pub use gateway::{
    AllowedNamespaces, AllowedRoutes, Gateway, GatewaySpec, Infrastructure, LabelRequirement,
    LabelSelector, Listener, ListenerTls, NamespacesFrom, RouteGroupKind, SelectorOperator,
    TlsMode,
};
pub use object::{
    GATEWAY_GROUP, GrantFrom, GrantTo, MULTICLUSTER_GROUP, ObjectMeta, ObjectName, ObjectRef,
    ReferenceGrant,
};
pub use route::{EdgeBackendRef, EdgeRoute, EdgeRouteRule, GatewayParentRef, RouteKey, RouteKind};
pub use settings::{ANNOTATION_PREFIX, EdgeSettings, SettingError};
pub use status::{
    Condition, ConditionKind, GatewayStatus, ListenerStatus, Reason, RouteParentStatus,
};
pub use table::{
    BackendTarget, CertificateFiles, EdgeBackend, EdgeChange, EdgeListener, EdgeMirror, EdgeRule,
    EdgeTable, ListenerProtocol,
};

#[cfg(test)]
mod tests;
