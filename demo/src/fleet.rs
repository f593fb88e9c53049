//! The configuration of the further machines of `vms`: a second gateway machine, and a host.
//!
//! They need network namespaces, because every machine listens on the same virtual IPs.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Result;
use serde_json::{Value, json};

use super::config_files::{DemoFiles, NAMESPACE, gateway_id, write};
use super::limits::GATEWAY_WORKERS;
use super::plan::{
    AddressPlan, BOOKSTORE_PORT, FLEET, GATEWAY_ADMIN_PORT, GATEWAY_HOSTS, Guest, HOST,
    SECOND_MACHINE,
};
use super::process::{ProcessSpec, ReadinessProbe};

/// The host's service, and the account of its callers.
pub(crate) const HOST_SERVICE: &str = "archive";

/// Writes the configuration of both machines, and returns their processes.
pub(crate) fn prepare(files: &DemoFiles, plan: AddressPlan) -> Result<[ProcessSpec; 3]> {
    let node = |machine: Guest, config: Value| {
        let place = machine.location();
        let path = files.config_path(&place.to_string());
        let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, GATEWAY_ADMIN_PORT));
        let arguments = ["node", "--config", &path.display().to_string()];
        let ready = ReadinessProbe::Http(admin, "/readyz");
        write(&path, &config)?;
        anyhow::Ok(ProcessSpec::new(&place.to_string(), &place, &arguments, ready))
    };
    let second = node(SECOND_MACHINE, gateway_machine(files, plan)?)?;
    Ok([second, node(HOST, host(files)?)?, host_server()])
}

fn gateway_machine(files: &DemoFiles, plan: AddressPlan) -> Result<Value> {
    let name = SECOND_MACHINE.location().to_string();
    let data = files.data_dir(&name);
    // The path of a Unix socket must be short.
    let socket = files.agent_socket_path("vms2");
    // It learns the fleet's services from the first machine.
    let registry = files.config_path(&format!("{name}.registry"));
    write(&registry, &json!({ "services": [] }))?;
    let mut config = json!({
        "agent": {
            "id": SECOND_MACHINE.name,
            "dataFolder": data.join("agent"),
            "registry": { "static": registry },
            "socket": socket,
            "tokenFile": files.join_token_path(SECOND_MACHINE.name),
            "fleet": { "address": plan.workload_ip(FLEET, SECOND_MACHINE.host) },
        },
        "gateway": {
            "id": gateway_id(GATEWAY_HOSTS[1]),
            "dataFolder": data.join("gateway"),
            "agentSocket": socket,
            "tunnel": { "listen": plan.tunnel(FLEET, GATEWAY_HOSTS[1]) },
            "workers": GATEWAY_WORKERS,
        },
        "dns": {
            "id": "dns-2",
            "dataFolder": data.join("dns"),
            "agentSocket": socket,
            "listen": ["127.0.0.1:53"],
            "upstreams": [],
        },
    });
    files.add_tracing(&mut config["gateway"]);
    Ok(config)
}

fn host(files: &DemoFiles) -> Result<Value> {
    let name = HOST.location().to_string();
    let workloads = files.config_path(&format!("{name}.workloads"));
    let caller = json!({ "user": "*", "namespace": NAMESPACE, "account": HOST_SERVICE });
    let service = json!({
        "namespace": NAMESPACE,
        "name": HOST_SERVICE,
        "export": true,
        "ports": [{ "name": "http", "port": BOOKSTORE_PORT, "protocol": "http" }],
    });
    write(&workloads, &json!({ "callers": [caller], "services": [service] }))?;
    Ok(json!({
        "host": {
            "id": HOST.name,
            "dataFolder": files.data_dir(&name),
            "tokenFile": files.join_token_path(HOST.name),
            "workloads": workloads,
            "dns": { "listen": ["127.0.0.1:53"], "upstreams": [] },
        },
    }))
}

/// A copy of `details` that listens only on the host's loopback.
fn host_server() -> ProcessSpec {
    let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, BOOKSTORE_PORT));
    let address = listen.to_string();
    let instance = format!("{HOST_SERVICE}-1");
    let mut arguments = vec!["demo", "app", "details", "--listen", &address];
    arguments.extend(["--cluster", FLEET.name(), "--instance", &instance]);
    let ready = ReadinessProbe::Http(listen, "/health");
    ProcessSpec::new(&format!("{FLEET}.{instance}"), &HOST.location(), &arguments, ready)
}
