//! Whether Kubernetes still sends traffic to one of our pods that is being deleted. Pure.
//!
//! Each import has an EndpointSlice that names the gateways' pods, and Kubernetes rewrites about
//! twenty a second. The slices of DNS proxies and edges wait in the same queue. A pod has to listen
//! until no slice names it as serving.

use std::collections::HashMap;
use std::net::IpAddr;

use rialto_types::ordered::CollectTree as _;
use rialto_wire::grpc::Routing;

use super::registry::{self, RegistryInputs};
use crate::kubernetes::edge::APP_LABEL;
use crate::kubernetes::object::{ObjectKey, Pod, SliceEndpoint};
use crate::provider::TerminatingPods;

pub(super) fn for_terminating_pods(
    sources: &RegistryInputs<'_>,
    pods: &HashMap<ObjectKey, Pod>,
) -> TerminatingPods {
    let namespace = &*sources.context.namespace;
    let own = || pods.values().filter(|pod| *pod.metadata.namespace == *namespace);
    // Outbound-only and scaled-down gateways have no Service by which to find them.
    let has_successor = |stopping: &Pod| {
        own().any(|pod| {
            pod.spec.service_account_name == stopping.spec.service_account_name
                && pod.status.conditions.is_ready
                && !pod.metadata.is_terminating
        })
    };
    let stopping = pods.values().filter(|pod| pod.metadata.is_terminating);
    let routing = stopping.filter_map(|pod| {
        let id = pod.metadata.name.parse().ok()?;
        if let Some(routing) = for_edge(sources, pod) {
            return Some(((Some(pod.metadata.namespace.parse().ok()?), id), routing));
        }
        let routing = match () {
            () if *pod.metadata.namespace != *namespace => return None,
            () if !is_routed(sources, pod) => Routing::Moved,
            () if has_successor(pod) => Routing::Moving,
            () => Routing::Alone,
        };
        Some(((None, id), routing))
    });
    routing.collect_tree()
}

/// `None` if the pod is no edge. A load balancer can begin to notice that an edge stops once its
/// slice has it as terminating. The edge goes on serving until the load balancer has noticed.
fn for_edge(sources: &RegistryInputs<'_>, pod: &Pod) -> Option<Routing> {
    // A Gateway's Service and ServiceAccount have the same name.
    let service = (pod.metadata.namespace.clone(), pod.spec.service_account_name.clone());
    let (label, value) = APP_LABEL;
    sources.services.get(&service)?.metadata.labels.get(label).filter(|it| *it == value)?;
    let slices = sources.slices.values().filter(|it| it.metadata.namespace == service.0);
    let slices = slices.filter(|it| it.metadata.labels.service.as_ref() == Some(&service.1));
    let mut endpoints = slices.flat_map(|it| it.endpoints.iter().flatten());
    let is_late =
        endpoints.any(|it| is_serving(it, pod) && it.conditions.terminating != Some(true));
    Some(if is_late { Routing::Moving } else { Routing::Moved })
}

/// kube-proxy keeps UDP flows with an endpoint for as long as that is serving.
fn is_serving(endpoint: &SliceEndpoint, pod: &Pod) -> bool {
    let address = endpoint.addresses.first().and_then(|text| text.parse::<IpAddr>().ok());
    let conditions = endpoint.conditions;
    conditions.serving.or(conditions.ready).unwrap_or(true)
        && pod.status.addresses.iter().any(|own| Some(own.ip) == address)
}

fn is_routed(sources: &RegistryInputs<'_>, pod: &Pod) -> bool {
    let mut slices = sources.slices.values();
    slices.any(|slice| {
        let is_of_own_service = || {
            slice.metadata.namespace == pod.metadata.namespace
                && registry::service_of(slice).is_some_and(|it| sources.services.contains_key(&it))
        };
        (slice.metadata.labels.is_cluster_local || is_of_own_service())
            && slice.endpoints.iter().flatten().any(|it| is_serving(it, pod))
    })
}
