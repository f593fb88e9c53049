//! Validates routes and policies: errors that reject a write, and warnings.

use std::collections::BTreeSet;

use rialto_types::duration;
use rialto_types::id::{ResourceName, ServiceName, Timestamp};
use rialto_types::object::{BuiltInRole, Key, Kind, Resource, Spec};
use rialto_types::rbac::Subject;
use rialto_types::resource::spec::Reference;
use rialto_types::resource::validate::FieldError;

use super::{ApplyError, State};
use crate::limits;

impl State {
    /// Whether any policy or Guardrail has a rate limit or capacity, which need quota messages.
    pub fn has_rate_limits(&self) -> bool {
        let current = self.resources(Kind::TrafficPolicy).chain(self.resources(Kind::Guardrail));
        current.chain(self.previous_versions()).any(|resource| {
            matches!(&resource.spec, Spec::TrafficPolicy(spec)
                if !spec.limits.is_empty() || !spec.capacity.is_empty())
                || matches!(&resource.spec, Spec::Guardrail(spec) if !spec.limits.is_empty())
        })
    }

    /// Formats `field_warnings` as text.
    pub fn warnings(&self, resource: &Resource) -> Vec<String> {
        self.field_warnings(resource).iter().map(FieldError::to_string).collect()
    }

    /// A warning for each rollout under way whose weights differ from those of this route.
    pub fn rollouts_ended_by(&self, route: &Resource) -> Vec<String> {
        let is_ended = |service: &ServiceName| {
            self.rollout(service).is_some_and(|it| it.phase.is_active())
                && self.manual_change(service).is_some()
        };
        let Some(namespace) = &route.metadata.namespace else { return Vec::new() };
        let parents = route.parents().iter().map(|parent| parent.service(namespace));
        let ended: BTreeSet<ServiceName> = parents.filter(is_ended).collect();
        ended.iter().map(|service| format!("this ends the rollout of {service}")).collect()
    }

    /// Warnings about a valid object that a user wrote: dangling references, and exports that
    /// duplicate a cluster's own.
    pub(crate) fn field_warnings(&self, resource: &Resource) -> Vec<FieldError> {
        let Resource { metadata, spec } = resource;
        if !spec.kind().is_writable() {
            return Vec::new();
        }
        let mut warnings: Vec<FieldError> = self.dangling_references(resource).collect();
        if let (Spec::ServiceExport(spec), Some(namespace)) = (spec, &metadata.namespace) {
            let service = ServiceName::new(namespace.clone(), metadata.name.clone());
            if !self.holders.contains_key(&service) {
                let reason = format!("no cluster has a service {service}");
                warnings.push(FieldError { field: "metadata.name".into(), reason });
            }
            for cluster in self.exported_twice(&service, spec) {
                let reason = format!("cluster {cluster} exports {service} itself, too");
                warnings.push(FieldError { field: "spec.clusters".into(), reason });
            }
        }
        if let Spec::Cluster(spec) = spec {
            for (at, service) in spec.imports.always.iter().enumerate() {
                let field = format!("spec.imports.always[{at}]");
                let reason = self.why_dangling(Reference::Service(service.clone()));
                warnings.extend(reason.map(|reason| FieldError { field, reason }));
            }
        }
        warnings
    }

    pub(super) fn dangling_references(
        &self,
        resource: &Resource,
    ) -> impl Iterator<Item = FieldError> {
        // An AccessPolicy also protects a service that is not exported.
        let needs_export = resource.spec.kind() != Kind::AccessPolicy || !self.covers_edges();
        let why = move |reference: Reference| {
            if let (Spec::ServiceAlias(_), Reference::Service(name)) = (&resource.spec, &reference)
                && let Some(subset) = self.subset(name)
            {
                let whole = subset.service;
                return Some(format!("{name} is a subset, which has no address; name {whole}"));
            }
            let exists = matches!(&reference, Reference::Service(it) if self.has_service(it));
            if exists && !needs_export { None } else { self.why_dangling(reference) }
        };
        // Formatting the fields' paths costs more than the lookups.
        let has_any = resource.referenced().any(|it| why(it).is_some());
        has_any.then(|| resource.references()).into_iter().flatten().filter_map(
            move |(field, reference)| Some(FieldError { field, reason: why(reference)? }),
        )
    }

