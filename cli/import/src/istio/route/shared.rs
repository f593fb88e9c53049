//! Servers that share a port of the same pods.
//!
//! Istio gives such a port one table of hosts, whereas each converted listener has its own. A
//! listener must not serve the requests that Istio gave to another.

use std::collections::BTreeSet;

use serde_json::json;

use super::VirtualService;
use super::hosts::Attachment;
use super::source::{self, Source};
use crate::input::{Labels, Object};
use crate::inventory::{conflicts, is_subset};
use crate::istio::mesh::{IstioGateway, Mesh};
use crate::matches::covers_host;
use crate::output::{Draft, Output};

/// A host on a port of a Gateway, which need not be written.
struct Claim<'a> {
    gateway: &'a Object<'a>,
    selector: Labels,
    port: u64,
    host: String,
    /// `None` if the server itself redirects, passes through or asks for client certificates.
    source: Option<Source<'a>>,
}

fn claims<'a>(gateway: &'a Object<'a>, routes: &[VirtualService<'a>]) -> Vec<Claim<'a>> {
    let (mut claims, key) = (Vec::new(), source::key(gateway));
    let selector = gateway.spec().get("selector").labels();
    let is_bound = |route: &&VirtualService<'_>| route.gateways.iter().any(|it| it.1 == key);
    for server in gateway.spec().get("servers").items() {
        let Some(port) = server.get("port").get("number").number() else { continue };
        let tls = server.get("tls");
        let redirects = tls.get("httpsRedirect").flag() == Some(true);
        let is_reserved = tls.get("mode").text().map_or(redirects, |it| it != "SIMPLE");
        let mut add = |host: &str, source| {
            let (selector, host) = (selector.clone(), host.to_owned());
            claims.push(Claim { gateway, selector, port, host, source });
        };
        for text in server.get("hosts").texts().iter().map(|it| it.to_lowercase()) {
            let (only, own) = text.split_once('/').unwrap_or(("*", &text));
            if is_reserved {
                add(own, None);
                continue;
            }
            let only = if only == "." { gateway.namespace.as_str() } else { only };
            let is_admitted = |it: &&VirtualService<'_>| only == "*" || only == it.object.namespace;
            for route in routes.iter().filter(is_bound).filter(is_admitted) {
                let mut source = Source::new(route.object, &key, &[port]);
                source.is_foreign = true;
                if !source.rules().is_empty() {
                    route.hosts_within(own).for_each(|host| add(host, Some(source.clone())));
                }
            }
        }
    }
    claims
}

/// Closes the hosts that only other listeners have, and returns the VirtualServices that share a
/// host with a listener's own.
pub(super) fn separate<'a>(
    gateways: &[&'a Object<'a>],
    routes: &[VirtualService<'a>],
    attachments: &[Attachment<'a>],
    mesh: &Mesh<'_>,
    output: &mut Output,
) -> Vec<Attachment<'a>> {
    let (mut foreign, mut closed) = (Vec::new(), BTreeSet::new());
    for claim in gateways.iter().flat_map(|it| claims(it, routes)) {
        let (host, other) = (&claim.host, claim.gateway.title());
        for gateway in mesh.gateways.iter().filter(|it| may_share_pods(it, &claim, mesh)) {
            let own = serving(gateway, &claim, attachments);
            let is_own = |it: &&Attachment<'_>| {
                claim.source.as_ref().is_some_and(|of| std::ptr::eq(of.object, it.source.object))
            };
            let narrowest = own.iter().max_by_key(|it| (it.host == *host, it.host.len()));
            let Some(first) = narrowest else { continue };
            if own.iter().filter(|it| it.host == first.host).any(is_own) {
                continue;
            }
            let (object, listener) = (first.source.object, first.listener.clone());
            let place = format!("`{host}` on port {} of {}", claim.port, gateway.object.title());
            let hosts = object.spec().get("hosts");
            if first.host != *host {
                hosts.approximate(format!("{place} gets status 500, because {other} has it"));
                if closed.insert((listener.0.to_string(), host.clone())) {
                    let spec =
                        json!({ "parentRefs": [listener.0], "hostnames": [host], "rules": [{}] });
                    let name = format!("{}-unmatched", object.name);
                    output.add_or_fail(&Draft::edge("HTTPRoute", &object.namespace, &name, spec));
                }
            } else if let Some(source) = claim.source.clone() {
                let title = source.object.title();
                hosts.approximate(format!("{place} gives status 500 to the requests of {title}"));
                foreign.push(Attachment { source, listener, host: host.clone() });
            } else {
                let error = format!("{place} would lose the `tls` settings of {other}; keep one");
                output.report.errors.push(error);
            }
        }
    }
    foreign
}

/// The attachments through which the converted Gateway would serve the claimed host.
fn serving<'l, 'a>(
    gateway: &IstioGateway<'_>,
    claim: &Claim<'_>,
    attachments: &'l [Attachment<'a>],
) -> Vec<&'l Attachment<'a>> {
    let listeners = gateway.listeners.iter().filter(|it| it.port == claim.port);
    let named = listeners.map(|it| (it.hostname.as_deref().unwrap_or("*"), it));
    let covering = named.filter(|it| covers_host(it.0, &claim.host));
    let listener = covering.max_by_key(|it| (it.0 == claim.host, it.0.len()));
    let Some(reference) = listener.map(|it| gateway.reference(it.1)) else { return Vec::new() };
    let serves =
        |it: &&Attachment<'_>| it.listener.0 == reference && covers_host(&it.host, &claim.host);
    attachments.iter().filter(serves).collect()
}

fn may_share_pods(gateway: &IstioGateway<'_>, claim: &Claim<'_>, mesh: &Mesh<'_>) -> bool {
    let (one, other) = (&gateway.selector, &claim.selector);
    let pods = || mesh.inventory.workloads.iter().map(|it| &it.1);
    let is_known = |selector: &Labels| pods().any(|it| is_subset(selector, it));
    match is_known(one) && is_known(other) {
        true => pods().any(|it| is_subset(one, it) && is_subset(other, it)),
        false => !conflicts(one, other),
    }
}
