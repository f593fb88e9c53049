//! Writes the demo's server configuration files and each cluster's service registry.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::limits::GATEWAY_WORKERS;
use super::plan::{
    AddressPlan, App, BILLING_PORT, BOOKSTORE_PORT, BRIDGE_HOSTS, DemoSite, FLEET, Network,
    Workload, workloads,
};

pub(crate) const NAMESPACE: &str = "books";
/// The second team's namespace.
pub(crate) const BILLING_NAMESPACE: &str = "billing";

/// Locates and writes the files in one demo's directory.
#[derive(Clone, Debug)]
pub(crate) struct DemoFiles {
    dir: PathBuf,
    /// Where gateways send traces.
    pub(crate) collector: Option<String>,
    /// The Prometheus that control plane nodes query for history.
    pub(crate) prometheus: Option<SocketAddr>,
    /// The clusters whose agents serve edge gateways.
    pub(crate) edge_sites: &'static [DemoSite],
}

impl DemoFiles {
    pub(crate) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), collector: None, prometheus: None, edge_sites: &[] }
    }

    pub(crate) fn admin_token_path(&self) -> PathBuf {
        self.dir.join("admin.token")
    }

    pub(crate) fn join_token_path(&self, name: &str) -> PathBuf {
        self.dir.join("data").join(format!("{name}.token"))
    }

    pub(crate) fn config_path(&self, name: &str) -> PathBuf {
        self.dir.join("settings").join(format!("{name}.yaml"))
    }

    pub(crate) fn resource_path(&self, name: &str) -> PathBuf {
        self.dir.join("resources").join(format!("{name}.yaml"))
    }

    pub(crate) fn log_path(&self, name: &str) -> PathBuf {
        self.dir.join("logs").join(format!("{name}.log"))
    }

    pub(crate) fn data_dir(&self, name: &str) -> PathBuf {
        self.dir.join("data").join(name)
    }

    pub(crate) fn edge_objects_dir(&self) -> PathBuf {
        self.dir.join("settings").join("edge")
    }

    pub(crate) fn write_control_plane_node(&self, plan: AddressPlan, host: u8) -> Result<()> {
        let name = bridge_name(host);
        let mut config = json!({
            "id": name,
            "federationName": "Bookstore demo",
            "listen": plan.bridge(host),
            "rest": plan.rest(host),
            "admin": plan.bridge_admin(host),
            "data": self.data_dir(&name),
        });
        if host == BRIDGE_HOSTS[0] {
            config["adminTokenFile"] = json!(self.admin_token_path());
            config["auditLog"] = json!({ "file": self.log_path("audit") });
        } else {
            config["joinTokenFile"] = json!(self.join_token_path(&name));
        }
        if let Some(address) = self.prometheus {
            config["prometheus"] = json!({ "url": format!("http://{address}") });
        }
        write(&self.config_path(&name), &config)
    }

    /// Configures an agent that joins with the named token. One that is not named after its site is
    /// an extra agent, and listens on ephemeral ports.
    pub(crate) fn write_agent(&self, plan: AddressPlan, site: DemoSite, token: &str) -> Result<()> {
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let (listen, admin) = if token == site.name() {
            (plan.agent(site), plan.agent_admin(site))
        } else {
            (anywhere, anywhere)
        };
        let registry = self.config_path(&format!("{site}.registry"));
        write(&registry, &registry_of(site, plan))?;
        let mut config = json!({
            "dataFolder": self.data_dir(&format!("{token}.agent")),
            "registry": { "static": registry },
            "socket": self.agent_socket_path(token),
            "listen": listen,
            "tokenFile": self.join_token_path(token),
            "admin": admin,
        });
        if site == FLEET {
            config["id"] = json!("machine-1");
            config["fleet"] = json!({ "address": plan.node_ip(site) });
        }
        if self.edge_sites.contains(&site) {
            let tls = self.dir.join("settings").join("tls");
            config["edge"] = json!({ "objects": self.edge_objects_dir(), "certificates": tls });
        }
        write(&self.config_path(&format!("{token}.agent")), &config)
    }

    pub(crate) fn write_gateway(&self, plan: AddressPlan, site: DemoSite, host: u8) -> Result<()> {
        let id = gateway_id(host);
        let name = format!("{site}.{id}");
        let mut config = json!({
            "id": id,
            "dataFolder": self.data_dir(&name),
            "agentSocket": self.agent_socket_path(site.name()),
            "tunnel": { "listen": plan.tunnel(site, host) },
            "admin": plan.gateway_admin(site, host),
            "workers": GATEWAY_WORKERS,
        });
        self.add_tracing(&mut config);
        write(&self.config_path(&name), &config)
    }

    /// Makes a gateway or an edge trace every request, if the demo has a collector.
    pub(crate) fn add_tracing(&self, config: &mut Value) {
        if let Some(collector) = &self.collector {
            config["otlp"] = json!({ "endpoint": collector });
            config["traceShare"] = json!(1);
        }
    }

    pub(crate) fn write_dns(&self, plan: AddressPlan, site: DemoSite) -> Result<()> {
        let name = format!("{site}.dns");
        let config = json!({
            "id": "dns",
            "dataFolder": self.data_dir(&name),
            "agentSocket": self.agent_socket_path(site.name()),
            "listen": [plan.resolver(site)],
            // The demo's networks have no route to an upstream resolver.
            "upstreams": [],
            "admin": plan.dns_admin(site),
        });
        write(&self.config_path(&name), &config)
    }

    /// Writes resources for `rialto apply` and returns the path.
    pub(crate) fn write_resources(&self, name: &str, resources: &Value) -> Result<PathBuf> {
        let path = self.resource_path(name);
        write(&path, resources)?;
        Ok(path)
    }

    pub(crate) fn agent_socket_path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.agent.sock"))
    }
}

