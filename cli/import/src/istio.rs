//! Converts Istio's networking and security objects.

mod access;
mod destination;
mod gateway;
mod mesh;
mod route;
mod service_entry;

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, Namespace, Timestamp};

use crate::input::{Object, SourceDocument};
use crate::output::{Conversion, Output};
use crate::report::Rename;
use mesh::Mesh;

/// What Istio's objects do not say about their mesh.
#[derive(Debug, Clone)]
pub struct IstioOptions {
    /// For objects without one.
    pub namespace: Namespace,
    /// The namespace whose policies apply to the whole mesh.
    pub root_namespace: Namespace,
    /// The clusters whose workloads the mesh's principals stand for.
    pub clusters: Vec<ClusterName>,
    /// The mesh's trust domains besides `cluster.local`.
    pub trust_domains: Vec<String>,
    /// Whether the input has every Service, as when it comes from a cluster.
    pub has_all_services: bool,
    pub now: Timestamp,
}

const KINDS: [&str; 7] = [
    "VirtualService",
    "DestinationRule",
    "Gateway",
    "ServiceEntry",
    "AuthorizationPolicy",
    "RequestAuthentication",
    "PeerAuthentication",
];

pub fn convert_istio(documents: &[SourceDocument], options: &IstioOptions) -> Conversion {
    let objects: Vec<_> = documents.iter().map(|it| Object::read(it, &options.namespace)).collect();
    let mut output = Output::default();
    let mut mesh = Mesh::new(options);
    let mut own = Vec::new();
    for object in &objects {
        if !mesh.inventory.add(object) && is_convertible(object, &mut output) {
            own.push(object);
        }
    }
    own.sort_by_cached_key(|object| object.creation_order());
    let of_kind = |kind: &'static str| own.iter().copied().filter(move |it| it.kind == kind);
    of_kind("ServiceEntry").for_each(|it| service_entry::convert(it, &mut mesh, &mut output));
    of_kind("DestinationRule").for_each(|it| destination::convert(it, &mut mesh, &mut output));
    mesh.gateways = of_kind("Gateway").filter_map(gateway::read).collect();
    let routes: Vec<_> = of_kind("VirtualService").map(|it| route::read(it, &mut mesh)).collect();
    // Policies need every service that routes name, and decide which Gateways may be written.
    access::convert(&own, &mut mesh, &mut output);
    mesh.gateways.retain(|gateway| gateway::write(gateway, &mut output));
    let gateways: Vec<_> = of_kind("Gateway").collect();
    route::write(&routes, &gateways, &mut mesh, &mut output);
    add_renames(&mesh, &mut output);
    output.finish(&objects)
}

fn is_convertible(object: &Object<'_>, output: &mut Output) -> bool {
    let is_istio = object.group.ends_with(".istio.io");
    let is_known = KINDS.contains(&object.kind.as_str());
    let is_extension = matches!(object.kind.as_str(), "EnvoyFilter" | "WasmPlugin");
    if is_istio && (is_known || is_extension) && !object.root.is_refused() {
        let annotations = object.annotations().entries();
        let harmless = annotations.iter().filter(|(key, _)| !key.contains("istio.io"));
        harmless.for_each(|(_, value)| value.accept());
        return true;
    }
    let may_be_policy = object.root.is_refused()
        || object.group == "security.istio.io"
        || (is_known && object.kind != "Gateway");
    if may_be_policy {
        object.root.refuse("this is not a valid `apiVersion` and `kind` of Istio");
        let file = &object.document.file;
        let error = format!("`{file}` has an invalid object, which may be a policy; correct it");
        output.report.errors.push(error);
    } else if is_istio || object.group == "gateway.networking.k8s.io" {
        object.root.refuse("this kind is not converted");
    } else {
        object.root.leave_out("this is not an object of Istio, and is left out");
    }
    false
}

fn add_renames(mesh: &Mesh<'_>, output: &mut Output) {
    let external: BTreeSet<_> = mesh.external.values().collect();
    for (service, callers) in mesh.affected.iter().filter(|(it, _)| !external.contains(it)) {
        let host = format!("{}.{}.svc", service.name, service.namespace);
        output.report.renames.push(Rename {
            from: format!("{host}.cluster.local"),
            to: format!("{host}.clusterset.local"),
            callers: callers.iter().cloned().collect(),
        });
    }
    if !output.report.renames.is_empty() {
        output.note("no ServiceExport is written; export the services after you apply the result");
    }
}
