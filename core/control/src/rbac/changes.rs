//! Authorizes the change of an object, where the answer depends on its content.
//!
//! - The user needs the permission both where the object is and where it will be.
//! - Tenants, workspaces and roles define what grants mean, so only a grant in the whole federation
//!   can change them.
//! - A role, a binding or a token may contain only permissions that its author holds there.
//! - Changing a workspace extends the grants in it, so its author must hold those everywhere.

use std::sync::Arc;

use rialto_types::error::Problem;
use rialto_types::object::{BuiltInRole, Key, Kind, Permission, Resource, RoleKind, Spec};
use rialto_types::rbac::{Location, Scope, Subject, Verb};
use rialto_types::resource::cluster::JoinTokenSpec;
use rialto_types::resource::tenancy::{ApiTokenSpec, RoleBindingSpec};

use super::{Grant, Permissions, covers, location_of, role_permissions};
use crate::state::{Precondition, Reference, State, built_in_permissions};

impl Permissions {
    /// Authorizes writing `after` as the object `key`, or deleting the object if there is none.
    pub fn check_change(
        &self,
        state: &State,
        key: &Key,
        after: Option<&Resource>,
    ) -> Result<(), Problem> {
        let verb = if after.is_some() { Verb::Write } else { Verb::Delete };
        let permission = Permission::new(verb, key.kind);
        let before = state.resource(key).map(|resource| &resource.spec);
        if before.is_some() || after.is_none() {
            let location = managed_from(key, before);
            // This message does not say where the object is, or whether it exists.
            if !self.allows(state, permission, &location) {
                let hint = "it is outside your scopes, which `rialto auth whoami` shows";
                return Err(self.forbidden(format_args!("{verb} {key}")).with_hint(hint));
            }
        }
        let Some(Resource { spec, .. }) = after else { return Ok(()) };
        self.check(state, permission, Some(&managed_from(key, Some(spec))))?;
        if before != Some(spec) {
            self.check_extends_grants(state, key, spec).map_err(|it| it.with_subject(key))?;
        }
        self.check_granted_by(state, spec).map_err(|problem| problem.with_subject(key))
    }

    /// Where a global object is depends on its content. Another team could replace it between the
    /// check and the write, so the write applies only to the version that was checked.
    pub fn precondition_for(&self, state: &State, key: &Key) -> Precondition {
        let has_fixed_location = location_of(key, None).is_some();
        let holds = |verb| self.holds_everywhere(Permission::new(verb, key.kind));
        if has_fixed_location || (holds(Verb::Write) && holds(Verb::Delete)) {
            return Precondition::None;
        }
        let version = state.resource(key).and_then(|current| current.metadata.resource_version);
        version.map_or(Precondition::IfNoneMatch, Precondition::IfMatch)
    }

    /// A namespace that joins a workspace falls under the grants in that workspace and its tenant.
    fn check_extends_grants(&self, state: &State, key: &Key, spec: &Spec) -> Result<(), Problem> {
        let Spec::Workspace(workspace) = spec else { return Ok(()) };
        let tenant = workspace.tenant.clone().map(Reference::Tenant);
        let scopes = tenant.into_iter().chain([Reference::Workspace(key.name.clone())]);
        let grants =
            scopes.flat_map(|it| state.referrers(&it)).filter_map(|it| Grant::of(state, it));
        let granted = grants.flat_map(|grant| Arc::unwrap_or_clone(grant.permissions));
        self.check_holds(state, granted, &Scope::Federation)
    }

    /// Rejects a spec that would give anybody more than this user has.
    fn check_granted_by(&self, state: &State, spec: &Spec) -> Result<(), Problem> {
        if let Spec::Role(role) = spec {
            return self.check_holds(state, role.permissions(), &Scope::Federation);
        }
        if let Spec::ApiToken(ApiTokenSpec { expires_at, .. })
        | Spec::JoinToken(JoinTokenSpec { expires_at, .. }) = spec
            && let Some(own) = self.expires_at.filter(|own| own < expires_at)
        {
            let problem = self.forbidden(format_args!("create a token that outlives it"));
            return Err(problem.with_field("ttl").with_expected(format!("an end before {own}")));
        }
        if let Spec::JoinToken(token) = spec
            && token.cluster.is_none()
        {
            // A control plane node receives every key.
            let permission = Permission::new(Verb::Operate, RoleKind::Federation);
            return self.check(state, permission, Some(&Location::FEDERATION));
        }
        let (Spec::RoleBinding(RoleBindingSpec { role, scope, .. })
        | Spec::ApiToken(ApiTokenSpec { role, scope, .. })) = spec
        else {
            return Ok(());
        };
        // A role that does not exist yet could get any permission later.
        let all = || built_in_permissions(BuiltInRole::Administrator);
        let granted = role_permissions(state, role).unwrap_or_else(all);
        self.check_holds(state, granted.iter().copied(), scope)
    }

    fn check_holds(
        &self,
        state: &State,
        mut granted: impl Iterator<Item = Permission>,
        scope: &Scope,
    ) -> Result<(), Problem> {
        let location = Location::Scope(scope.clone());
        let holds = |permission: &Permission| {
            let mut grants = self.grants.iter().filter(|it| it.permissions.contains(permission));
            grants.any(|grant| covers(state, &grant.scope, &location))
        };
        let Some(missing) = granted.find(|permission| !holds(permission)) else { return Ok(()) };
        let problem =
            self.forbidden(format_args!("grant `{missing}` in {scope} without having it"));
        Err(problem.with_hint("choose a smaller role or scope, or ask an administrator"))
    }
}

/// Where a user needs the permission to change the object.
fn managed_from(key: &Key, spec: Option<&Spec>) -> Location {
    // The first binding of an agent takes away its right to export other teams' namespaces.
    let binds_agent = matches!(spec, Some(Spec::RoleBinding(binding))
        if binding.subjects.iter().any(|subject| matches!(subject, Subject::Agent(_))));
    if binds_agent || matches!(key.kind, Kind::Tenant | Kind::Workspace) {
        return Location::FEDERATION;
    }
    location_of(key, spec).unwrap_or(Location::FEDERATION)
}
