//! Who may do what: sessions, tenants, roles and workspaces.

pub mod auth;
pub mod oidc;
pub(crate) mod sessions;
pub(crate) mod tenancy;
pub(crate) mod workspace;
