//! Finds the people whom a user could ask for a permission.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::rbac::{Grant, covers, role_permissions};
use rialto_types::api::access_review::Grantor;
use rialto_types::object::{BuiltInRole, Kind, Permission, RoleKind, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::rbac::{Location, Scope, Subject, UserInfo, Verb};

use super::Reviewer;
use crate::limits;

impl Reviewer<'_> {
    /// Who may bind a role with the permission there, the narrowest scope first.
    pub fn grantors(&self, permission: Permission, location: Option<&Location>) -> Vec<Grantor> {
        let stored = self.state.resources(Kind::Role).map(|role| role.metadata.name.clone());
        let names = BuiltInRole::ALL.into_iter().map(BuiltInRole::name).chain(stored);
        let roles = names.filter_map(|name| role_permissions(self.state, &name));
        let roles: Vec<_> = roles.filter(|role| role.contains(&permission)).collect();
        let binds = Permission::new(Verb::Write, Kind::RoleBinding);
        let mut grantors = Vec::new();
        for (subject, mut grants) in self.visible_grants(location) {
            grants.retain(|grant| applies_in(permission, &grant.scope));
            let Some(by) = grants.iter().find(|it| it.permissions.contains(&binds)) else {
                continue;
            };
            let held: BTreeSet<Permission> =
                grants.iter().flat_map(|grant| &*grant.permissions).copied().collect();
            if roles.iter().any(|role| role.is_subset(&held)) {
                let subject = subject.to_string();
                grantors.push(Grantor { subject, role: by.role.clone(), scope: by.scope.clone() });
            }
        }
        grantors.shared_sort_by_key(|grantor| match grantor.scope {
            Scope::Workspace(_) | Scope::Cluster(_) => 0,
            Scope::Tenant(_) => 1,
            Scope::Federation => 2,
        });
        grantors.truncate(limits::REVIEW_GRANTORS_MAX);
        let role = BuiltInRole::Administrator.name();
        grantors.push(Grantor { subject: UserInfo::admin().actor, role, scope: Scope::Federation });
        grantors
    }

    /// The grants of people and groups that cover the location, and that the user may know of.
    fn visible_grants(&self, location: Option<&Location>) -> BTreeMap<&Subject, Vec<Grant>> {
        let state = self.state;
        let own = || self.permissions.grants.iter().map(|grant| &grant.scope);
        // For another team's location, even a shared tenant's administrator would tell whose it is.
        let is_own_location = location.is_none_or(|it| own().any(|scope| covers(state, scope, it)));
        let mut by_subject: BTreeMap<&Subject, Vec<Grant>> = BTreeMap::new();
        for resource in state.resources(Kind::RoleBinding) {
            let Spec::RoleBinding(binding) = &resource.spec else { continue };
            let is_above_user =
                own().any(|it| covers(state, &binding.scope, &Location::Scope(it.clone())));
            let is_relevant = match location {
                Some(location) => covers(state, &binding.scope, location),
                None => is_above_user,
            };
            let is_visible = (is_relevant && is_own_location && is_above_user)
                || (is_relevant && self.permissions.may_read(state, &resource.key()))
                || binding.scope == Scope::Federation;
            let Some(grant) = is_visible.then(|| Grant::of(state, resource)).flatten() else {
                continue;
            };
            for subject in binding.subjects.iter().filter(|it| !matches!(it, Subject::Agent(_))) {
                by_subject.entry(subject).or_default().push(grant.clone());
            }
        }
        by_subject
    }
}

/// Whether objects of the permission's kind can be in the scope.
pub(super) fn applies_in(permission: Permission, scope: &Scope) -> bool {
    let Permission { verb, kind: RoleKind::Object(kind) } = permission else { return true };
    match scope {
        Scope::Federation => true,
        Scope::Cluster(_) => !kind.is_namespaced() && kind != Kind::Workspace,
        Scope::Tenant(_) | Scope::Workspace(_) => {
            kind != Kind::JoinToken && (kind != Kind::Cluster || verb == Verb::Read)
        }
    }
}
