//! Selects the objects behind `cluster.local` names from the provider's cache, so that they need no
//! watches of their own.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use rialto_types::id::ServiceName;
use rialto_types::ordered::SharedSort as _;
use tokio::sync::watch;

use crate::events::send_if_changed;
use crate::kubernetes::import::IMPORT_LABEL;
use crate::kubernetes::object::{EndpointSlice, ObjectKey, Service, SliceEndpoint};

/// The label of the Services and slices that the agent writes for these names.
pub(super) const LABEL: &str = "rialto.dev/cluster-local";

/// The services whose `cluster.local` name a ServiceAlias claims in this cluster.
pub type AliasedNames = BTreeSet<ServiceName>;

/// What the cluster has for each such name, and for each name that still has objects of the agent.
pub(super) type LocalObjects = BTreeMap<ServiceName, LocalService>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LocalService {
    pub(super) service: Option<Service>,
    pub(super) has_ready_endpoint: bool,
    /// The slice that the agent added.
    pub(super) own_slice: Option<EndpointSlice>,
    /// The gateways' pods, as the Service of the import lists them.
    pub(super) gateways: Vec<SliceEndpoint>,
}

/// The channels between the controller, which sets the names, and the provider, which has the
/// objects.
#[derive(Debug, Clone, Default)]
pub struct AliasedServices {
    names: watch::Sender<AliasedNames>,
    objects: watch::Sender<Arc<LocalObjects>>,
    failing_over: watch::Sender<AliasedNames>,
}

impl AliasedServices {
    pub fn names(&self) -> watch::Receiver<AliasedNames> {
        self.names.subscribe()
    }

    /// The Services that lead to the gateways now.
    pub fn failing_over(&self) -> watch::Receiver<AliasedNames> {
        self.failing_over.subscribe()
    }

    pub fn publish(
        &self,
        services: &HashMap<ObjectKey, Service>,
        slices: &HashMap<ObjectKey, EndpointSlice>,
        own_namespace: &str,
    ) {
        let names = self.names.borrow().clone();
        let objects = select(names, services, slices, own_namespace);
        let diverted = objects.iter().filter(|(_, it)| it.own_slice.is_some());
        send_if_changed(&self.failing_over, diverted.map(|(name, _)| name.clone()).collect());
        send_if_changed(&self.objects, Arc::new(objects));
    }

    pub(super) fn set_names(&self, names: AliasedNames) {
        send_if_changed(&self.names, names);
    }

    pub(super) fn objects(&self) -> watch::Receiver<Arc<LocalObjects>> {
        self.objects.subscribe()
    }
}

/// Whether the agent created the Service, and nobody has applied their own over it since.
pub fn is_placeholder(service: &Service) -> bool {
    let Service { metadata, spec, .. } = service;
    let is_taken = spec.has_selector
        || metadata.annotations.is_applied
        || metadata.spec_owners.by_server_side_apply
        || !matches!(&*spec.kind, "" | "ClusterIP");
    metadata.labels.contains_key(LABEL) && !is_taken
}

pub(super) fn select(
    mut names: AliasedNames,
    services: &HashMap<ObjectKey, Service>,
    slices: &HashMap<ObjectKey, EndpointSlice>,
    own_namespace: &str,
) -> LocalObjects {
    let labelled = services.iter().filter(|(_, it)| it.metadata.labels.contains_key(LABEL));
    names.extend(labelled.filter_map(|((namespace, name), _)| parse_name(namespace, name)));
    let own_slices = slices.values().filter(|slice| slice.metadata.labels.is_cluster_local);
    names.extend(own_slices.filter_map(|it| parse_name(&it.metadata.namespace, service_of(it)?)));
    if names.is_empty() {
        return LocalObjects::new();
    }
    let mut by_service: HashMap<(&str, &str), Vec<&EndpointSlice>> = HashMap::new();
    for slice in slices.values() {
        let Some(service) = service_of(slice) else { continue };
        by_service.entry((&slice.metadata.namespace, service)).or_default().push(slice);
    }
    let imports = services.values().map(|it| &it.metadata);
    let imports = imports
        .filter(|it| *it.namespace == *own_namespace && it.labels.contains_key(IMPORT_LABEL));
    let imports: HashMap<&str, &str> =
        imports.filter_map(|it| Some((it.annotations.service.as_deref()?, &*it.name))).collect();
    let describe = |name: ServiceName| {
        let key = (name.namespace.as_str(), name.name.as_str());
        let (own, others): (Vec<&EndpointSlice>, Vec<&EndpointSlice>) = (by_service.get(&key))
            .map(|slices| slices.iter().partition(|it| it.metadata.labels.is_cluster_local))
            .unwrap_or_default();
        let import = imports.get(name.to_string().as_str());
        let of_import = import.and_then(|import| by_service.get(&(own_namespace, *import)));
        let mut gateways: Vec<SliceEndpoint> =
            endpoints(of_import.map_or(&[], Vec::as_slice)).cloned().collect();
        gateways.shared_sort_by(|a, b| a.addresses.cmp(&b.addresses));
        gateways.dedup_by(|a, b| a.addresses == b.addresses);
        let local = LocalService {
            service: services.get(&(key.0.into(), key.1.into())).cloned(),
            has_ready_endpoint: endpoints(&others).any(|it| it.conditions.ready.unwrap_or(true)),
            own_slice: own.first().map(|slice| (*slice).clone()),
            gateways,
        };
        (name, local)
    };
    names.into_iter().map(describe).collect()
}

fn endpoints<'a>(slices: &'a [&'a EndpointSlice]) -> impl Iterator<Item = &'a SliceEndpoint> {
    slices.iter().flat_map(|slice| slice.endpoints.iter().flatten())
}

fn service_of(slice: &EndpointSlice) -> Option<&str> {
    slice.metadata.labels.service.as_deref()
}

fn parse_name(namespace: &str, name: &str) -> Option<ServiceName> {
    Some(ServiceName::new(namespace.parse().ok()?, name.parse().ok()?))
}
