//! Gives endpoints the labels of their pods.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use rialto_types::ordered::SharedSort as _;

use crate::kubernetes::object::{EndpointSlice, ObjectKey, Pod, SliceEndpoint};
use crate::provider::RegistryEndpoint;

/// An endpoint whose pod is not known yet has no labels, and so is in no subset.
pub(super) fn add(
    endpoints: &mut [RegistryEndpoint],
    slices: &[&EndpointSlice],
    pods: &HashMap<ObjectKey, Pod>,
) {
    let listed = slices.iter().flat_map(|slice| with_pods(slice));
    // A new pod may have the address of one that is still listed as not ready.
    let mut listed: Vec<_> = listed.collect();
    listed.shared_sort_by_key(|(endpoint, _)| endpoint.conditions.ready != Some(false));
    let by_address: HashMap<IpAddr, Option<&Pod>> = listed
        .iter()
        .filter_map(|(endpoint, pod)| {
            Some((endpoint.addresses.first()?.parse().ok()?, pods.get(pod)))
        })
        .collect();
    for endpoint in endpoints {
        if let Some(Some(pod)) = by_address.get(&endpoint.address) {
            endpoint.labels = pod.metadata.labels.0.clone();
        }
    }
}

pub(super) fn lists_any(slice: &EndpointSlice, pods: &BTreeSet<ObjectKey>) -> bool {
    let namespace = &slice.metadata.namespace;
    let first = pods.range((namespace.clone(), Box::default())..).next();
    first.is_some_and(|it| it.0 == *namespace)
        && with_pods(slice).any(|(_, pod)| pods.contains(&pod))
}

fn with_pods(slice: &EndpointSlice) -> impl Iterator<Item = (&SliceEndpoint, ObjectKey)> {
    slice.endpoints.iter().flatten().filter_map(|endpoint| {
        Some((endpoint, (slice.metadata.namespace.clone(), endpoint.pod.as_ref()?.name.clone())))
    })
}
