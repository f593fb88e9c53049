//! Validates workspaces, routes and policies: errors that reject a write, and warnings.

use std::collections::BTreeSet;

use rialto_types::duration;
use rialto_types::id::{ClusterName, Namespace, ResourceName, ServiceName, Timestamp};
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::policy::{AccessSource, TargetRef, WorkspaceSpec};
use rialto_types::route::{BackendRef, ParentRef};

use super::objects::Reference;
use super::{ApplyError, State, cluster_name};
use crate::limits;

impl State {
    pub(super) fn check_workspace(
        &self,
        key: &Key,
        spec: &WorkspaceSpec,
    ) -> Result<(), ApplyError> {
        let owner = |namespace: &Namespace| {
            let owners = self.objects.referrers(&Reference::Namespace(namespace.clone()));
            owners.map(|owner| &owner.metadata.name).filter(|name| **name != key.name).last()
        };
        let mut seen = BTreeSet::new();
        for (at, namespace) in spec.namespaces.iter().enumerate() {
            let field = format!("spec.namespaces[{at}]");
            if !seen.insert(namespace) {
                let reason = format!("`{namespace}` is named twice");
                return Err(ApplyError::Field { key: key.clone(), field, reason });
            }
            if let Some(workspace) = owner(namespace) {
                let key = key.clone();
                let namespace = namespace.clone();
                let workspace = workspace.clone();
                return Err(ApplyError::NamespaceTaken { key, namespace, workspace, field });
            }
        }
        Ok(())
    }

    /// Rejects deleting an object that others refer to, if that would silently change their
    /// meaning.
    pub(super) fn check_unused(&self, key: &Key) -> Result<(), ApplyError> {
        match key.kind {
            Kind::Cluster => self.check_cluster_unused(key, &cluster_name(&key.name)),
            Kind::Workspace => {
                let policies = self.objects.referrers(&Reference::Workspace(key.name.clone()));
                let by: Vec<String> = policies.map(|policy| policy.key().to_string()).collect();
                if by.is_empty() {
                    return Ok(());
                }
                let hint = "remove the workspace's name from these policies first";
                Err(ApplyError::InUse { key: key.clone(), by, hint })
            }
            Kind::JoinToken
            | Kind::Service
            | Kind::ServiceExport
            | Kind::HttpRoute
            | Kind::GrpcRoute
            | Kind::TcpRoute
            | Kind::TlsRoute
            | Kind::UdpRoute
            | Kind::FailoverPolicy
            | Kind::AccessPolicy
            | Kind::TrafficPolicy => Ok(()),
        }
    }

    /// The objects that refer to a cluster, except join tokens, which are deleted with it.
    pub(super) fn cluster_referrers(&self, name: &ClusterName) -> Vec<String> {
        let keys = self.objects.referrers(&Reference::Cluster(name.clone())).map(Resource::key);
        keys.filter(|key| key.kind != Kind::JoinToken).map(|key| key.to_string()).collect()
    }

    /// Formats `field_warnings` as text.
    pub(super) fn warnings(&self, resource: &Resource) -> Vec<String> {
        let warnings = self.field_warnings(resource).into_iter();
        warnings.map(|(field, what)| format!("`{field}`: {what}")).collect()
    }

    /// Warnings about a valid object, each with its field path: dangling references, and exports
    /// that duplicate a cluster's own.
    pub(crate) fn field_warnings(&self, resource: &Resource) -> Vec<(String, String)> {
        let Some(namespace) = &resource.metadata.namespace else { return Vec::new() };
        let mut warnings = Vec::new();
        for (field, service) in service_refs(&resource.spec, namespace) {
            if !self.holders.contains_key(&service) {
                warnings.push((field, format!("no cluster has a service {service}")));
            } else if !self.is_exported(&service) {
                warnings.push((field, format!("no cluster exports service {service}")));
            }
        }
        for (field, cluster) in cluster_refs(&resource.spec) {
            if !self.clusters.contains_key(cluster) {
                warnings.push((field, format!("no cluster is named `{cluster}`")));
            }
        }
        for (field, workspace) in workspace_refs(&resource.spec) {
            let key = Key { kind: Kind::Workspace, namespace: None, name: workspace.clone() };
            if self.objects.get(&key).is_none() {
                warnings.push((field, format!("no workspace is named `{workspace}`")));
            }
        }
        if let Spec::ServiceExport(spec) = &resource.spec {
            let service = ServiceName::new(namespace.clone(), resource.metadata.name.clone());
            if !self.holders.contains_key(&service) {
                let what = format!("no cluster has a service {service}");
                warnings.push(("metadata.name".into(), what));
            }
            for cluster in self.exported_twice(&service, spec) {
                let what = format!("cluster {cluster} exports {service} itself, too");
                warnings.push(("spec.clusters".into(), what));
            }
        }
        warnings
    }