pub(crate) fn bridge_name(host: u8) -> String {
    format!("bridge-{}", host - 10)
}

pub(crate) fn gateway_id(host: u8) -> String {
    format!("gateway-{}", host - 10)
}

/// Clusters share a virtual IP range in network namespaces, but need distinct ranges on loopback.
pub(crate) fn cluster_resource(site: DemoSite, plan: AddressPlan) -> Value {
    json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "Cluster",
        "metadata": { "name": site.name() },
        "spec": { "region": site.name(), "vipRange": plan.vip_range(site) },
    })
}

/// The registry file of a cluster: what it serves, and who its workloads are.
fn registry_of(site: DemoSite, plan: AddressPlan) -> Value {
    let mut endpoints: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for workload in workloads(site) {
        for service in services_of(workload.app) {
            let address = plan.workload_ip(site, workload.host);
            let version = if let App::Reviews(version) = workload.app { version } else { "v1" };
            let endpoint = json!({ "address": address, "labels": { "version": version } });
            endpoints.entry(service).or_default().push(endpoint);
        }
    }
    let services: Vec<_> = endpoints
        .into_iter()
        .map(|(name, endpoints)| {
            json!({
                "namespace": if name == BILLING_SERVICE { BILLING_NAMESPACE } else { NAMESPACE },
                "name": name,
                // One service is not exported, to show that other clusters cannot resolve it.
                "export": name != PRIVATE_SERVICE,
                "ports": ports_of(&name),
                "check": { "type": "http", "path": "/health", "interval": "2s", "timeout": "2s" },
                "endpoints": endpoints,
            })
        })
        .collect();
    let callers: Vec<_> = workloads(site)
        .map(|workload| {
            let address = plan.workload_ip(site, workload.host);
            json!({ "address": address, "namespace": NAMESPACE, "account": account(workload) })
        })
        .collect();
    json!({
        "allowLoopback": plan.network == Network::Loopback,
        "services": services,
        "callers": callers,
    })
}

fn ports_of(service: &str) -> Vec<Value> {
    let port =
        |protocol: &str| json!({ "name": protocol, "port": BOOKSTORE_PORT, "protocol": protocol });
    match service {
        GRPC_SERVICE => vec![port("grpc")],
        DATAGRAM_SERVICE => vec![port("http"), port("udp")],
        BILLING_SERVICE => vec![json!({
            "name": "http", "port": BOOKSTORE_PORT, "targetPort": BILLING_PORT, "protocol": "http",
        })],
        _ => vec![port("http")],
    }
}

/// Also serves UDP.
pub(crate) const DATAGRAM_SERVICE: &str = "details";

/// Served by the same processes as `ratings`, and not exported.
pub(crate) const PRIVATE_SERVICE: &str = "ledger";

/// Served by the same processes as `details`, by gRPC.
pub(crate) const GRPC_SERVICE: &str = "stock";

/// The second team's service, served by the same processes as `productpage`, on another port.
const BILLING_SERVICE: &str = "invoices";

fn services_of(app: App) -> Vec<String> {
    match app {
        App::ProductPage => vec!["productpage".to_owned(), BILLING_SERVICE.to_owned()],
        App::Details => vec!["details".to_owned(), GRPC_SERVICE.to_owned()],
        // A version is a service of its own; a route from `reviews` chooses among them.
        App::Reviews(version) => vec!["reviews".to_owned(), format!("reviews-{version}")],
        App::Ratings => vec!["ratings".to_owned(), PRIVATE_SERVICE.to_owned()],
        App::Console | App::Client => Vec::new(),
    }
}

/// A workload's service account, which is the last segment of its identity.
pub(crate) fn account(workload: &Workload) -> &'static str {
    match workload.app {
        App::ProductPage => "productpage",
        App::Details => "details",
        App::Reviews(_) => "reviews",
        App::Ratings => "ratings",
        App::Console => "console",
        App::Client => "client",
    }
}

pub(crate) fn write(path: &Path, value: &Value) -> Result<()> {
    let shown = path.display();
    let dir = path.parent().expect("a file is in a directory");
    fs::create_dir_all(dir).with_context(|| format!("could not make `{}`", dir.display()))?;
    let text =
        serde_saphyr::to_string(value).with_context(|| format!("could not serialize `{shown}`"))?;
    fs::write(path, text).with_context(|| format!("could not write `{shown}`"))
}

#[cfg(test)]
mod tests;
