//! Decides what a user of the API may do. [`rialto_routing::authorize`] does that for calls between
//! workloads.
//!
//! - A role is a set of verbs on kinds. A RoleBinding or an API token grants it within a scope.
//! - Scopes nest: the federation has tenants, a tenant has workspaces, and a workspace has
//!   namespaces. Clusters are directly in the federation. A grant covers everything below it.
//! - Some objects concern everybody below them, so a grant also lets its holder read the clusters,
//!   and the roles, tenants and guardrails above its scope.
//! - Grants only add up. Without one, nothing is allowed.
//! - Nobody can grant more than they hold; see `changes`.

mod changes;
mod location;
mod revert;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use rialto_types::api::ObjectChange;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName, Timestamp};
use rialto_types::object::{BuiltInRole, Key, Kind, Permission, Resource, RoleKind, Spec};
use rialto_types::rbac::{Location, Scope, UserInfo, Verb};
use rialto_types::resource::tenancy::{ApiTokenSpec, RoleBindingSpec};

use crate::state::{Reference, State, built_in_permissions};

pub use crate::state::{covers, role_permissions};
pub use location::location_of;

/// A role within a scope.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    pub role: ResourceName,
    pub scope: Scope,
    /// The RoleBinding or ApiToken; `None` for the administrator's token.
    pub source: Option<Key>,
    pub permissions: Arc<BTreeSet<Permission>>,
}

impl Grant {
    /// The grant that a RoleBinding or an ApiToken makes. An unknown role has no permissions.
    pub fn of(state: &State, resource: &Resource) -> Option<Self> {
        let (Spec::RoleBinding(RoleBindingSpec { role, scope, .. })
        | Spec::ApiToken(ApiTokenSpec { role, scope, .. })) = &resource.spec
        else {
            return None;
        };
        let permissions = role_permissions(state, role).unwrap_or_default();
        let source = Some(resource.key());
        Some(Self { role: role.clone(), scope: scope.clone(), source, permissions })
    }

    fn of_admin_token() -> Self {
        let role = BuiltInRole::Administrator;
        let permissions = built_in_permissions(role);
        Self { role: role.name(), scope: Scope::Federation, source: None, permissions }
    }

    pub fn allows(&self, state: &State, permission: Permission, location: &Location) -> bool {
        self.permissions.contains(&permission)
            && (covers(state, &self.scope, location)
                || location::is_shared_with(state, &self.scope, permission, location))
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Some(source) => write!(f, "{source} grants role {} in {}", self.role, self.scope),
            None => f.write_str("the administrator's token may do everything"),
        }
    }
}

/// Everything that one user is granted in one state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permissions {
    pub actor: String,
    pub grants: Vec<Grant>,
    /// When the user's API token expires.
    pub expires_at: Option<Timestamp>,
}

impl Permissions {
    pub fn of(state: &State, user: &UserInfo) -> Self {
        let actor = user.actor.clone();
        if user.is_admin_token() {
            return Self { actor, grants: vec![Grant::of_admin_token()], expires_at: None };
        }
        let token = api_token_of(state, user);
        let bindings = user.subjects().flat_map(|it| state.referrers(&Reference::Subject(it)));
        let sources = token.map(|(resource, _)| resource).into_iter().chain(bindings);
        let grants: BTreeSet<Grant> = sources.filter_map(|it| Grant::of(state, it)).collect();
        let expires_at = token.map(|(_, spec)| spec.expires_at);
        Self { actor, grants: grants.into_iter().collect(), expires_at }
    }

    /// When an API token that this user creates expires by default: not after the user's own.
    pub fn default_token_expiry(&self, now: Timestamp) -> Timestamp {
        let default = now.plus(crate::limits::API_TOKEN_TTL_DEFAULT);
        self.expires_at.map_or(default, |own| own.min(default))
    }

    /// The first grant that allows this.
    pub fn find(
        &self,
        state: &State,
        permission: Permission,
        location: &Location,
    ) -> Option<&Grant> {
        self.grants.iter().find(|grant| grant.allows(state, permission, location))
    }

    pub fn allows(&self, state: &State, permission: Permission, location: &Location) -> bool {
        self.find(state, permission, location).is_some()
    }

