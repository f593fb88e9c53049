//! The snapshot: the versioned configuration that the control plane sends to one cluster's gateways
//! and DNS proxies.
//!
//! A snapshot is a set of named, immutable entries. The control plane encodes each entry once as
//! JSON and hashes those bytes; a delta refers to entries by name and hash (`wire`'s
//! `control.proto`). If a receiver cannot parse an `access/` entry, it denies calls to that service
//! only.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, EndpointName, NamespacePattern, PortName, ResourceName, ServiceName};
use crate::local::LocalEndpoint;
use crate::ordered::CollectTree as _;
use crate::resource::direct_access::DirectAccessDenial;
use crate::resource::import::{Conflict, ImportPort, ImportProperties, PortProtocol};
use crate::resource::naming::HostEntry;
use crate::resource::policy::{
    AccessAction, AccessOperation, ClaimMatch, IdentityPattern, JwtProvider,
};
use crate::resource::service::{self, AppProtocol, ServiceOrigin, ServicePort};
use crate::resource::stateful::StatefulEntry;

mod access;
mod addresses;
mod clusters;
mod exposure;
mod index;
mod limit;
mod names;
mod owners;
mod route;
mod subset;
mod traffic;

pub use access::{AccessGuardrails, AccessRequirements, IsolationEntry};
pub use addresses::{AssignedAddress, AssignedAddresses};
pub use clusters::{Boundary, ClusterEntry, FailoverEntry};
pub use exposure::ExposureEntry;
pub use index::{Access, Snapshot};
pub use limit::{LimitEntry, LimitKey};
pub use names::NamesEntry;
pub use owners::OwnersEntry;
pub use route::{MirrorEntry, RolledBack, RouteEntry, RouteRule, SessionSecret, WeightedBackend};
pub use subset::Subset;
pub use traffic::{
    BreakerGuardrails, FallbackEntry, FaultEntry, FromPolicy, ImportanceEntry, TrafficEntry,
};

/// One entry of a snapshot. Its name identifies it in deltas.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum SnapshotEntry {
    /// `cluster/CLUSTER`
    Cluster(ClusterEntry),
    /// `names`
    Names(NamesEntry),
    /// `service/NAMESPACE/NAME`
    Service(ServiceEntry),
    /// `route/NAMESPACE/NAME`, by parent service
    Route(RouteEntry),
    /// `access/NAMESPACE/NAME`, by service
    Access(AccessEntry),
    /// `audit/NAMESPACE/NAME`, by service: its access entry as it would be if its policies in
    /// audit mode were enforced. It never decides a call.
    AccessAudit(AccessEntry),
    /// `import/NAMESPACE/NAME`, by service
    Import(ImportEntry),
    /// `traffic/NAMESPACE/NAME`, by service
    Traffic(Box<TrafficEntry>),
    /// `owners`
    Owners(OwnersEntry),
    /// `host/HOSTNAME`
    Host(HostEntry),
}

/// A service that at least one cluster exports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceEntry {
    pub name: ServiceName,
    /// All TCP ports, merged across the exporting clusters.
    pub ports: Vec<ServicePort>,
    /// The clusters that export it, each with the merged ports that it serves.
    pub clusters: BTreeMap<ClusterName, Vec<u16>>,
    /// The virtual IPs by which this snapshot's cluster reaches it; empty for headless services.
    pub virtual_ips: Vec<IpAddr>,
    /// Maps service ports to the ports on which this cluster's gateways listen for them. Set only
    /// where the platform forwards its own address for the service to the gateways.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gateway_ports: BTreeMap<u16, u16>,
    /// The ready endpoints of a headless service; `None` for others. An endpoint that this cluster
    /// reaches through gateways is listed with its virtual IPs in place of its own address.
    pub headless: Option<Vec<HeadlessEndpoint>>,
    /// The UDP ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp_ports: Vec<UdpServicePort>,
    /// Whether a caller stays with the endpoint that served it (`sessionAffinity: ClientIP`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_affinity: bool,
    pub failover: FailoverEntry,
    #[serde(default, skip_serializing_if = "StatefulEntry::is_empty")]
    pub stateful: StatefulEntry,
    /// Set for a subset, which has no address of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subset: Option<Box<Subset>>,
}

