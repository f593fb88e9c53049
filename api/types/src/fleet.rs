//! The documents that a fleet's agents exchange with the control plane and with host proxies.
//! Readers ignore unknown fields.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};

use crate::finding::Finding;
use crate::id::{InstanceId, Revision, ServiceName, ZoneName};
use crate::labels::Labels;
use crate::resource::host::{HostGrant, HostStatus, MachineAddresses};
use crate::resource::naming::ExternalServiceSpec;
use crate::resource::service::ServicePort;

/// From each agent of a fleet to the control plane.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FleetPoll {
    pub joined_by: String,
    /// That of the table which the agent has.
    pub digest: String,
    /// Absent in a fleet of one machine.
    pub addresses: Option<MachineAddresses>,
    pub sightings: Sightings,
    /// The hosts that this agent has not seen for their `forgetAfter`.
    pub overdue: Vec<InstanceId>,
    /// Lets the control plane delay its response while the fleet has one machine and invites no
    /// other. An earlier release responds at once.
    pub waits: bool,
}

/// What one agent sees of its fleet's machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Sightings {
    pub machines: BTreeMap<InstanceId, HostStatus>,
    /// The digests of the CAs that the agent and its connected hosts use.
    pub trust: BTreeSet<String>,
}

/// A fleet's members, from the control plane.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FleetTable {
    pub revision: Revision,
    /// Of the fields below.
    pub digest: String,
    /// Whether the fleet has further machines, or a token for some. Only then are its ports open.
    pub is_open: bool,
    pub gateway_machines: BTreeMap<InstanceId, Option<MachineAddresses>>,
    pub hosts: BTreeMap<InstanceId, HostGrant>,
    /// For a standby agent, which has no session.
    pub external: Vec<ExternalServiceSpec>,
}

/// From a host proxy to every agent of its fleet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostReport {
    /// Where it accepts gateways.
    pub port: u16,
    pub zone: Option<ZoneName>,
    pub services: BTreeMap<ServiceName, HostService>,
    pub findings: Vec<Finding>,
    /// The digest of the CAs that it uses.
    pub trust: String,
    pub is_stopping: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostService {
    /// Each with the port on which the server listens.
    pub ports: Vec<(ServicePort, NonZeroU16)>,
    pub export: bool,
    pub labels: Labels,
    /// Whether the server accepts connections.
    pub is_up: bool,
}

/// From an agent to a host proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostUpdate {
    /// That of the fleet table. The newest update says which gateway machines there are.
    pub revision: Revision,
    pub gateway_machines: Vec<MachineAddresses>,
    pub grant: HostGrant,
    /// That of this agent's gateways.
    pub zone: Option<ZoneName>,
    /// The revision of the names that this agent has.
    pub names: Revision,
    /// The digest of the CAs that the host should use; empty if the agent does not know.
    pub trust: String,
}
