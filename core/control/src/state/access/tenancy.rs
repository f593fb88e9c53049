//! What scopes and roles contain, and the rules for tenants, roles and API tokens.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use rialto_types::id::{ResourceName, Timestamp};
use rialto_types::object::{BuiltInRole, Key, Kind, Metadata, Permission, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::{Location, Scope};
use rialto_types::resource::spec::Reference;
use rialto_types::resource::tenancy::ApiTokenSpec;

use crate::state::{ApplyContext, ApplyError, Effect, State};

/// Whether the location is the scope itself or is inside it.
pub fn covers(state: &State, scope: &Scope, location: &Location) -> bool {
    let workspace = match location {
        _ if *scope == Scope::Federation => return true,
        Location::Scope(inner) if inner == scope => return true,
        Location::Scope(Scope::Workspace(name)) => Some(name),
        Location::Namespace(namespace) => state.workspace_of(namespace),
        Location::Scope(Scope::Federation | Scope::Tenant(_) | Scope::Cluster(_)) => None,
    };
    workspace.is_some_and(|workspace: &ResourceName| match scope {
        Scope::Workspace(name) => name == workspace,
        Scope::Tenant(name) => state.tenant_of(workspace) == Some(name),
        Scope::Federation | Scope::Cluster(_) => false,
    })
}

/// The permissions of a built-in or stored role; `None` if there is no such role.
pub fn role_permissions(state: &State, name: &ResourceName) -> Option<Arc<BTreeSet<Permission>>> {
    if let Some(role) = BuiltInRole::named(name) {
        return Some(built_in_permissions(role));
    }
    let key = Key { kind: Kind::Role, namespace: None, name: name.clone() };
    let Spec::Role(spec) = &state.resource(&key)?.spec else { return None };
    Some(Arc::new(spec.permissions().collect_tree()))
}

/// Computed once, because every request and every event of a watch is authorized with them.
pub(crate) fn built_in_permissions(role: BuiltInRole) -> Arc<BTreeSet<Permission>> {
    static ROLES: LazyLock<Vec<(BuiltInRole, Arc<BTreeSet<Permission>>)>> = LazyLock::new(|| {
        BuiltInRole::ALL.map(|role| (role, Arc::new(role.permissions().collect_tree()))).into()
    });
    Arc::clone(&ROLES.iter().find(|(known, _)| *known == role).expect("every role is listed").1)
}

impl State {
    pub(in crate::state) fn create_api_token(
        &mut self,
        name: ResourceName,
        spec: ApiTokenSpec,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let resource = Resource { metadata: Metadata::new(None, name), spec: Spec::ApiToken(spec) };
        let key = resource.key();
        if self.resource(&key).is_some() {
            let reason = "is taken; choose another name, or revoke that token first".into();
            return Err(ApplyError::Field { key, field: "name".into(), reason });
        }
        // A token cannot be corrected later, so a misspelled role or scope is an error.
        if let Some(error) = self.dangling_references(&resource).next() {
            let field = error.field.trim_start_matches("spec.").into();
            return Err(ApplyError::Field { key, field, reason: error.reason });
        }
        self.check_budget(&resource, None)?;
        self.check_quota(Kind::ApiToken)?;
        Ok(self.write_object(resource, at))
    }

    /// A later role or tenant of the same name would inherit the grants that still name this one.
    pub(crate) fn check_unreferenced(
        &self,
        key: &Key,
        reference: &Reference,
    ) -> Result<(), ApplyError> {
        let by: Vec<String> = self.referrers(reference).map(|it| it.key().to_string()).collect();
        if by.is_empty() {
            return Ok(());
        }
        Err(ApplyError::InUse {
            key: key.clone(),
            by,
            hint: "change or delete these objects first",
        })
    }
}

pub(crate) fn check_role_name(_: &State, role: &Resource, _: Timestamp) -> Result<(), ApplyError> {
    if BuiltInRole::named(&role.metadata.name).is_none() {
        return Ok(());
    }
    let reason = "is the name of a built-in role; choose another".into();
    Err(ApplyError::Field { key: role.key(), field: "metadata.name".into(), reason })
}