    fn why_dangling(&self, reference: Reference) -> Option<String> {
        let missing = |kind: Kind, name: ResourceName| {
            let key = Key { kind, namespace: None, name };
            let kind = kind.as_str().to_ascii_lowercase();
            self.resource(&key).is_none().then(|| format!("no {kind} is named `{}`", key.name))
        };
        match reference {
            Reference::Service(service) if let Some(subset) = self.subset(&service) => {
                let whole = subset.service;
                (!self.is_exported(&service))
                    .then(|| format!("{service} is a subset of {whole}, which no gateway serves"))
            }
            Reference::Service(service) if !self.holders.contains_key(&service) => {
                Some(format!("no cluster has a service {service}"))
            }
            Reference::Service(service) => (!self.is_exported(&service))
                .then(|| format!("no cluster exports service {service}")),
            Reference::Cluster(name) => (!self.clusters.contains_key(&name))
                .then(|| format!("no cluster is named `{name}`")),
            Reference::Workspace(name) => missing(Kind::Workspace, name),
            Reference::Tenant(name) => missing(Kind::Tenant, name),
            Reference::Role(name) if BuiltInRole::named(&name).is_some() => None,
            Reference::Role(name) => missing(Kind::Role, name),
            Reference::Subject(Subject::Agent(name)) => self.why_dangling(Reference::Cluster(name)),
            Reference::Expiry(_)
            | Reference::Namespace(_)
            | Reference::Subject(_)
            | Reference::Hostname(_)
            | Reference::External(_)
            | Reference::Guarded(_) => None,
        }
    }

    /// Warnings about the objects that still refer to a deleted one.
    pub(super) fn warnings_of_removal(&self, key: &Key) -> Vec<String> {
        let (Kind::ServiceExport | Kind::ServiceSubset, Some(namespace)) =
            (key.kind, &key.namespace)
        else {
            return Vec::new();
        };
        let service = ServiceName::new(namespace.clone(), key.name.clone());
        if self.is_exported(&service) {
            return Vec::new();
        }
        let reference = Reference::Service(service.clone());
        let current = self.objects.referrers(&reference).map(|it| it.key().to_string());
        let previous = self
            .previous_versions()
            .filter(|it| it.referenced().any(|named| named == reference))
            .map(|it| format!("the previous version of the staged {}", it.key()));
        current
            .chain(previous)
            .map(|by| format!("{by} names {service}, which nobody exports"))
            .collect()
    }
}

/// Rejects injected faults that would last longer than `FAULT_TIME_MAX`.
pub(super) fn check_fault_expiry(resource: &Resource, now: Timestamp) -> Result<(), ApplyError> {
    let Spec::TrafficPolicy(spec) = &resource.spec else { return Ok(()) };
    let latest = now.plus(limits::FAULT_TIME_MAX);
    let Some(at) = spec.faults.iter().position(|fault| fault.until > latest) else {
        return Ok(());
    };
    let most = duration::format(limits::FAULT_TIME_MAX);
    let reason = format!("{} is more than {most} ahead; it is {now}", spec.faults[at].until);
    let field = format!("spec.faults[{at}].until");
    Err(ApplyError::Field { key: resource.key(), field, reason })
}

/// Rejects a parent, backend or mirror in another namespace.
pub(super) fn check_route_namespaces(route: &Resource) -> Result<(), ApplyError> {
    for (field, reference) in route.references() {
        if let Reference::Service(service) = reference
            && route.metadata.namespace.as_ref() != Some(&service.namespace)
        {
            let field = format!("{field}.namespace");
            let reason = "is not the route's own namespace, and a route reaches no other".into();
            return Err(ApplyError::Field { key: route.key(), field, reason });
        }
    }
    Ok(())
}
