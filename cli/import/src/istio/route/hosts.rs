//! The `http` rules of VirtualServices at an edge.
//!
//! Istio gives a request to the most specific host alone, and merges the VirtualServices of that
//! host. An edge goes on to wider hosts, and orders routes by precedence.

use std::collections::{BTreeMap, BTreeSet};

use super::http;
use super::parent::{Parent, ParentRef};
use crate::input::Object;
use crate::istio::mesh::Mesh;
use crate::limits;
use crate::matches::covers_host;
use crate::output::Output;

/// A listener that serves one host of a VirtualService.
pub(super) struct Attachment<'a> {
    pub(super) object: &'a Object<'a>,
    pub(super) listener: ParentRef,
    /// The narrower of the listener's host and the VirtualService's.
    pub(super) host: String,
}

/// `attachments` are in the order in which Istio merges their VirtualServices.
pub(super) fn write(attachments: &[Attachment<'_>], mesh: &mut Mesh<'_>, output: &mut Output) {
    let (mut objects, mut listeners) = (Vec::<&Object<'_>>::new(), Vec::<&ParentRef>::new());
    let mut sources: BTreeMap<(&str, usize), BTreeSet<usize>> = BTreeMap::new();
    for Attachment { object, listener, host } in attachments {
        let is_http = matches!(listener.1, Some(("HTTP" | "HTTPS", _)));
        if is_http && !object.spec().get("http").items().is_empty() {
            let key = (host.as_str(), index_of(&mut listeners, listener, |it| *it == listener));
            let source = index_of(&mut objects, *object, |it| std::ptr::eq(*it, *object));
            sources.entry(key).or_default().insert(source);
        }
    }
    let mut hosts: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for ((host, listener), own) in &sources {
        let has_wider =
            sources.keys().any(|(it, on)| on == listener && it != host && covers_host(it, host));
        hosts.entry((own, has_wider, *host)).or_default().push(*listener);
    }
    let mut routes: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for ((own, has_wider, host), refs) in hosts {
        routes.entry((own, has_wider, host == "*", refs)).or_default().push(host.to_owned());
    }
    for ((own, has_wider, is_any, refs), hostnames) in routes {
        let own: Vec<_> = own.iter().map(|at| objects[*at]).collect();
        for hostnames in hostnames.chunks(limits::ROUTE_HOSTNAMES_MAX) {
            let hostnames = if is_any { Vec::new() } else { hostnames.to_vec() };
            let refs = refs.iter().map(|at| listeners[*at].clone()).collect();
            let parent = Parent { object: own[0], service: None, hostnames, refs };
            http::write(&parent, &own, has_wider, mesh, output);
        }
    }
}

/// Adds the item if it is new.
fn index_of<T>(items: &mut Vec<T>, item: T, is_same: impl Fn(&T) -> bool) -> usize {
    items.iter().position(is_same).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}
