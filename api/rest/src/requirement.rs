//! What a REST route requires of its caller. The router enforces it, and the OpenAPI document shows
//! it.

use rialto_types::object::{Permission, RoleKind};
use rialto_types::rbac::Verb;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// The route is public.
    Nothing,
    /// Any authenticated user. The backend shows only what that user may see.
    SignIn,
    Permission(Permission, Extent),
    /// The permission to change each object that the write changes, which the backend checks.
    EachChange,
}

/// Where the caller needs a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Federation,
    /// The namespace in the path.
    Namespace,
    /// The cluster in the path.
    Cluster,
    /// In any scope. The backend then filters a read, or checks a write by its content.
    Anywhere,
}

impl Extent {
    pub(crate) fn needs(self, verb: Verb, kind: impl Into<RoleKind>) -> Requirement {
        Requirement::Permission(Permission::new(verb, kind), self)
    }
}
