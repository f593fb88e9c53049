//! Traffic shifts: one command rewrites a service's routes to split its traffic between backends.

mod end;
pub(crate) mod rules;
pub(crate) mod service;
mod single;
mod stated;

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::object::{Kind, Metadata, Resource, Spec};
use rialto_types::resource::route::{
    BackendRef, HttpRouteSpec, HttpRule, ParentRef, TcpRouteSpec, TcpRule,
};

use crate::limits;
use crate::state::{ApplyError, State};

pub use end::{Unshift, UnshiftScope, unshift};
pub use service::ShiftProposal;
pub(crate) use stated::carry_over;

impl State {
    /// Whether the names in `weights` are clusters that export the service, rather than services.
    pub fn is_cluster_split(
        &self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
    ) -> bool {
        let exporters = self.definition(parent).clusters;
        let is_cluster = |(name, weight): (&ResourceName, &u32)| {
            let service = ServiceName::new(parent.namespace.clone(), name.clone());
            let is_it = |cluster: &ClusterName| cluster.as_str() == name.as_str();
            // A cluster with weight 0 may have stopped exporting the service.
            let is_known =
                exporters.keys().any(is_it) || (*weight == 0 && self.clusters.keys().any(is_it));
            is_known && !self.is_exported(&service)
        };
        !weights.is_empty() && weights.iter().all(is_cluster)
    }

    /// Resolves names to backends: either services, or this service in the named clusters.
    pub(crate) fn resolve_backends(
        &self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
    ) -> Vec<BackendRef> {
        let is_of_clusters = self.is_cluster_split(parent, weights);
        let share = |(name, weight): (&ResourceName, &u32)| match is_of_clusters {
            true => BackendRef::in_cluster(parent, name, *weight),
            false => BackendRef::new(name.clone(), *weight),
        };
        weights.iter().map(share).collect()
    }

    /// Checks that every weighted backend is exported, because a typo would fail its share of the
    /// traffic. Runs before a shift is proposed, not when it is applied.
    pub fn check_shift(
        &self,
        parent: &ServiceName,
        weights: &BTreeMap<ResourceName, u32>,
    ) -> Result<(), ApplyError> {
        let serving = weights.iter().filter(|(_, weight)| **weight > 0).map(|(name, _)| name);
        let is_served = |name: &&ResourceName| {
            self.is_exported(&ServiceName::new(parent.namespace.clone(), (*name).clone()))
        };
        let Some(name) = serving.into_iter().find(|name| !is_served(name)) else { return Ok(()) };
        let reason =
            format!("no cluster exports {}/{name}, so that its share would fail", parent.namespace);
        let is_cluster = self.clusters.keys().any(|cluster| cluster.as_str() == name.as_str());
        let hint = if is_cluster {
            "name either clusters that export the service, or services"
        } else {
            "compare the name with `rialto get services`; `--force` shifts anyway"
        };
        Err(shift_error(parent, reason, hint))
    }
}

pub(crate) fn check_weights(
    parent: &ServiceName,
    weights: &BTreeMap<ResourceName, u32>,
) -> Result<(), ApplyError> {
    let hint = "give each backend a weight, as `reviews-v1=90 reviews-v3=10`";
    if weights.is_empty() || weights.len() > limits::ROUTE_BACKENDS_MAX {
        let max = limits::ROUTE_BACKENDS_MAX;
        let reason = format!("{} backends are named, expected 1 to {max}", weights.len());
        return Err(shift_error(parent, reason, hint));
    }
    if weights.values().all(|weight| *weight == 0) {
        return Err(shift_error(parent, "every weight is 0: no backend would serve".into(), hint));
    }
    if let Some((name, weight)) = weights.iter().find(|(_, w)| **w > limits::ROUTE_WEIGHT_MAX) {
        let reason = format!("{name}={weight} is above {}", limits::ROUTE_WEIGHT_MAX);
        return Err(shift_error(parent, reason, hint));
    }
    Ok(())
}

pub(crate) fn has_parent(route: &Resource, parent: &ServiceName) -> bool {
    let Some(namespace) = &route.metadata.namespace else { return false };
    route.parents().iter().any(|reference| reference.service(namespace) == *parent)
}

/// Returns the `new` backends. Those already in `current` keep their other fields, such as the
/// port.
pub(crate) fn with_weights(current: &[BackendRef], new: Vec<BackendRef>) -> Vec<BackendRef> {
    let new = new.into_iter().map(|new| {
        let is_same =
            |current: &&BackendRef| current.name == new.name && current.cluster == new.cluster;
        let current = current.iter().find(is_same).cloned();
        current.map_or(new.clone(), |current| BackendRef { weight: new.weight, ..current })
    });
    new.collect()
}

/// An HTTPRoute, TCPRoute or UDPRoute that sends the traffic of these ports to the service itself.
fn new_route(
    parent: &ServiceName,
    kind: Kind,
    name: ResourceName,
    ports: &[Option<NonZeroU16>],
) -> Resource {
    let parent_refs = ports.iter().map(|port| ParentRef::new(parent.name.clone(), *port)).collect();
    let backend_refs = vec![BackendRef::new(parent.name.clone(), 1)];
    let spec = if kind == Kind::HttpRoute {
        let rule = HttpRule { backend_refs, ..HttpRule::default() };
        Spec::HttpRoute(HttpRouteSpec { parent_refs, rules: vec![rule] })
    } else {
        let spec = TcpRouteSpec { parent_refs, rules: vec![TcpRule { name: None, backend_refs }] };
        if kind == Kind::UdpRoute { Spec::UdpRoute(spec) } else { Spec::TcpRoute(spec) }
    };
    Resource { metadata: Metadata::new(Some(parent.namespace.clone()), name), spec }
}

fn unknown_protocol(parent: &ServiceName) -> ApplyError {
    let reason = "nobody exports it, so its protocol is not known".into();
    shift_error(parent, reason, "export it, or apply a route of your own")
}

pub(crate) fn shift_error(parent: &ServiceName, reason: String, hint: &str) -> ApplyError {
    ApplyError::Shift { parent: parent.to_string(), reason, hint: hint.into() }
}
