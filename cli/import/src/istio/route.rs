//! VirtualService to routes, between services and at an edge.

mod fault;
mod filters;
mod hosts;
mod http;
mod parent;
mod shared;
mod source;
mod stream;

use std::collections::BTreeSet;

use super::access::gateway_pods;
use super::mesh::{Listener, Mesh, NOT_A_SERVICE, NOT_EXPORTED, is_exported};
use crate::input::{Field, Object};
use crate::inventory::ServiceKey;
use crate::matches::covers_host;
use crate::output::{Output, import_ref};
use hosts::Attachment;
use parent::{Parent, UNUSED};
use source::{MESH, Source};

pub(super) struct VirtualService<'a> {
    object: &'a Object<'a>,
    /// The services whose callers in the mesh it routes.
    services: Vec<(Field<'a>, ServiceKey)>,
    hosts: Vec<String>,
    /// Each Gateway's `NAMESPACE/NAME`.
    gateways: Vec<(Field<'a>, String)>,
}

impl VirtualService<'_> {
    /// The hosts that it has on a server with the host `own`.
    fn hosts_within<'s>(&'s self, own: &'s str) -> impl Iterator<Item = &'s str> {
        self.hosts.iter().filter_map(move |host| {
            let narrower = if covers_host(own, host) { host.as_str() } else { own };
            covers_host(host, narrower).then_some(narrower)
        })
    }
}

/// Reads the hosts and gateways, and makes every service that the object names known.
pub(super) fn read<'a>(object: &'a Object<'a>, mesh: &mut Mesh<'_>) -> VirtualService<'a> {
    let spec = object.spec();
    let named = spec.get("gateways").items();
    let is_default = named.is_empty() && !spec.get("gateways").is_refused();
    let named = named.into_iter().filter_map(|it| Some((it, source::resolve(&it.text()?, object))));
    let (in_mesh, gateways): (Vec<_>, Vec<_>) = named.partition(|it| it.1 == MESH);
    let (mut services, mut hosts) = (Vec::new(), Vec::new());
    for field in spec.get("hosts").items() {
        let Some(host) = field.text() else { continue };
        if is_default || !in_mesh.is_empty() {
            match mesh.resolve(&host, &object.namespace) {
                Some(service) => services.push((field, service)),
                None if gateways.is_empty() => field.refuse(NOT_A_SERVICE),
                None => field.approximate("applies only at the Gateway"),
            }
        }
        hosts.push(host.to_lowercase());
    }
    for rule in ["http", "tcp", "tls"].into_iter().flat_map(|key| spec.get(key).items()) {
        let destinations = rule.get("route").items().into_iter().map(|it| it.get("destination"));
        for destination in destinations.chain([rule.get("mirror")]) {
            mesh.service(destination.get("host"), &object.namespace);
        }
    }
    VirtualService { object, services, hosts, gateways }
}