    /// Warnings about the objects that still refer to a deleted one.
    pub(super) fn warnings_of_removal(&self, key: &Key) -> Vec<String> {
        let (Kind::ServiceExport, Some(namespace)) = (key.kind, &key.namespace) else {
            return Vec::new();
        };
        let service = ServiceName::new(namespace.clone(), key.name.clone());
        if self.is_exported(&service) {
            return Vec::new();
        }
        let referrers = self.objects.referrers(&Reference::Service(service.clone()));
        referrers
            .map(|resource| format!("{} names {service}, which nobody exports", resource.key()))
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
    Err(ApplyError::Field {
        key: resource.key(),
        field: format!("spec.faults[{at}].until"),
        reason,
    })
}

pub(super) fn check_route(route: &Resource) -> Result<(), ApplyError> {
    let key = route.key();
    check_parents(&key, route.parents())?;
    for (at, backends) in route.spec.backends().into_iter().enumerate() {
        check_backends(&key, &format!("spec.rules[{at}]"), backends)?;
    }
    let mut mirrors = route.spec.mirrors().into_iter();
    if let Some((field, _)) = mirrors.find(|(_, it)| is_foreign(&key, it.namespace.as_ref())) {
        return Err(cross_namespace_error(&key, format!("{field}.namespace")));
    }
    Ok(())
}

fn check_parents(key: &Key, parents: &[ParentRef]) -> Result<(), ApplyError> {
    let mut parents = parents.iter().enumerate();
    match parents.find(|(_, parent)| is_foreign(key, parent.namespace.as_ref())) {
        Some((at, _)) => {
            Err(cross_namespace_error(key, format!("spec.parentRefs[{at}].namespace")))
        }
        None => Ok(()),
    }
}

fn check_backends(key: &Key, rule: &str, backends: &[BackendRef]) -> Result<(), ApplyError> {
    let mut backends = backends.iter().enumerate();
    match backends.find(|(_, backend)| is_foreign(key, backend.namespace.as_ref())) {
        Some((at, _)) => {
            Err(cross_namespace_error(key, format!("{rule}.backendRefs[{at}].namespace")))
        }
        None => Ok(()),
    }
}

fn is_foreign(key: &Key, namespace: Option<&Namespace>) -> bool {
    namespace.is_some() && namespace != key.namespace.as_ref()
}

fn cross_namespace_error(key: &Key, field: String) -> ApplyError {
    let reason = "is not the route's own namespace, and a route reaches no other".into();
    ApplyError::Field { key: key.clone(), field, reason }
}

/// The services that an object refers to, each with its field path.
pub(crate) fn service_refs(spec: &Spec, namespace: &Namespace) -> Vec<(String, ServiceName)> {
    let parent = |(at, parent): (usize, &ParentRef)| {
        (format!("spec.parentRefs[{at}]"), parent.service(namespace))
    };
    let backends = |rule: usize, backends: &[BackendRef]| -> Vec<(String, ServiceName)> {
        let field = |at| format!("spec.rules[{rule}].backendRefs[{at}]");
        backends.iter().enumerate().map(|(at, b)| (field(at), b.service(namespace))).collect()
    };
    let targets = |targets: &[TargetRef]| -> Vec<(String, ServiceName)> {
        let service = |target: &TargetRef| ServiceName::new(namespace.clone(), target.name.clone());
        let targets = targets.iter().enumerate();
        targets.map(|(at, t)| (format!("spec.targetRefs[{at}]"), service(t))).collect()
    };
    match spec {
        Spec::HttpRoute(_)
        | Spec::GrpcRoute(_)
        | Spec::TcpRoute(_)
        | Spec::TlsRoute(_)
        | Spec::UdpRoute(_) => {
            let rules = spec.backends().into_iter().enumerate();
            let of_rules = rules.flat_map(|(at, of_rule)| backends(at, of_rule));
            let mirrors = spec.mirrors().into_iter().map(|(at, it)| (at, it.service(namespace)));
            spec.parents().iter().enumerate().map(parent).chain(of_rules).chain(mirrors).collect()
        }
        Spec::FailoverPolicy(spec) => targets(&spec.target_refs),
        Spec::AccessPolicy(spec) => targets(&spec.target_refs),
        Spec::TrafficPolicy(spec) => {
            let fallback =
                spec.fallback.as_ref().and_then(|fallback| fallback.backend_ref.as_ref());
            let fallback = fallback.map(|it| ServiceName::new(namespace.clone(), it.name.clone()));
            let fallback = fallback.map(|it| ("spec.fallback.backendRef".to_owned(), it));
            targets(&spec.target_refs).into_iter().chain(fallback).collect()
        }
        Spec::Cluster(_) | Spec::JoinToken(_) | Spec::Workspace(_) | Spec::ServiceExport(_) => {
            Vec::new()
        }
    }
}

/// The clusters that an object refers to, each with its field path.
pub(super) fn cluster_refs(spec: &Spec) -> Vec<(String, &ClusterName)> {
    let listed = |field: &'static str, clusters| with_paths(format!("spec.{field}"), clusters);
    match spec {
        Spec::ServiceExport(spec) => listed("clusters", &spec.clusters),
        Spec::FailoverPolicy(spec) => listed("order", &spec.order),
        Spec::AccessPolicy(_) | Spec::TrafficPolicy(_) => {
            let sources = sources(spec).into_iter();
            sources.flat_map(|(at, s)| with_paths(format!("{at}.clusters"), &s.clusters)).collect()
        }
        Spec::HttpRoute(_)
        | Spec::GrpcRoute(_)
        | Spec::TcpRoute(_)
        | Spec::TlsRoute(_)
        | Spec::UdpRoute(_) => backend_clusters(spec.backends()),
        Spec::Cluster(_) | Spec::JoinToken(_) | Spec::Workspace(_) => Vec::new(),
    }
}

/// The clusters that a route's backends name.
fn backend_clusters(rules: Vec<&[BackendRef]>) -> Vec<(String, &ClusterName)> {
    let backends = rules.into_iter().enumerate().flat_map(|(rule, backends)| {
        let backends = backends.iter().enumerate();
        backends.filter_map(move |(at, backend)| {
            let field = format!("spec.rules[{rule}].backendRefs[{at}].cluster");
            backend.cluster.as_ref().map(|cluster| (field, cluster))
        })
    });
    backends.collect()
}

pub(super) fn workspace_refs(spec: &Spec) -> Vec<(String, &ResourceName)> {
    let sources = sources(spec).into_iter();
    sources.flat_map(|(at, s)| with_paths(format!("{at}.workspaces"), &s.workspaces)).collect()
}

/// A policy's `from` entries, each with its field path.
fn sources(spec: &Spec) -> Vec<(String, &AccessSource)> {
    match spec {
        Spec::AccessPolicy(spec) => {
            let rules = spec.rules.iter().enumerate();
            let sources = rules.flat_map(|(rule, of)| {
                let sources = of.from.iter().enumerate();
                sources.map(move |(at, source)| (format!("spec.rules[{rule}].from[{at}]"), source))
            });
            sources.collect()
        }
        Spec::TrafficPolicy(spec) => spec.sources(),
        Spec::HttpRoute(_)
        | Spec::GrpcRoute(_)
        | Spec::TcpRoute(_)
        | Spec::TlsRoute(_)
        | Spec::UdpRoute(_)
        | Spec::FailoverPolicy(_)
        | Spec::Cluster(_)
        | Spec::JoinToken(_)
        | Spec::Workspace(_)
        | Spec::ServiceExport(_) => Vec::new(),
    }
}

fn with_paths<T>(field: String, names: &[T]) -> Vec<(String, &T)> {
    names.iter().enumerate().map(|(at, name)| (format!("{field}[{at}]"), name)).collect()
}
