//! Makes a copy of the state that has only some of its objects, services and history.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use rialto_types::api::HistoryEntry;
use rialto_types::id::{ClusterName, Namespace, ServiceName};
use rialto_types::map::Map;
use rialto_types::object::{Key, Metadata, Resource, Spec};

use super::State;

/// Stands for the namespaces of a masked workspace.
pub const HIDDEN_NAMESPACES: &str = "rialto-hidden-namespaces";

/// What a restricted state keeps.
pub struct StateFilter<'a> {
    pub object: &'a dyn Fn(&Resource) -> bool,
    pub statement: &'a dyn Fn(&Key) -> bool,
    /// Workspaces of which only the name is kept.
    pub masked: &'a [Key],
    /// Must keep every cluster that has a kept service.
    pub cluster: &'a dyn Fn(&ClusterName) -> bool,
    /// The namespaces whose services and rollouts are kept; `None` for all.
    pub namespaces: Option<&'a BTreeSet<Namespace>>,
    pub entry: &'a dyn Fn(&HistoryEntry) -> Option<Cow<'_, HistoryEntry>>,
}

impl State {
    /// The copy shares what it keeps. The tables of virtual IPs stay whole, because readers only
    /// look up a service in them.
    pub fn restricted(&self, filter: &StateFilter<'_>) -> Self {
        let mut state = self.clone();
        state.objects = self.objects.filtered(filter.object);
        state.statements = self.statements.filtered(filter.statement);
        state.staged =
            self.staged.filtered(|_, it| it.objects.iter().all(|it| (filter.statement)(&it.key)));
        for key in filter.masked {
            let Some(mut workspace) = self.objects.get(key).cloned() else { continue };
            let Spec::Workspace(spec) = &mut workspace.spec else { continue };
            spec.namespaces = vec![HIDDEN_NAMESPACES.parse().expect("a label")];
            spec.tenant = None;
            workspace.metadata = Metadata::new(None, key.name.clone());
            state.objects.insert_unindexed(workspace);
        }
        state.history.restrict(filter.entry);
        state.clusters = self.clusters.filtered(|name, _| (filter.cluster)(name));
        state.vips.retain(|name, _| (filter.cluster)(name));
        state.gateway_ports.retain(|name, _| (filter.cluster)(name));
        state.requested = self.requested.filtered(|name, _| (filter.cluster)(name));
        if let Some(namespaces) = filter.namespaces {
            state.keep_namespaces(namespaces);
        }
        state.barred = Some(Arc::new(self.barred_in(&state)));
        state
    }

    /// Whether this is such a copy, in which a missing name may only be hidden.
    pub(crate) fn is_restricted(&self) -> bool {
        self.barred.is_some()
    }

    fn keep_namespaces(&mut self, namespaces: &BTreeSet<Namespace>) {
        self.holders = in_namespaces(&self.holders, namespaces);
        self.stateful = in_namespaces(&self.stateful, namespaces);
        self.rollouts = in_namespaces(&self.rollouts, namespaces);
        self.rollbacks = in_namespaces(&self.rollbacks, namespaces);
        for name in self.clusters.clone().keys() {
            let Some(record) = self.clusters.get_mut(name) else { continue };
            record.services = in_namespaces(&record.services, namespaces);
            record.virtual_ips = record
                .virtual_ips
                .take()
                .map(|all| all.filtered(|key, _| namespaces.contains(&key.service.namespace)));
            if let Some(present) = &mut record.namespaces {
                present.retain(|namespace| namespaces.contains(namespace));
            }
        }
    }
}

fn in_namespaces<V>(
    services: &Map<ServiceName, V>,
    namespaces: &BTreeSet<Namespace>,
) -> Map<ServiceName, V> {
    services.filtered(|service, _| namespaces.contains(&service.namespace))
}