impl ServiceEntry {
    /// Converts the entry for an older reader. If failover is disabled, one before format 8 learns
    /// of one cluster only. It does not listen on the virtual IPs of endpoints.
    fn for_reader(&self, reader: Format) -> Self {
        let ports = self.ports.iter().cloned().filter_map(|port| port.for_reader(reader)).collect();
        let mut entry = Self { ports, ..self.clone() };
        entry.failover.cheapest = false;
        // Its routes, mirrors and relays would cross a boundary, so it gets no port. The name
        // stays, or that of an external service would resolve to the server itself.
        // It would serve a subset without the policies of the whole service.
        let is_subset = entry.subset.take().is_some();
        if !std::mem::take(&mut entry.failover.boundaries).is_empty() || is_subset {
            (entry.ports, entry.udp_ports, entry.clusters) = Default::default();
            (entry.gateway_ports, entry.stateful) = Default::default();
            entry.headless.iter_mut().for_each(Vec::clear);
        }
        if reader >= Format::EIGHTH {
            return entry;
        }
        if let Some(pinning) = std::mem::take(&mut entry.stateful).pinning {
            let is_pinned = |cluster: &ClusterName| *cluster == pinning.cluster;
            entry.clusters.retain(|cluster, _| is_pinned(cluster));
            entry.udp_ports.iter_mut().for_each(|port| port.clusters.retain(is_pinned));
            entry.headless.iter_mut().for_each(|all| all.retain(|it| is_pinned(&it.cluster)));
        }
        entry
    }

    /// Whether gateways proxy an exported port. Agents of earlier releases report UDP ports only in
    /// their exports.
    pub fn proxies_port(&self, port: &ImportPort) -> bool {
        match port.protocol {
            PortProtocol::Tcp => true,
            PortProtocol::Udp => self.udp_ports.iter().any(|carried| carried.port == port.port),
            PortProtocol::Sctp => false,
        }
    }
}

/// What an agent writes into its Kubernetes cluster or its registries for an exported service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImportEntry {
    pub service: ServiceName,
    pub headless: bool,
    /// Merged across all exports.
    pub traits: ImportProperties,
    /// The clusters that export it, each with the ports that it serves.
    pub clusters: BTreeMap<ClusterName, Vec<ImportPort>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<Conflict>,
    /// That of the oldest export that has one, if it affects publishing into registries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Box<ServiceOrigin>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deny_direct: BTreeMap<ClusterName, DirectAccessDenial>,
}

/// A UDP port of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UdpServicePort {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<PortName>,
    pub port: NonZeroU16,
    /// The clusters that export it.
    pub clusters: Vec<ClusterName>,
}

impl From<&UdpServicePort> for ServicePort {
    fn from(port: &UdpServicePort) -> Self {
        Self { name: port.name.clone(), port: port.port, app_protocol: AppProtocol::Udp }
    }
}

/// An endpoint that DNS answers by name (headless services only).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HeadlessEndpoint {
    pub cluster: ClusterName,
    /// The endpoint's own label, if it has one.
    pub hostname: Option<ResourceName>,
    pub address: IpAddr,
    /// Maps service ports to target ports. An unlisted port maps to itself.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<u16, u16>,
    /// The same mapping for UDP ports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub udp_ports: BTreeMap<u16, u16>,
}

impl HeadlessEndpoint {
    /// Builds the entry from the agent's local endpoint.
    pub fn new(cluster: &ClusterName, endpoint: &LocalEndpoint) -> Self {
        let moved = |ports: &BTreeMap<u16, u16>| {
            let moved = ports.iter().filter(|(port, target)| port != target);
            moved.map(|(port, target)| (*port, *target)).collect_tree()
        };
        Self {
            cluster: cluster.clone(),
            hostname: endpoint.hostname.clone(),
            address: endpoint.address,
            ports: moved(&endpoint.ports),
            udp_ports: moved(&endpoint.udp_ports),
        }
    }

    /// `None` for an endpoint without a host name.
    pub fn name(&self) -> Option<EndpointName> {
        Some(EndpointName { cluster: self.cluster.clone(), hostname: self.hostname.clone()? })
    }

