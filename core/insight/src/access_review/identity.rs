//! Describes a user's own grants, and the roles that exist.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::rbac::{Grant, covers};
use rialto_types::api::access_review::{GrantInfo, RoleCatalog, RoleInfo, WhoAmI};
use rialto_types::id::{Namespace, ResourceName};
use rialto_types::object::{BuiltInRole, Kind, Permission, RoleKind, RoleRule, Spec};
use rialto_types::rbac::{Location, Scope, Verb};

use super::Reviewer;

impl Reviewer<'_> {
    pub fn whoami(&self) -> WhoAmI {
        let namespaces = self.known_namespaces();
        let grants = self.permissions.grants.iter();
        WhoAmI {
            actor: self.user.actor.clone(),
            groups: self.user.groups.clone(),
            expires_at: self.permissions.expires_at,
            grants: grants.map(|grant| self.describe_grant(grant, &namespaces)).collect(),
        }
    }

    /// Lists names only where the grant's own permissions would show them.
    fn describe_grant(&self, grant: &Grant, known: &BTreeSet<Namespace>) -> GrantInfo {
        let Grant { role, scope, source, permissions } = grant.clone();
        let is_covered = |location: Location| covers(self.state, &scope, &location);
        let shows_workspaces = scope != Scope::Federation
            || permissions.contains(&Permission::new(Verb::Read, Kind::Workspace));
        let shows_namespaces = permissions.iter().any(
            |permission| matches!(permission.kind, RoleKind::Object(kind) if kind.is_namespaced()),
        );
        let workspaces = self.state.resources(Kind::Workspace).map(|it| it.metadata.name.clone());
        let workspaces: Vec<ResourceName> = workspaces
            .filter(|_| shows_workspaces)
            .filter(|name| is_covered(Location::Scope(Scope::Workspace(name.clone()))))
            .collect();
        let namespaces = known
            .iter()
            .filter(|name| shows_namespaces && is_covered(Location::Namespace((*name).clone())))
            .cloned()
            .collect();
        let patterns = workspaces.iter().flat_map(|name| self.state.namespaces_of(name));
        let patterns = patterns.filter(|pattern| shows_namespaces && !pattern.is_exact());
        let namespace_patterns = patterns.map(ToString::to_string).collect();
        let permissions = permissions.iter().copied().collect();
        GrantInfo { role, scope, source, permissions, workspaces, namespaces, namespace_patterns }
    }

    pub fn roles(&self) -> RoleCatalog {
        let built_in = BuiltInRole::ALL.into_iter().map(|role| RoleInfo {
            name: role.name(),
            built_in: true,
            description: Some(role.description().into()),
            rules: to_rules(role.permissions()),
        });
        let stored = self.state.resources(Kind::Role).filter_map(|resource| {
            let Spec::Role(spec) = &resource.spec else { return None };
            self.permissions.may_read(self.state, &resource.key()).then(|| RoleInfo {
                name: resource.metadata.name.clone(),
                built_in: false,
                description: spec.description.clone(),
                rules: spec.rules.clone(),
            })
        });
        RoleCatalog { roles: built_in.chain(stored).collect() }
    }
}

/// One rule for each set of verbs.
fn to_rules(permissions: impl Iterator<Item = Permission>) -> Vec<RoleRule> {
    let mut by_kind: BTreeMap<RoleKind, Vec<Verb>> = BTreeMap::new();
    for Permission { verb, kind } in permissions {
        by_kind.entry(kind).or_default().push(verb);
    }
    let mut by_verbs: BTreeMap<Vec<Verb>, Vec<RoleKind>> = BTreeMap::new();
    for (kind, verbs) in by_kind {
        by_verbs.entry(verbs).or_default().push(kind);
    }
    by_verbs.into_iter().map(|(verbs, kinds)| RoleRule { kinds, verbs }).collect()
}
