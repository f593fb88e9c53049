//! The two real clusters, each with an agent, a gateway and a DNS proxy in processes of their own.

use serde_json::{Value, json};

use super::control_plane::ControlPlane;
use super::plan::{self, CALLER, Plan, SERVER};
use super::process::{Launcher, Process};

/// The port of every real service and endpoint.
pub(crate) const PORT: u16 = 8080;
/// The port on which the origin listens for all endpoints.
pub(crate) const ORIGIN_PORT: u16 = 8081;

pub(crate) struct RealClusters {
    pub(crate) calling_gateway: Process,
    _others: Vec<Process>,
}

pub(crate) fn address(cluster: usize, port: u16) -> String {
    format!("127.0.2.{}:{port}", cluster + 1)
}

impl RealClusters {
    pub(crate) async fn start(
        launcher: &Launcher,
        control_plane: &ControlPlane,
        plan: &Plan,
    ) -> anyhow::Result<Self> {
        let mut others = Vec::new();
        let exports: Vec<Value> = plan.real_services().map(|it| export(plan, it)).collect();
        for (cluster, services) in [(SERVER, exports), (CALLER, Vec::new())] {
            let token = control_plane.add_cluster(cluster).await?;
            others.extend(start_cluster(launcher, cluster, &token, &services)?);
        }
        let calling_gateway = others.pop().expect("the caller's gateway is started last");
        Ok(Self { calling_gateway, _others: others })
    }
}

fn export(plan: &Plan, number: usize) -> Value {
    let name = plan::service_name(number);
    let endpoint = |at: usize| {
        let address = format!("127.{}.{}.{}", 10 + number / 256, number % 256, at + 1);
        json!({ "address": address })
    };
    json!({
        "namespace": name.namespace,
        "name": name.name,
        "export": true,
        // At the default interval, 5,000 checks would take a quarter of two cores from the nodes.
        "check": { "type": "tcp", "interval": "30s" },
        "ports": [{ "port": PORT, "targetPort": ORIGIN_PORT, "protocol": "http" }],
        "endpoints": (0..plan.endpoints_per_service()).map(endpoint).collect::<Vec<_>>(),
    })
}

fn start_cluster(
    launcher: &Launcher,
    cluster: usize,
    token: &str,
    services: &[Value],
) -> anyhow::Result<[Process; 3]> {
    let name = plan::cluster_name(cluster);
    let home = launcher.directory.join(name.as_str());
    std::fs::create_dir(&home)?;
    let registry = json!({ "allowLoopback": true, "services": services });
    std::fs::write(home.join("registry.yaml"), registry.to_string())?;
    std::fs::write(home.join("token"), token)?;
    let socket = home.join("agent.sock");
    let agent = json!({
        "dataFolder": home.join("agent"),
        "registry": { "static": home.join("registry.yaml") },
        "socket": socket,
        "tokenFile": home.join("token"),
        "listen": address(cluster, 9905),
        "admin": address(cluster, 9902),
    });
    let dns = json!({
        "id": "dns",
        "dataFolder": home.join("dns"),
        "agentSocket": socket,
        "listen": [address(cluster, 5353)],
        "upstreams": [],
        "admin": address(cluster, 9904),
    });
    let gateway = json!({
        "id": "gateway",
        "dataFolder": home.join("gateway"),
        "agentSocket": socket,
        "accessLog": "off",
        "tunnel": { "listen": address(cluster, 7443) },
        "admin": address(cluster, 9903),
    });
    let start = |role, config| launcher.start(role, &format!("{name}-{role}"), config);
    Ok([start("agent", &agent)?, start("dns", &dns)?, start("gateway", &gateway)?])
}
