//! The Services and workloads of the input, which say what a workload selector means.

use std::collections::BTreeMap;
use std::fmt;

use rialto_types::id::ServiceName;

use crate::input::{Field, Labels, Object};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServiceKey {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl ServiceKey {
    /// `None` if Rialto cannot name such a service.
    pub(crate) fn new(namespace: &str, name: &str) -> Option<Self> {
        format!("{namespace}/{name}").parse::<ServiceName>().ok()?;
        Some(Self { namespace: namespace.into(), name: name.into() })
    }
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[derive(Debug, Default)]
pub(crate) struct KnownService {
    /// False for a service that only routes and rules name.
    pub(crate) is_defined: bool,
    pub(crate) selector: Labels,
    /// Each port's name and number.
    pub(crate) ports: Vec<(Option<String>, u64)>,
}

/// Which of a service's pods a selector matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    None,
    /// Some of them, or the input does not tell.
    Partial,
    All,
}

#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) services: BTreeMap<ServiceKey, KnownService>,
    /// The namespace and pod labels of each workload.
    pub(crate) workloads: Vec<(String, Labels)>,
}

impl Inventory {
    /// Takes in a Service or a workload; false for any other object.
    pub(crate) fn add(&mut self, object: &Object<'_>) -> bool {
        let spec = object.spec();
        let pod = match (object.group.as_str(), object.kind.as_str()) {
            ("", "Service") => return self.add_service(object),
            ("", "Pod") => object.root,
            ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet") => {
                spec.get("template")
            }
            ("batch", "CronJob") => spec.get("jobTemplate").get("spec").get("template"),
            (group, _) if group.ends_with(".istio.io") || group == "networking.k8s.io" => {
                return false;
            }
            // Such as a Job, or a Rollout of Argo.
            _ if spec.get("template").get("metadata").get("labels").exists() => {
                spec.get("template")
            }
            _ => return false,
        };
        self.workloads.push((object.namespace.clone(), pod.get("metadata").get("labels").labels()));
        object.root.accept();
        true
    }

    fn add_service(&mut self, object: &Object<'_>) -> bool {
        let Some(key) = ServiceKey::new(&object.namespace, &object.name) else { return false };
        let port = |it: Field<'_>| Some((it.get("name").text(), it.get("port").number()?));
        let ports = object.spec().get("ports").items().into_iter().filter_map(port).collect();
        let mut selector = object.spec().get("selector").labels();
        // Of two definitions, as from two clusters, only the common labels are certain.
        if let Some(earlier) = self.services.get(&key) {
            selector.retain(|key, value| earlier.selector.get(key) == Some(value));
        }
        self.services.insert(key, KnownService { is_defined: true, selector, ports });
        object.root.accept();
        true
    }

    pub(crate) fn coverage(&self, key: &ServiceKey, selector: &Labels) -> Coverage {
        let Some(service) = self.services.get(key) else { return Coverage::Partial };
        if is_subset(selector, &service.selector) {
            return Coverage::All;
        }
        if conflicts(selector, &service.selector) {
            return Coverage::None;
        }
        let is_member = |(namespace, labels): &&(String, Labels)| {
            *namespace == key.namespace && is_subset(&service.selector, labels)
        };
        let pods: Vec<_> = self.workloads.iter().filter(is_member).collect();
        let matched = pods.iter().filter(|(_, labels)| is_subset(selector, labels)).count();
        match matched {
            _ if pods.is_empty() || service.selector.is_empty() => Coverage::Partial,
            0 => Coverage::None,
            _ if matched == pods.len() => Coverage::All,
            _ => Coverage::Partial,
        }
    }

    /// The number of a service's port with that name, or of its only port.
    pub(crate) fn port(&self, key: &ServiceKey, name: Option<&str>) -> Option<u64> {
        let ports = &self.services.get(key)?.ports;
        let found = match name {
            Some(_) => ports.iter().find(|port| port.0.as_deref() == name),
            None => ports.first().filter(|_| ports.len() == 1),
        };
        found.map(|port| port.1)
    }
}

pub(crate) fn is_subset(part: &Labels, whole: &Labels) -> bool {
    part.iter().all(|(key, value)| whole.get(key) == Some(value))
}

/// Whether no pod can have both sets of labels.
pub(crate) fn conflicts(one: &Labels, other: &Labels) -> bool {
    one.iter().any(|(key, value)| other.get(key).is_some_and(|it| it != value))
}