/// `routes` has the older first. `gateways` includes those that are not written.
pub(super) fn write<'a>(
    routes: &[VirtualService<'a>],
    gateways: &[&'a Object<'a>],
    mesh: &mut Mesh<'_>,
    output: &mut Output,
) {
    let mut attachments = Vec::new();
    for route in routes {
        let object = route.object;
        let mut parents = service_parents(route, mesh, output);
        let mut sources = Vec::new();
        for parent in &parents {
            let known = parent.service.as_ref().and_then(|it| mesh.inventory.services.get(it));
            let ports: Vec<_> = known.iter().flat_map(|it| &it.ports).map(|it| it.1).collect();
            let source = Source::new(object, MESH, &ports);
            http::write(parent, &[&source], false, mesh, output);
            sources.push(source);
        }
        let mut own = attach(route, mesh);
        let mut refs = Vec::new();
        for attachment in &own {
            if !refs.contains(&attachment.listener) {
                refs.push(attachment.listener.clone());
            }
        }
        if !refs.is_empty() && !object.spec().get("exportTo").is_refused() {
            parents.push(Parent { object, service: None, hostnames: Vec::new(), refs });
        }
        for key in ["http", "tcp", "tls"].into_iter().filter(|_| parents.is_empty()) {
            if key != "http" || own.is_empty() {
                object.spec().get(key).refuse(UNUSED);
            }
        }
        stream::write(&parents, "tcp", mesh, output);
        stream::write(&parents, "tls", mesh, output);
        own.retain(|it| matches!(it.listener.1, Some(("HTTP" | "HTTPS", _))));
        own.retain(|it| !it.source.rules().is_empty());
        sources.extend(own.iter().map(|it| it.source.clone()));
        let used: BTreeSet<_> = sources.iter().flat_map(Source::rules).map(|it| it.0).collect();
        let rules = object.spec().get("http").items().into_iter().enumerate();
        rules.filter(|it| !used.contains(&it.0)).for_each(|it| it.1.refuse(UNUSED));
        attachments.extend(own);
    }
    let foreign = shared::separate(gateways, routes, &attachments, mesh, output);
    attachments.extend(foreign);
    attachments.sort_by_cached_key(|it| {
        routes.iter().position(|route| std::ptr::eq(route.object, it.source.object))
    });
    hosts::write(&attachments, mesh, output);
}

fn service_parents<'a>(
    route: &VirtualService<'a>,
    mesh: &mut Mesh<'_>,
    output: &mut Output,
) -> Vec<Parent<'a>> {
    let object = route.object;
    let rejects = |rule: Field<'_>| {
        rule.get("directResponse").exists() || fault::aborts_all(rule.get("fault"))
    };
    let mut parents = Vec::new();
    for (field, service) in &route.services {
        if !is_exported(object, &service.namespace) {
            field.refuse(NOT_EXPORTED);
        } else if mesh.routed.insert(service.clone()) {
            mesh.affect(service);
            let refs = vec![(import_ref(&service.name), None)];
            parents.push(Parent {
                object,
                service: Some(service.clone()),
                hostnames: vec![],
                refs,
            });
            continue;
        }
        field.refuse(format!("another VirtualService routes `{service}`; keep one"));
        let is_private = !is_exported(object, "*");
        if is_private && object.spec().get("http").items().into_iter().any(rejects) {
            output.report.errors.push(format!(
                "{} rejects calls to `{service}` only from its `exportTo` namespaces; replace it \
                 with an AuthorizationPolicy",
                object.title()
            ));
        }
    }
    parents
}

fn attach<'a>(route: &VirtualService<'a>, mesh: &Mesh<'_>) -> Vec<Attachment<'a>> {
    let object = route.object;
    let mut attachments = Vec::new();
    for (field, name) in &route.gateways {
        let Some(gateway) = mesh.gateways.iter().find(|it| source::key(it.object) == *name) else {
            field.refuse("this Gateway is not in the input, or is not written");
            continue;
        };
        let pods = if gateway.selector.is_empty() { vec![] } else { gateway_pods(gateway, mesh) };
        let assumed = pods.is_empty().then_some(mesh.options.root_namespace.as_str());
        let mut homes = pods.iter().map(|it| it.0.as_str()).chain(assumed);
        if let Some(home) = homes.find(|it| !is_exported(object, it)) {
            object.spec().get("exportTo").refuse(format!(
                "lacks `{home}`, where the Gateway's pods are taken to run, so its rules have no \
                 backend at the edge"
            ));
        }
        let admits = |it: &&Listener| {
            !(it.tls.redirects && it.protocol == "HTTP")
                && it.namespace.as_ref().is_none_or(|only| *only == object.namespace)
        };
        for it in gateway.listeners.iter().filter(admits) {
            let source = Source::new(object, name, &[it.port]);
            for host in route.hosts_within(it.hostname.as_deref().unwrap_or("*")) {
                let listener = (gateway.reference(it), Some((it.protocol, it.port)));
                attachments.push(Attachment {
                    source: source.clone(),
                    listener,
                    host: host.into(),
                });
            }
        }
    }
    attachments
}
