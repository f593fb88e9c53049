//! The demo's edge gateways: one Gateway, served in two clusters, that leads to `productpage`.
//!
//! The host's listener forwards to the first edge that accepts, as a global load balancer would.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::config_files::{DemoFiles, NAMESPACE, write};
use super::federation::DemoFederation;
use super::limits::GATEWAY_WORKERS;
use super::plan::{AddressPlan, BOOKSTORE_PORT, DemoSite, EDGE_PORT};
use super::process::ReadinessProbe;

pub(crate) const SITES: [DemoSite; 2] = [DemoSite::East, DemoSite::West];
const GATEWAY: &str = "public";
/// The bookstore's usual port on the host, so that a browser's tab outlives a restart of the demo.
const HOST_PORT: u16 = 7680;

/// Opens the host's listener. Without `chosen`, a busy port is no error: demos may run in parallel.
pub(crate) fn listen(chosen: Option<SocketAddr>) -> Result<TcpListener> {
    let on_loopback = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let addresses = chosen.map_or_else(|| [HOST_PORT, 0].map(on_loopback).to_vec(), |it| vec![it]);
    TcpListener::bind(&addresses[..]).with_context(|| {
        format!("could not listen on {} for the bookstore; use `--edge`", addresses[0])
    })
}

/// Starts the edges, and waits until they serve. The agents must run.
pub(crate) async fn start(federation: &mut DemoFederation) -> Result<()> {
    let plan = federation.plan;
    let names = SITES.map(|site| format!("{site}.edge"));
    for (site, name) in SITES.into_iter().zip(&names) {
        write(&federation.files.config_path(name), &config(&federation.files, plan, site))?;
        let admin = ReadinessProbe::Http(plan.edge_admin(site), "/readyz");
        let spec = federation.server_spec("edge", name, site, admin);
        federation.supervisor.launch(spec)?;
    }
    for name in &names {
        federation.supervisor.wait_ready(name).await?;
    }
    Ok(())
}

/// Writes the Gateway and its route. Both agents read the same directory.
pub(crate) fn write_objects(files: &DemoFiles) -> Result<()> {
    let object = |kind: &str, name: &str, spec: Value| {
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1",
            "kind": kind,
            "metadata": { "namespace": NAMESPACE, "name": name },
            "spec": spec,
        })
    };
    let listener = json!({ "name": "http", "port": EDGE_PORT, "protocol": "HTTP" });
    let gateway = json!({ "gatewayClassName": "rialto", "listeners": [listener] });
    let backend = json!({
        "group": "multicluster.x-k8s.io",
        "kind": "ServiceImport",
        "name": "productpage",
        "port": BOOKSTORE_PORT,
    });
    let route =
        json!({ "parentRefs": [{ "name": GATEWAY }], "rules": [{ "backendRefs": [backend] }] });
    let mut gateway = object("Gateway", GATEWAY, gateway);
    gateway["metadata"]["annotations"] = json!({ "edge.rialto.dev/health-path": "/healthz" });
    write(&files.edge_objects_dir().join("gateway.yaml"), &gateway)?;
    write(&files.edge_objects_dir().join("route.yaml"), &object("HTTPRoute", "bookstore", route))
}

fn config(files: &DemoFiles, plan: AddressPlan, site: DemoSite) -> Value {
    let address = plan.edge(site).ip();
    let mut config = json!({
        "id": "edge",
        "gateway": format!("{NAMESPACE}/{GATEWAY}"),
        "dataFolder": files.data_dir(&format!("{site}.edge")),
        "agentSocket": files.agent_socket_path(site.name()),
        "addresses": [address],
        "tunnel": { "source": address },
        "admin": plan.edge_admin(site),
        "workers": GATEWAY_WORKERS,
        // The host's listener checks no health path, so there is nobody to wait for.
        "handoverTimeMax": "0s",
    });
    files.add_tracing(&mut config);
    config
}

pub(crate) fn instructions(outside: SocketAddr) -> String {
    format!(
        "The bookstore, through the edge gateways; it stays up after `rialto demo kill east`:\n\n\
         http://{outside}/\n\n"
    )
}

#[cfg(test)]
mod tests;