    pub fn allows_somewhere(&self, permission: Permission) -> bool {
        self.grants.iter().any(|grant| grant.permissions.contains(&permission))
    }

    /// Checks a permission at a location, or at any location if there is none.
    pub fn check(
        &self,
        state: &State,
        permission: Permission,
        location: Option<&Location>,
    ) -> Result<(), Problem> {
        let is_allowed = match location {
            Some(location) => self.allows(state, permission, location),
            None => self.allows_somewhere(permission),
        };
        if is_allowed {
            return Ok(());
        }
        let place = location.map(|location| format!(" in {location}")).unwrap_or_default();
        let scope = location.map(|location| format!(" --in {location}")).unwrap_or_default();
        let hint = format!("`rialto auth can-i {permission}{scope}` shows who could grant it");
        Err(self.forbidden(format_args!("{permission}{place}")).with_hint(hint))
    }

    /// Whether the user may read the object. False for a global object that does not exist, unless
    /// they may read all of its kind.
    pub fn may_read(&self, state: &State, key: &Key) -> bool {
        let permission = Permission::new(Verb::Read, key.kind);
        match location_of(key, state.resource(key).map(|resource| &resource.spec)) {
            Some(location) => self.allows(state, permission, &location),
            None => self.holds_everywhere(permission),
        }
    }

    /// Whether the user may read the object both where it was before the change, and after it.
    pub fn may_read_change(&self, state: &State, change: &ObjectChange) -> bool {
        let ObjectChange { key, before, after } = change;
        let permission = Permission::new(Verb::Read, key.kind);
        before.iter().chain(after).all(|document| {
            let by_content = || location_of(key, Some(&document.to_stored_resource().ok()?.spec));
            match location_of(key, None).or_else(by_content) {
                Some(location) => self.allows(state, permission, &location),
                None => self.holds_everywhere(permission),
            }
        })
    }

    /// Whether the user may read this version of an object, which `state` need not have any more.
    pub fn may_read_version(&self, state: &State, resource: &Resource) -> bool {
        let key = resource.key();
        let location = location_of(&key, Some(&resource.spec)).unwrap_or(Location::FEDERATION);
        self.allows(state, Permission::new(Verb::Read, key.kind), &location)
    }

    /// Whether the user may see the services of a namespace, with their health and traffic.
    pub fn may_read_services(&self, state: &State, namespace: &Namespace) -> bool {
        let location = Location::Namespace(namespace.clone());
        self.allows(state, Permission::new(Verb::Read, Kind::Service), &location)
    }

    /// Whether a grant at the federation's scope has the permission.
    pub fn holds_everywhere(&self, permission: Permission) -> bool {
        let mut grants = self.grants.iter().filter(|grant| grant.scope == Scope::Federation);
        grants.any(|grant| grant.permissions.contains(&permission))
    }

    /// Whether nothing needs to be hidden from this user.
    pub fn reads_everything(&self) -> bool {
        RoleKind::all().all(|kind| self.holds_everywhere(Permission::new(Verb::Read, kind)))
    }

    fn forbidden(&self, what: fmt::Arguments<'_>) -> Problem {
        Problem::new(Code::Forbidden, format!("{} may not {what}", self.actor))
    }
}

/// The API token of this name.
pub fn api_token<'a>(state: &'a State, name: &str) -> Option<(&'a Resource, &'a ApiTokenSpec)> {
    let key = Key { kind: Kind::ApiToken, namespace: None, name: name.parse().ok()? };
    let resource = state.resource(&key)?;
    let Spec::ApiToken(spec) = &resource.spec else { return None };
    Some((resource, spec))
}

/// The API token with which the user authenticated, unless it was revoked since.
fn api_token_of<'a>(state: &'a State, user: &UserInfo) -> Option<(&'a Resource, &'a ApiTokenSpec)> {
    let token = api_token(state, user.token_name()?);
    token.filter(|(resource, _)| resource.metadata.resource_version == user.token_revision)
}

/// Whether the user authenticated with an API token that has since expired or been revoked.
pub fn has_stale_token(state: &State, user: &UserInfo, now: Timestamp) -> bool {
    user.token_name().is_some()
        && !user.is_admin_token()
        && api_token_of(state, user).is_none_or(|(_, token)| token.expires_at <= now)
}

#[cfg(test)]
mod tests;
