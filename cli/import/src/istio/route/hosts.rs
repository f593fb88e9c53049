//! The `http` rules of VirtualServices at an edge.
//!
//! Istio gives a request to the most specific host alone, and merges the VirtualServices of that
//! host. An edge goes on to wider hosts, and orders routes by precedence.

use std::collections::{BTreeMap, BTreeSet};

use super::http;
use super::parent::{Parent, ParentRef};
use super::source::Source;
use crate::istio::mesh::Mesh;
use crate::limits;
use crate::matches::covers_host;
use crate::output::Output;

/// A listener that serves one host of a VirtualService.
pub(super) struct Attachment<'a> {
    pub(super) source: Source<'a>,
    pub(super) listener: ParentRef,
    /// The narrower of the listener's host and the VirtualService's.
    pub(super) host: String,
}

/// `attachments` are those of HTTP and HTTPS listeners, in the order in which Istio merges them.
pub(super) fn write(attachments: &[Attachment<'_>], mesh: &mut Mesh<'_>, output: &mut Output) {
    let (mut all, mut listeners) = (Vec::<&Source<'_>>::new(), Vec::<&ParentRef>::new());
    let mut sources: BTreeMap<(&str, usize), BTreeSet<usize>> = BTreeMap::new();
    for Attachment { source, listener, host } in attachments {
        let key = (host.as_str(), index_of(&mut listeners, listener));
        sources.entry(key).or_default().insert(index_of(&mut all, source));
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
        let own: Vec<_> = own.iter().map(|at| all[*at]).collect();
        let Some(first) = own.iter().find(|it| !it.is_foreign) else { continue };
        for hostnames in hostnames.chunks(limits::ROUTE_HOSTNAMES_MAX) {
            let hostnames = if is_any { Vec::new() } else { hostnames.to_vec() };
            let refs = refs.iter().map(|at| listeners[*at].clone()).collect();
            let parent = Parent { object: first.object, service: None, hostnames, refs };
            http::write(&parent, &own, has_wider, mesh, output);
        }
    }
}

/// Adds the item if it is new.
fn index_of<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    items.iter().position(|it| *it == item).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}
