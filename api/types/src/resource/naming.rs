//! Host names outside `clusterset.local`: aliases of services, and services outside the federation.

use std::collections::BTreeSet;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, Hostname, ServiceName};
use crate::limits;
use crate::resource::service::{CLUSTERSET_DOMAIN, ServicePort};
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, check_list, invalid};

/// The label by which an agent marks the services that it reports for ExternalServices.
pub const EXTERNAL_HOST_LABEL: &str = "rialto.dev/external-host";

/// Domains whose names Rialto or the platform already answers, each with the reason to reject it.
const RESERVED_DOMAINS: [(&str, &str); 4] = [
    (CLUSTERSET_DOMAIN, "every exported service already has its name there"),
    ("cluster.local", "use a ServiceAlias with `clusterLocal: true` for a service's own name"),
    ("localhost", "it always means the caller's own machine"),
    ("in-addr.arpa", "it is for reverse lookups"),
];

/// Gives a service more host names, so that callers need no change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceAliasSpec {
    /// The exported service, as `NAMESPACE/NAME`.
    pub service: ServiceName,
    /// Names that resolve to the service's virtual IP. Each belongs to one object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hostnames: Vec<Hostname>,
    /// Makes `NAME.NAMESPACE.svc.cluster.local` reach other clusters while the caller's cluster has
    /// no ready endpoint.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cluster_local: bool,
    /// The clusters whose callers get these names; without the field, all clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clusters: Vec<ClusterName>,
}

/// A server outside the federation, reached under its own name through the clusters that can reach
/// it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExternalServiceSpec {
    /// The service that this object creates, as `NAMESPACE/NAME`. Policies and routes name it.
    pub service: ServiceName,
    /// The server's own name, which callers keep using.
    pub host: Hostname,
    pub ports: Vec<ServicePort>,
    /// The egress clusters, whose gateways connect to the server.
    pub clusters: Vec<ClusterName>,
    /// The server's addresses. Without the field, each egress cluster resolves `host`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<IpAddr>,
    /// The DNS servers that resolve `host`, on port 53; by default the agent's own resolvers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub name_servers: Vec<IpAddr>,
    #[serde(default)]
    pub check: ExternalCheck,
}

/// The health check of an external service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ExternalCheck {
    /// Connects to the first TCP port, and closes the connection.
    #[default]
    Tcp,
    /// For servers that count an empty connection as an attack.
    None,
}

/// The snapshot's entry for one host name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostEntry {
    pub hostname: Hostname,
    pub service: ServiceName,
    /// Whether the service is the external server of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    /// The clusters in which the name applies; empty for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clusters: Vec<ClusterName>,
    /// The clusters in which it does not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<ClusterName>,
}

impl HostEntry {
    pub fn applies_in(&self, cluster: &ClusterName) -> bool {
        (self.clusters.is_empty() || self.clusters.contains(cluster))
            && !self.except.contains(cluster)
    }

    pub fn is_cluster_local(&self) -> bool {
        self.hostname.is_in("cluster.local")
    }
}

impl ServiceAliasSpec {
    pub fn host_entries(&self) -> Vec<HostEntry> {
        let cluster_local = self.cluster_local.then(|| Hostname::cluster_local(&self.service));
        let entry = |hostname| HostEntry {
            hostname,
            service: self.service.clone(),
            external: false,
            clusters: self.clusters.clone(),
            except: Vec::new(),
        };
        self.hostnames.iter().cloned().chain(cluster_local).map(entry).collect()
    }
}

impl ExternalServiceSpec {
    /// An agent that uses its cluster's resolvers must get the server's addresses from them, so the
    /// name cannot resolve to the virtual IP in that cluster.
    pub fn host_entry(&self) -> HostEntry {
        let uses_cluster_dns = self.addresses.is_empty() && self.name_servers.is_empty();
        HostEntry {
            hostname: self.host.clone(),
            service: self.service.clone(),
            external: true,
            clusters: Vec::new(),
            except: if uses_cluster_dns { self.clusters.clone() } else { Vec::new() },
        }
    }
}

impl ResourceSpec for ServiceAliasSpec {
    fn check(&self) -> Result<(), FieldError> {
        if self.hostnames.is_empty() && !self.cluster_local {
            return invalid("spec.hostnames", "is empty; add a name, or set `clusterLocal: true`");
        }
        check_list("spec.hostnames", &self.hostnames, limits::ALIAS_HOSTNAMES_MAX, check_hostname)?;
        check_distinct("spec.hostnames", self.hostnames.iter())?;
        check_count("spec.clusters", self.clusters.len(), 0, limits::CLUSTERS_MAX)
    }

    fn format(&self) -> Format {
        Format::EIGHTH
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.service", Reference::Service(self.service.clone()));
        found.add_all("spec.hostnames", &self.hostnames, Reference::Hostname);
        if self.cluster_local {
            let name = Hostname::cluster_local(&self.service);
            found.add("spec.clusterLocal", Reference::Hostname(name));
        }
        found.add_all("spec.clusters", &self.clusters, Reference::Cluster);
    }
}

impl ResourceSpec for ExternalServiceSpec {
    fn check(&self) -> Result<(), FieldError> {
        check_hostname(&self.host, "spec.host")?;
        check_ports(&self.ports)?;
        check_count("spec.clusters", self.clusters.len(), 1, limits::CLUSTERS_MAX)?;
        check_distinct("spec.clusters", self.clusters.iter())?;
        check_count("spec.addresses", self.addresses.len(), 0, limits::EXTERNAL_ADDRESSES_MAX)?;
        let servers = self.name_servers.len();
        check_count("spec.nameServers", servers, 0, limits::EXTERNAL_NAME_SERVERS_MAX)?;
        if !self.addresses.is_empty() && servers > 0 {
            return invalid("spec.nameServers", "has no effect beside `addresses`; remove one");
        }
        Ok(())
    }

    fn format(&self) -> Format {
        Format::EIGHTH
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.service", Reference::External(self.service.clone()));
        found.add("spec.host", Reference::Hostname(self.host.clone()));
        found.add_all("spec.clusters", &self.clusters, Reference::Cluster);
    }
}

fn check_hostname(name: &Hostname, field: &str) -> Result<(), FieldError> {
    match RESERVED_DOMAINS.iter().find(|(domain, _)| name.is_in(domain)) {
        Some((domain, reason)) => invalid(field, format!("`{name}` is in `{domain}`: {reason}")),
        None => Ok(()),
    }
}

fn check_ports(ports: &[ServicePort]) -> Result<(), FieldError> {
    check_count("spec.ports", ports.len(), 1, limits::PORTS_PER_SERVICE_MAX)?;
    if let Some(at) = ports.iter().position(|port| port.name.is_none() && ports.len() > 1) {
        return invalid(format!("spec.ports[{at}].name"), "is required with several ports");
    }
    check_distinct("spec.ports", ports.iter().map(|it| (it.port, it.app_protocol.transport())))?;
    check_distinct("spec.ports", ports.iter().map(|it| &it.name))
}

fn check_distinct<T: Ord>(
    field: &str,
    mut items: impl Iterator<Item = T>,
) -> Result<(), FieldError> {
    let mut seen = BTreeSet::new();
    match items.position(|item| !seen.insert(item)) {
        Some(at) => invalid(format!("{field}[{at}]"), "repeats an earlier item; remove it"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
