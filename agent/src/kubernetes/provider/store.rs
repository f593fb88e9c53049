//! Caches the watched objects of all kinds and derives the registry from them. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

use tokio::time::Instant;

use super::callers::CallerIndex;
use super::node_grace::NodeGrace;
use super::registry::{self, AgentContext, Dirty, RegistryInputs, ResolvedHosts, ServiceCache};
use super::{node_ports, routing};
use crate::kubernetes::cluster_local::AliasedServices;
use crate::kubernetes::mcs::Exports;
use crate::kubernetes::object::{EndpointSlice, Namespace, ObjectKey, Pod, Service, ServiceExport};
use crate::kubernetes::reflector::Delta;
use crate::provider::{Registry, RegistryError};

/// An update from a watch or from the host name resolver.
#[derive(Debug)]
pub(super) enum CacheUpdate {
    Namespaces(Delta<Namespace>),
    Services(Delta<Service>),
    Slices(Delta<EndpointSlice>),
    Pods(Delta<Pod>),
    Exports(Delta<ServiceExport>),
    /// The resolved host names of all load balancers.
    Hosts(ResolvedHosts),
    /// A kind's watch is established, which clears its error.
    Watching(&'static str),
    /// All objects of a kind that cannot be parsed.
    Unreadable {
        kind: &'static str,
        objects: Vec<String>,
    },
    Failed {
        kind: &'static str,
        what: String,
    },
}

/// The objects of one kind; `None` before they were listed once.
pub(super) type Objects<T> = Option<HashMap<ObjectKey, T>>;

#[derive(Debug, Default)]
pub(super) struct ObjectCache {
    namespaces: Objects<Namespace>,
    services: Objects<Service>,
    slices: Objects<EndpointSlice>,
    pods: Objects<Pod>,
    exports: Objects<ServiceExport>,
    hosts: ResolvedHosts,
    converted: ServiceCache,
    /// The entries of `converted` that must be rebuilt.
    dirty: Dirty,
    /// The pods that are new or have other labels since `converted` was built.
    relabelled: BTreeSet<ObjectKey>,
    callers: CallerIndex,
    node_grace: NodeGrace,
    /// The addresses that were presumed ready when `converted` was built.
    presumed_ready: BTreeSet<IpAddr>,
    /// Whether exports or host names may have changed since they were last returned.
    unpublished: Unpublished,
    watch_errors: BTreeMap<&'static str, String>,
    unreadable: BTreeMap<&'static str, Vec<String>>,
}

#[derive(Debug, Default)]
struct Unpublished {
    exports: bool,
    hosts: bool,
}

/// What to publish after an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CacheEffect {
    Nothing,
    Registry,
    Errors,
}

impl ObjectCache {
    pub(super) fn handle(&mut self, update: CacheUpdate) -> CacheEffect {
        match update {
            CacheUpdate::Namespaces(delta) => {
                // Namespaces change rarely, so rebuild everything.
                self.dirty = Dirty::All;
                apply(&mut self.namespaces, delta);
            }
            CacheUpdate::Services(delta) => {
                self.unpublished = Unpublished { exports: true, hosts: true };
                self.mark_dirty(&delta);
                apply(&mut self.services, delta);
            }
            CacheUpdate::Slices(delta) => self.handle_slices(delta),
            CacheUpdate::Pods(delta) => self.handle_pods(delta),
            CacheUpdate::Exports(delta) => {
                self.unpublished.exports = true;
                self.mark_dirty(&delta);
                apply(&mut self.exports, delta);
            }
            CacheUpdate::Hosts(hosts) => self.hosts = hosts,
            CacheUpdate::Unreadable { kind, objects } => {
                drop(self.unreadable.insert(kind, objects))
            }
            CacheUpdate::Watching(kind) => {
                // The cached state stayed in use; publishing it again clears the errors.
                let had_error = self.watch_errors.remove(kind).is_some();
                return if had_error { CacheEffect::Registry } else { CacheEffect::Nothing };
            }
            CacheUpdate::Failed { kind, what } => {
                let known = self.watch_errors.insert(kind, what.clone());
                let is_new = known.is_none_or(|known| known != what);
                return if is_new { CacheEffect::Errors } else { CacheEffect::Nothing };
            }
        }
        CacheEffect::Registry
    }

    /// Marks the Services with these names as dirty.
    fn mark_dirty<T>(&mut self, delta: &Delta<T>) {
        match delta {
            Delta::All(_) => self.dirty = Dirty::All,
            Delta::Put(key, _) | Delta::Deleted(key) => self.dirty.insert(key.clone()),
        }
    }

    /// A slice may have belonged to another Service before.
    fn handle_slices(&mut self, delta: Delta<EndpointSlice>) {
        let (key, new) = match &delta {
            Delta::All(_) => {
                self.dirty = Dirty::All;
                return apply(&mut self.slices, delta);
            }
            Delta::Put(key, slice) => (key, Some(slice)),
            Delta::Deleted(key) => (key, None),
        };
        let before = self.slices.as_ref().and_then(|slices| slices.get(key));
        for service in [before, new].into_iter().flatten().filter_map(registry::service_of) {
            self.dirty.insert(service);
        }
        apply(&mut self.slices, delta);
    }

