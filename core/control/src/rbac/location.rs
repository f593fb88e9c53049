//! Where objects are, and who may read them from outside.

use rialto_types::object::{Key, Kind, Permission, RoleKind, Spec};
use rialto_types::rbac::{Location, Scope, Verb};
use rialto_types::resource::tenancy::{ApiTokenSpec, RoleBindingSpec};

use crate::state::{State, covers};

/// Where an object is. `None` if that depends on a spec, and there is none.
pub fn location_of(key: &Key, spec: Option<&Spec>) -> Option<Location> {
    if let Some(namespace) = &key.namespace {
        return Some(Location::Namespace(namespace.clone()));
    }
    let scope = match (key.kind, spec) {
        (Kind::Cluster, _) => Scope::Cluster(key.name.as_str().parse().ok()?),
        (Kind::Workspace, _) => Scope::Workspace(key.name.clone()),
        (Kind::Tenant, _) => Scope::Tenant(key.name.clone()),
        (Kind::Role | Kind::ServiceAlias | Kind::ExternalService, _) => Scope::Federation,
        (_, Some(Spec::Guardrail(spec))) => spec.scope.clone(),
        (_, Some(Spec::Host(spec))) => Scope::Cluster(spec.cluster.clone()),
        (_, Some(Spec::JoinToken(spec))) => {
            spec.cluster.clone().map_or(Scope::Federation, Scope::Cluster)
        }
        (
            _,
            Some(
                Spec::RoleBinding(RoleBindingSpec { scope, .. })
                | Spec::ApiToken(ApiTokenSpec { scope, .. }),
            ),
        ) => scope.clone(),
        (_, _) => return None,
    };
    Some(Location::Scope(scope))
}

/// Whether this is a read of an object that concerns the holders of a grant in `scope`, although
/// the object is outside that scope.
pub(super) fn is_shared_with(
    state: &State,
    scope: &Scope,
    permission: Permission,
    location: &Location,
) -> bool {
    let (Verb::Read, RoleKind::Object(kind), Location::Scope(outer)) =
        (permission.verb, permission.kind, location)
    else {
        return false;
    };
    if kind == Kind::Cluster {
        // Every team's services run in the clusters.
        return matches!(scope, Scope::Tenant(_) | Scope::Workspace(_));
    }
    matches!(kind, Kind::Role | Kind::Tenant | Kind::Guardrail)
        && covers(state, outer, &Location::Scope(scope.clone()))
}
