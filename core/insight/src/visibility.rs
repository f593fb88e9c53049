//! Restricts the inputs of reports and views to what one user may read.
//!
//! ```text
//!  State ─────────────┐                   ┌─▶ status, convergence, checks
//!  LivenessReport ────┼──▶ Visibility ────┼─▶ views, history, undo
//!  MetricsWindow ─────┘                   └─▶ traffic
//! ```
//!
//! The code on the right is the same for every user. It cannot show another team's service, because
//! its inputs do not have it. A user who reads everything gets the inputs unchanged.

mod history;
mod liveness;

use std::borrow::Cow;
use std::collections::BTreeSet;

use rialto_control::rbac::{Grant, Permissions};
use rialto_control::state::catalog::naming::named_service;
use rialto_control::state::{Reference, State, StateFilter};
use rialto_control::traffic::MetricsWindow;
use rialto_types::id::{ClusterName, Namespace, Revision, ServiceName};
use rialto_types::object::{Document, Key, Kind, Permission, Resource, RoleKind};
use rialto_types::rbac::{Location, Scope, UserInfo, Verb};
use serde_json::Value;

/// What one user may read of one state.
#[derive(Debug, Clone)]
pub struct Visibility {
    /// The whole state, which permissions are evaluated in.
    whole: State,
    permissions: Permissions,
    /// The namespaces whose services are visible; `None` if all are.
    namespaces: Option<BTreeSet<Namespace>>,
    /// The user's own audit entries are visible from this revision on. Earlier ones are those of
    /// another API token with the same name.
    own_entries_since: Option<Revision>,
}

/// Equal for users who see the same in a state, apart from their own audit entries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct VisibilityKey(BTreeSet<Grant>);

impl Visibility {
    pub fn of(state: State, user: &UserInfo) -> Self {
        let permissions = Permissions::of(&state, user);
        let namespaces = (!permissions.holds_everywhere(read(Kind::Service))).then(|| {
            let all: BTreeSet<&Namespace> = state.services().map(|it| &it.namespace).collect();
            let visible = all.into_iter().filter(|it| permissions.may_read_services(&state, it));
            visible.cloned().collect()
        });
        let own_entries_since = Some(user.token_revision.unwrap_or_default());
        Self { whole: state, permissions, namespaces, own_entries_since }
    }

    /// Leaves out the user's own audit entries, so that all users with this key can share a result.
    #[must_use]
    pub fn shared(self) -> Self {
        Self { own_entries_since: None, ..self }
    }

    pub fn key(&self) -> VisibilityKey {
        let grants = self.permissions.grants.iter();
        VisibilityKey(grants.map(|grant| Grant { source: None, ..grant.clone() }).collect())
    }

    pub fn revision(&self) -> Revision {
        self.whole.revision()
    }

    pub fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// Whether nothing is hidden.
    pub fn is_unrestricted(&self) -> bool {
        self.permissions.reads_everything()
    }

    /// Whether the user may read this kind in the whole federation.
    pub fn reads_all(&self, kind: impl Into<RoleKind>) -> bool {
        self.permissions.holds_everywhere(read(kind))
    }

    /// Whether the user may read this kind in a namespace.
    pub fn reads_in(&self, kind: Kind, namespace: &Namespace) -> bool {
        self.permissions.allows(&self.whole, read(kind), &Location::Namespace(namespace.clone()))
    }

    /// The namespaces that have a visible service; `None` if all services are visible.
    pub fn namespaces(&self) -> Option<&BTreeSet<Namespace>> {
        self.namespaces.as_ref()
    }

    pub fn sees_services_in(&self, namespace: &Namespace) -> bool {
        self.namespaces.as_ref().is_none_or(|visible| visible.contains(namespace))
    }

    /// Unlike `sees_services_in`, also for a namespace that has no service, such as a Gateway's.
    pub fn reads_services_in(&self, namespace: &Namespace) -> bool {
        self.namespaces.is_none() || self.permissions.may_read_services(&self.whole, namespace)
    }