    fn handle_pods(&mut self, delta: Delta<Pod>) {
        let key = match &delta {
            Delta::All(_) => None,
            Delta::Put(key, _) | Delta::Deleted(key) => Some(key.clone()),
        };
        match &delta {
            Delta::All(_) => self.node_grace.handle_pod(None),
            Delta::Put(_, pod) => self.node_grace.handle_pod(Some(pod)),
            Delta::Deleted(_) => {}
        }
        let before = key.as_ref().and_then(|key| self.pods.as_mut()?.remove(key));
        match &delta {
            Delta::All(_) => self.dirty = Dirty::All,
            Delta::Put(key, pod)
                if before.as_ref().is_none_or(|it| it.metadata.labels != pod.metadata.labels) =>
            {
                self.relabelled.insert(key.clone());
            }
            Delta::Put(..) | Delta::Deleted(_) => {}
        }
        apply(&mut self.pods, delta);
        match (&key, &self.pods) {
            (Some(key), Some(pods)) => self.callers.handle_pod(key, before.as_ref(), pods),
            (None, Some(pods)) => self.callers.rebuild(pods),
            (_, None) => {}
        }
    }

    pub(super) fn has_errors(&self) -> bool {
        !self.watch_errors.is_empty()
    }

    pub(super) fn errors(&self) -> Vec<RegistryError> {
        let errors = self.watch_errors.iter();
        errors
            .map(|(kind, what)| RegistryError::new(format!("Kubernetes {kind}"), what.clone()))
            .collect()
    }

    /// Returns the cluster's exports if they may have changed since the last call, once Services
    /// and exports are listed.
    pub(super) fn take_changed_exports(&mut self) -> Option<Exports> {
        let services = self.services.as_ref()?;
        let exports = self.exports.as_ref()?;
        let is_due = std::mem::take(&mut self.unpublished.exports);
        is_due.then(|| registry::export_states(services, exports))
    }

    /// Returns the gateway host names if they may have changed since the last call.
    pub(super) fn take_changed_hosts(&mut self, namespace: &str) -> Option<registry::WantedHosts> {
        let services = self.services.as_ref()?;
        let is_due = std::mem::take(&mut self.unpublished.hosts);
        is_due.then(|| registry::gateway_hostnames(namespace, services))
    }

    /// Passes the objects behind `cluster.local` names on, once they are listed.
    pub(super) fn publish_aliased(&self, aliased: &AliasedServices, own_namespace: &str) {
        if let (Some(services), Some(slices)) = (&self.services, &self.slices) {
            aliased.publish(services, slices, own_namespace);
        }
    }

    /// When the registry may change without any update.
    pub(super) fn node_grace_deadline(&self) -> Option<Instant> {
        self.node_grace.deadline()
    }

    /// Returns the registry once every kind is listed. A partial one would withdraw the missing
    /// services.
    pub(super) fn build_registry(
        &mut self,
        home: &AgentContext,
        now: Instant,
    ) -> Option<Result<Registry, Vec<RegistryError>>> {
        let (Some(namespaces), Some(services), Some(slices), Some(pods), Some(exports)) =
            (&self.namespaces, &self.services, &self.slices, &self.pods, &self.exports)
        else {
            return None;
        };
        let is_stale = !self.watch_errors.is_empty();
        let presumed_ready = self.node_grace.presumed_ready(pods, &home.pod_key(), now, is_stale);
        if presumed_ready != self.presumed_ready {
            (self.presumed_ready, self.dirty) = (presumed_ready, Dirty::All);
        }
        let relabelled = std::mem::take(&mut self.relabelled);
        if !relabelled.is_empty() {
            let affected = slices.values().filter(|it| super::labels::lists_any(it, &relabelled));
            affected.filter_map(registry::service_of).for_each(|it| self.dirty.insert(it));
        }
        let hosts = &self.hosts;
        let presumed_ready = &self.presumed_ready;
        let sources = RegistryInputs {
            context: home,
            namespaces,
            services,
            slices,
            pods,
            exports,
            hosts,
            presumed_ready,
        };
        self.converted.refresh(&sources, &self.dirty);
        self.dirty = Dirty::default();
        self.callers.handle_lost_nodes(self.node_grace.lost_nodes(pods), pods);
        let unidentified = self.callers.unidentified(pods);
        let built = registry::build(&sources, &self.converted, self.callers.callers());
        let unreadable = self.unreadable.values().flatten().cloned();
        let skipped = unreadable.chain(registry::excess_port_reasons(&sources));
        let skipped = skipped.chain(registry::invalid_api_annotations(&sources)).collect();
        let routing = routing::for_terminating_pods(&sources, pods);
        Some(built.map(|mut registry| {
            node_ports::follow_pods(&sources, pods, &mut registry.gateways);
            Registry { unidentified, skipped, routing, ..registry }
        }))
    }
}

fn apply<T>(objects: &mut Objects<T>, delta: Delta<T>) {
    match (delta, objects) {
        (Delta::All(all), objects) => *objects = Some(all),
        (Delta::Put(key, object), Some(objects)) => {
            objects.insert(key, object);
        }
        (Delta::Deleted(key), Some(objects)) => {
            objects.remove(&key);
        }
        // A change before the first list, which will include it.
        (Delta::Put(..) | Delta::Deleted(_), None) => {}
    }
}

#[cfg(test)]
mod tests;
