//! Whether Kubernetes still sends traffic to a gateway or DNS proxy that is being deleted. Pure.
//!
//! Each import has an EndpointSlice that names the gateways' pods, and Kubernetes rewrites about
//! twenty a second. The DNS proxies' slice waits in the same queue. A pod has to listen until no
//! slice names it as serving.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use rialto_types::id::InstanceId;
use rialto_types::ordered::CollectTree as _;
use rialto_wire::grpc::Routing;

use super::registry::{self, RegistryInputs};
use crate::kubernetes::object::{ObjectKey, Pod, SliceEndpoint};

pub(super) fn for_terminating_pods(
    sources: &RegistryInputs<'_>,
    pods: &HashMap<ObjectKey, Pod>,
) -> BTreeMap<InstanceId, Routing> {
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
    let stopping = own().filter(|pod| pod.metadata.is_terminating);
    let routing = stopping.filter_map(|pod| {
        let routing = match () {
            () if !is_routed(sources, pod) => Routing::Moved,
            () if has_successor(pod) => Routing::Moving,
            () => Routing::Alone,
        };
        Some((pod.metadata.name.parse().ok()?, routing))
    });
    routing.collect_tree()
}

fn is_routed(sources: &RegistryInputs<'_>, pod: &Pod) -> bool {
    let is_pod = |endpoint: &SliceEndpoint| {
        let address = endpoint.addresses.first().and_then(|text| text.parse::<IpAddr>().ok());
        // kube-proxy keeps UDP flows with an endpoint for as long as that is serving.
        let conditions = endpoint.conditions;
        conditions.serving.or(conditions.ready).unwrap_or(true)
            && pod.status.addresses.iter().any(|own| Some(own.ip) == address)
    };
    let mut slices = sources.slices.values();
    slices.any(|slice| {
        let is_of_own_service = || {
            slice.metadata.namespace == pod.metadata.namespace
                && registry::service_of(slice).is_some_and(|it| sources.services.contains_key(&it))
        };
        (slice.metadata.labels.is_cluster_local || is_of_own_service())
            && slice.endpoints.iter().flatten().any(is_pod)
    })
}
