//! What the conversions of Istio's kinds know of each other's objects.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::IstioOptions;
use crate::input::{Field, Labels, Object};
use crate::inventory::{Inventory, ServiceKey};

pub(super) struct Mesh<'a> {
    pub(super) options: &'a IstioOptions,
    pub(super) inventory: Inventory,
    /// The service of each host of a ServiceEntry.
    pub(super) external: BTreeMap<String, ServiceKey>,
    pub(super) gateways: Vec<IstioGateway<'a>>,
    /// The services that have a converted rule, with their callers if ALLOW rules name them all.
    pub(super) affected: BTreeMap<ServiceKey, BTreeSet<String>>,
    /// The services that have a VirtualService.
    pub(super) routed: BTreeSet<ServiceKey>,
}

pub(super) struct IstioGateway<'a> {
    pub(super) object: &'a Object<'a>,
    /// The name of the converted Gateway.
    pub(super) name: String,
    pub(super) selector: Labels,
    pub(super) listeners: Vec<Listener>,
}

impl IstioGateway<'_> {
    /// A route's reference to one of the listeners.
    pub(super) fn reference(&self, listener: &Listener) -> Value {
        let namespace = &self.object.namespace;
        json!({ "namespace": namespace, "name": self.name, "sectionName": listener.name })
    }
}

pub(super) struct Listener {
    pub(super) name: String,
    pub(super) port: u64,
    pub(super) protocol: &'static str,
    pub(super) hostname: Option<String>,
    /// The only namespace whose routes may attach.
    pub(super) namespace: Option<String>,
    pub(super) tls: ListenerTls,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ListenerTls {
    pub(super) spec: Value,
    pub(super) redirects: bool,
    pub(super) requires_tls13: bool,
}

impl<'a> Mesh<'a> {
    pub(super) fn new(options: &'a IstioOptions) -> Self {
        Self {
            options,
            inventory: Inventory::default(),
            external: BTreeMap::new(),
            gateways: Vec::new(),
            affected: BTreeMap::new(),
            routed: BTreeSet::new(),
        }
    }

    /// The service that a host in an object of `namespace` stands for.
    pub(super) fn resolve(&mut self, host: &str, namespace: &str) -> Option<ServiceKey> {
        if let Some(service) = self.external.get(host) {
            return Some(service.clone());
        }
        let key = match host.split('.').collect::<Vec<_>>()[..] {
            [name] => ServiceKey::new(namespace, name),
            [name, namespace, "svc", "cluster" | "clusterset", "local"] => {
                ServiceKey::new(namespace, name)
            }
            _ => None,
        }?;
        self.inventory.services.entry(key.clone()).or_default();
        Some(key)
    }

    /// Like [`Self::resolve`], and refuses the field if it names no service.
    pub(super) fn service(&mut self, host: Field<'_>, namespace: &str) -> Option<ServiceKey> {
        self.resolve(&host.text()?, namespace).or_else(|| host.refused(NOT_A_SERVICE))
    }

    pub(super) fn affect(&mut self, service: &ServiceKey) {
        self.affected.entry(service.clone()).or_default();
    }
}

pub(super) const NOT_A_SERVICE: &str =
    "expected a service's short name, its `cluster.local` name, or a converted ServiceEntry's host";

/// Whether the `exportTo` of a VirtualService or DestinationRule includes a namespace.
pub(super) fn is_exported(object: &Object<'_>, namespace: &str) -> bool {
    let field = object.spec().get("exportTo");
    let namespaces = field.texts();
    if namespaces.is_empty() || namespaces.iter().any(|it| it == "*") {
        return true;
    }
    let is_named = |it: &String| it == namespace || (it == "." && object.namespace == namespace);
    let is_listed = namespaces.iter().any(is_named);
    if is_listed {
        field.leave_out("the result applies to callers of every namespace");
    }
    is_listed
}

pub(super) const NOT_EXPORTED: &str =
    "`exportTo` lacks the service's namespace, but the result would apply to all of its callers";

pub(super) fn subset_name(service: &ServiceKey, subset: &str) -> String {
    format!("{}-{subset}", service.name)
}