    /// Where a service port is reached on this endpoint.
    pub fn target_port(&self, port: u16) -> u16 {
        self.ports.get(&port).copied().unwrap_or(port)
    }

    /// Where a UDP service port is reached on this endpoint.
    pub fn udp_target_port(&self, port: u16) -> u16 {
        self.udp_ports.get(&port).copied().unwrap_or(port)
    }
}

/// The access policies of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AccessEntry {
    pub service: ServiceName,
    pub policies: Vec<CompiledPolicy>,
    #[serde(default, skip_serializing_if = "AccessGuardrails::is_empty")]
    pub guardrails: AccessGuardrails,
    #[serde(default, skip_serializing_if = "AccessRequirements::is_empty")]
    pub requirements: Box<AccessRequirements>,
}

impl AccessEntry {
    pub fn new(service: ServiceName, policies: Vec<CompiledPolicy>) -> Self {
        let (guardrails, requirements) = Default::default();
        Self { service, policies, guardrails, requirements }
    }

    /// Stands in for an entry that a gateway could not read.
    pub fn deny_all(service: ServiceName) -> Self {
        Self::closed(service, "needs-a-newer-gateway")
    }

    /// Denies all callers. Their error has `reason` as the name of the policy.
    pub fn closed(service: ServiceName, reason: &'static str) -> Self {
        let name = reason.parse().expect("a valid name");
        let everybody = CompiledRule::default();
        let rules = vec![everybody];
        let policy = CompiledPolicy { name, action: AccessAction::Deny, rules, jwt: None };
        Self::new(service, vec![policy])
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CompiledPolicy {
    pub name: ResourceName,
    pub action: AccessAction,
    pub rules: Vec<CompiledRule>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<Box<JwtProvider>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CompiledRule {
    pub from: Vec<CompiledSource>,
    pub to: Vec<AccessOperation>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<ClaimMatch>,
}

/// A `policy::AccessSource` with workspaces expanded to namespaces. An empty list matches everyone.
/// A workspace without namespaces compiles to `Some(vec![])`, which matches nobody.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CompiledSource {
    pub identities: Vec<IdentityPattern>,
    pub clusters: Vec<ClusterName>,
    pub namespaces: Option<Vec<NamespacePattern>>,
}

impl CompiledSource {
    pub fn nobody() -> Self {
        Self { namespaces: Some(Vec::new()), ..Self::default() }
    }

    /// Whether no field is set, so that it matches every caller.
    pub fn is_unrestricted(&self) -> bool {
        self.identities.is_empty() && self.clusters.is_empty() && self.namespaces.is_none()
    }

    fn has_patterns(&self) -> bool {
        !self.namespaces.iter().flatten().all(NamespacePattern::is_exact)
    }

    /// Narrows the source to what a reader before format 8 can match.
    fn drop_patterns(&mut self) {
        self.namespaces.iter_mut().for_each(|names| names.retain(NamespacePattern::is_exact));
    }
}

/// The policy name under which a reader before format 8, which knows no Guardrails, reports one.
pub fn guardrail_as_policy(guardrail: &ResourceName) -> ResourceName {
    format!("guardrail-{guardrail}").parse().unwrap_or_else(|_| guardrail.clone())
}

impl SnapshotEntry {
    /// The entry's name: its identity across revisions.
    pub fn name(&self) -> String {
        match self {
            SnapshotEntry::Cluster(entry) => format!("cluster/{}", entry.name),
            SnapshotEntry::Names(_) => "names".into(),
            SnapshotEntry::Service(entry) => Self::service_entry_name(&entry.name),
            SnapshotEntry::Route(entry) => format!("route/{}", entry.service),
            SnapshotEntry::Access(entry) => format!("access/{}", entry.service),
            SnapshotEntry::AccessAudit(entry) => format!("audit/{}", entry.service),
            SnapshotEntry::Import(entry) => format!("import/{}", entry.service),
            SnapshotEntry::Traffic(entry) => format!("traffic/{}", entry.service),
            SnapshotEntry::Owners(_) => "owners".into(),
            SnapshotEntry::Host(entry) => format!("host/{}", entry.hostname),
        }
    }

    /// The oldest format that can represent this entry.
    pub fn format(&self) -> Format {
        match self {
            SnapshotEntry::Cluster(entry) => entry.format(),
            SnapshotEntry::Service(ServiceEntry { failover, subset, .. })
                if subset.is_some() || failover.cheapest || !failover.boundaries.is_empty() =>
            {
                Format::NINTH
            }
            SnapshotEntry::Service(entry) if !entry.stateful.is_empty() => Format::EIGHTH,
            SnapshotEntry::Service(entry) => service::format_of(&entry.ports),
            SnapshotEntry::Route(entry) => {
                entry.rules.iter().map(RouteRule::format).max().unwrap_or_default()
            }
            SnapshotEntry::Traffic(entry) => entry.format(),
            SnapshotEntry::Access(entry) => entry.format(),
            SnapshotEntry::Owners(entry) => entry.format(),
            SnapshotEntry::AccessAudit(entry) => entry.format().max(Format::EIGHTH),
            SnapshotEntry::Host(_) => Format::EIGHTH,
            SnapshotEntry::Import(entry) if !entry.deny_direct.is_empty() => Format::NINTH,
            SnapshotEntry::Import(entry) if entry.origin.is_some() => Format::EIGHTH,
            SnapshotEntry::Names(entry) => entry.format(),
            SnapshotEntry::Import(_) => Format::FIRST,
        }
    }

    /// Converts the entry for an older reader; `None` if it must be omitted.
    pub fn for_reader(&self, reader: Format) -> Option<Self> {
        if self.format() <= reader {
            return Some(self.clone());
        }
        match self {
            SnapshotEntry::Cluster(entry) => Some(SnapshotEntry::Cluster(entry.for_reader(reader))),
            SnapshotEntry::Service(entry) => Some(SnapshotEntry::Service(entry.for_reader(reader))),
            // Requests still reach the backends, unmodified; redirect rules reject them.
            SnapshotEntry::Route(entry) => {
                let rules = entry.rules.iter().cloned();
                let rules = rules.filter_map(|rule| rule.for_reader(reader)).collect();
                Some(SnapshotEntry::Route(RouteEntry { rules, ..entry.clone() }))
            }
            SnapshotEntry::Traffic(entry) => {
                entry.for_reader(reader).map(Box::new).map(SnapshotEntry::Traffic)
            }
            SnapshotEntry::Access(entry) => {
                Some(SnapshotEntry::Access(entry.clone().for_reader(reader)))
            }
            SnapshotEntry::Owners(entry) => entry.for_reader(reader).map(SnapshotEntry::Owners),
            SnapshotEntry::Import(entry) => {
                let origin = entry.origin.clone().filter(|_| reader >= Format::EIGHTH);
                let deny_direct = BTreeMap::new();
                Some(SnapshotEntry::Import(ImportEntry { origin, deny_direct, ..entry.clone() }))
            }
            SnapshotEntry::Names(entry) => Some(SnapshotEntry::Names(entry.for_reader(reader))),
            SnapshotEntry::AccessAudit(entry) if reader >= Format::EIGHTH => {
                Some(SnapshotEntry::AccessAudit(entry.clone().for_reader(reader)))
            }
            SnapshotEntry::AccessAudit(_) | SnapshotEntry::Host(_) => self.substitute(),
        }
    }

    /// The substitute for an entry that the reader's format cannot represent. An access entry fails
    /// closed and denies everyone; any other entry is omitted.
    pub(crate) fn substitute(&self) -> Option<Self> {
        match self {
            SnapshotEntry::Access(entry) => {
                Some(SnapshotEntry::Access(AccessEntry::deny_all(entry.service.clone())))
            }
            SnapshotEntry::Cluster(_)
            | SnapshotEntry::Names(_)
            | SnapshotEntry::Service(_)
            | SnapshotEntry::Route(_)
            | SnapshotEntry::AccessAudit(_)
            | SnapshotEntry::Import(_)
            | SnapshotEntry::Traffic(_)
            | SnapshotEntry::Host(_)
            | SnapshotEntry::Owners(_) => None,
        }
    }

    /// The name of a service's own entry.
    pub fn service_entry_name(service: &ServiceName) -> String {
        format!("service/{service}")
    }
}
