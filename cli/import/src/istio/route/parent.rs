//! What a route attaches to, and the backends that it may have there.

use rialto_types::edge::MULTICLUSTER_GROUP;
use serde_json::Value;

use crate::input::{Field, Object};
use crate::inventory::ServiceKey;
use crate::istio::mesh::{Mesh, subset_name};
use crate::output::{Draft, Output, import_ref, non_empty};

pub(super) const UNUSED: &str = "is not written, because it applies to no service and no listener";

/// A parent reference, with the protocol and port of its listener if it names one.
pub(super) type ParentRef = (Value, Option<(&'static str, u64)>);

/// One service, or the listeners of Gateways.
pub(super) struct Parent<'a> {
    pub(super) object: &'a Object<'a>,
    /// `None` at an edge.
    pub(super) service: Option<ServiceKey>,
    pub(super) hostnames: Vec<String>,
    pub(super) refs: Vec<ParentRef>,
}

impl Parent<'_> {
    /// The references for a route that serves these protocols, on one port or all.
    pub(super) fn refs_for(&self, protocols: &[&str], port: Option<u64>) -> Vec<Value> {
        let select = |(reference, listener): &ParentRef| {
            let mut reference = reference.clone();
            let Some((protocol, number)) = listener else {
                reference["port"] = port.into();
                return Some(reference);
            };
            (protocols.contains(protocol) && port.is_none_or(|it| it == *number))
                .then_some(reference)
        };
        self.refs.iter().filter_map(select).collect()
    }

    pub(super) fn draft(&self, kind: &'static str, spec: Value) -> Draft {
        match &self.service {
            Some(service) => Draft::new(kind, &service.namespace, &service.name, spec),
            // `rialto shift` and the routes of services use the service's name.
            None => {
                let name = format!("{}-edge", self.object.name);
                Draft::edge(kind, &self.object.namespace, &name, spec)
            }
        }
    }
}

/// Converts the destinations of one route.
pub(super) struct Backends<'a, 'm> {
    pub(super) parent: &'a Parent<'a>,
    /// That of the VirtualService, which its short names refer to.
    pub(super) namespace: &'a str,
    pub(super) kind: &'static str,
    pub(super) mesh: &'a mut Mesh<'m>,
    pub(super) output: &'a mut Output,
}

impl Backends<'_, '_> {
    /// `None` if there is none, or one is refused.
    pub(super) fn weighted(&mut self, route: Field<'_>) -> Option<Vec<Value>> {
        let items = route.items();
        let is_alone = items.len() == 1;
        let convert = |item: &Field<'_>| {
            // Istio sends everything to a single destination, and nothing to one without a weight.
            let weight = item.get("weight").number().unwrap_or(0);
            let mut backend = self.backend(item.get("destination"))?;
            backend["weight"] = (!is_alone).then_some(weight).into();
            Some(backend)
        };
        let backends: Vec<_> = items.iter().map(convert).collect();
        non_empty(backends.into_iter().collect::<Option<_>>()?)
    }

    pub(super) fn backend(&mut self, destination: Field<'_>) -> Option<Value> {
        let Parent { object, service: parent, .. } = self.parent;
        let (host, subset) = (destination.get("host"), destination.get("subset"));
        let mut port = destination.get("port").get("number").number();
        let subset_text = subset.text();
        let service = self.mesh.service(host, self.namespace)?;
        let name = subset_text.map_or(service.name.clone(), |it| subset_name(&service, &it));
        if !self.output.has("ServiceSubset", &service.namespace, &name) {
            subset.approximate(format!("needs the ServiceSubset `{name}`, which is not written"));
        }
        let mut backend = import_ref(&name);
        match parent {
            Some(parent) if parent.namespace != service.namespace => {
                return host.refused("a service's route cannot lead to another namespace");
            }
            Some(_) => {}
            None => {
                port = port.or_else(|| self.mesh.inventory.port(&service, None));
                if port.is_none() {
                    return host
                        .refused("an edge needs `port.number`, or the Service in the input");
                }
                let to = (MULTICLUSTER_GROUP, "ServiceImport", name.as_str());
                self.output.grant((self.kind, &object.namespace), &service.namespace, to);
                self.output.note(format!("an edge reaches `{service}` only if it is exported"));
                let is_foreign = service.namespace != object.namespace;
                backend["namespace"] = is_foreign.then_some(service.namespace).into();
            }
        }
        backend["port"] = port.into();
        Some(backend)
    }
}