    /// Removes other teams' services from a Cluster's `imports.always`. Whoever may write the
    /// Cluster reads all of it, or applying what they have read would delete the rest.
    pub fn redact(&self, document: &mut Document) {
        if self.namespaces.is_none() || document.kind != Kind::Cluster.as_str() {
            return;
        }
        let Ok(cluster) = document.metadata.name.as_str().parse() else { return };
        let write = Permission::new(Verb::Write, Kind::Cluster);
        if self.permissions.allows(&self.whole, write, &Location::Scope(Scope::Cluster(cluster))) {
            return;
        }
        if let Some(Value::Array(always)) = document.spec.pointer_mut("/imports/always") {
            always.retain(|name| {
                let service = name.as_str().and_then(|name| name.parse::<ServiceName>().ok());
                service.is_some_and(|service| self.reads_services_in(&service.namespace))
            });
        }
    }

    /// Whoever may read something in a namespace sees all clusters, because all of them serve it.
    pub fn sees_cluster(&self, cluster: &ClusterName) -> bool {
        let is_served =
            |it: &Permission| matches!(it.kind, RoleKind::Object(kind) if kind.is_namespaced());
        let location = Location::Scope(Scope::Cluster(cluster.clone()));
        self.permissions.grants.iter().any(|grant| {
            grant.allows(&self.whole, read(Kind::Cluster), &location)
                || (!matches!(grant.scope, Scope::Cluster(_))
                    && grant.permissions.iter().any(is_served))
        })
    }

    /// The state with only what the user may read. It is for reading: do not apply commands to it,
    /// and do not evaluate permissions in it.
    pub fn state(&self) -> State {
        if self.is_unrestricted() {
            return self.whole.clone();
        }
        self.whole.restricted(&StateFilter {
            object: &|resource| self.keeps(resource),
            statement: &|key| self.may_read(key),
            masked: &self.masked_workspaces(),
            cluster: &|cluster| self.sees_cluster(cluster),
            namespaces: self.namespaces(),
            entry: &|entry| self.entry(entry),
        })
    }

    /// The traffic to visible services, whoever calls them, and the links between visible clusters.
    pub fn window<'a>(&self, window: &'a MetricsWindow) -> Cow<'a, MetricsWindow> {
        let Some(namespaces) = self.namespaces() else { return Cow::Borrowed(window) };
        let clusters = self.whole.clusters().map(|cluster| cluster.name);
        let clusters = clusters.filter(|cluster| self.sees_cluster(cluster));
        Cow::Owned(window.restricted(namespaces, &clusters.collect()))
    }

    fn may_read(&self, key: &Key) -> bool {
        self.reads_all(key.kind) || self.permissions.may_read(&self.whole, key)
    }

    /// Besides what the user may read, the state keeps what that depends on.
    fn keeps(&self, resource: &Resource) -> bool {
        let key = resource.key();
        let is_needed = if key.kind == Kind::Cluster {
            key.name.as_str().parse().is_ok_and(|cluster| self.sees_cluster(&cluster))
        } else if let Some(service) = named_service(&resource.spec) {
            self.sees_services_in(&service.namespace)
        } else {
            key.kind == Kind::ServiceExport
                && key.namespace.as_ref().is_some_and(|it| self.sees_services_in(it))
        };
        is_needed || self.may_read(&key)
    }

    /// The hidden workspaces that a readable object names, as a policy names its callers. Without
    /// them the policy would seem to have a dangling reference, and to allow nobody.
    fn masked_workspaces(&self) -> Vec<Key> {
        let is_named = |workspace: &Key| {
            let mut referrers = self.whole.referrers(&Reference::Workspace(workspace.name.clone()));
            referrers.any(|referrer| self.may_read(&referrer.key()))
        };
        self.whole
            .keys(Kind::Workspace, None)
            .filter(|key| !self.may_read(key))
            .filter(is_named)
            .collect()
    }
}

fn read(kind: impl Into<RoleKind>) -> Permission {
    Permission::new(Verb::Read, kind)
}

#[cfg(test)]
mod tests;
