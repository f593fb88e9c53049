//! The machines of a fleet, and what a host may do.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{self, AccountName, ClusterName, Namespace, ResourceName, serde_as_text};
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, invalid};
use crate::{duration, limits};

/// A machine of a fleet. Joining creates it, and deleting it revokes the machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostSpec {
    pub cluster: ClusterName,
    /// The join token with which it joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<ResourceName>,
    /// What a host proxy may do; absent for a gateway machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<HostGrant>,
    /// Where a gateway machine listens, once it has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addresses: Option<MachineAddresses>,
}

impl HostSpec {
    pub fn is_gateway_machine(&self) -> bool {
        self.grant.is_none()
    }
}

impl ResourceSpec for HostSpec {
    fn check(&self) -> Result<(), FieldError> {
        Ok(())
    }

    fn format(&self) -> Format {
        Format::NINTH
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.cluster", Reference::Cluster(self.cluster.clone()));
    }
}

/// Where the other machines of its fleet reach a gateway machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MachineAddresses {
    #[schemars(with = "String")]
    pub agent: SocketAddr,
    #[schemars(with = "String")]
    pub gateway: SocketAddr,
}

/// What the hosts that join with one token may do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostGrant {
    /// The identities under which they may call.
    #[serde(default)]
    pub identities: Vec<NamePattern>,
    /// The services that they may serve.
    #[serde(default)]
    pub services: Vec<NamePattern>,
    /// A host that has been away for this long is removed; from 10 seconds to 7 days, the default.
    #[serde(default = "forget_after_default", with = "duration")]
    #[schemars(with = "duration::Text")]
    pub forget_after: Duration,
}

fn forget_after_default() -> Duration {
    limits::HOST_FORGET_AFTER_MAX
}

impl Default for HostGrant {
    fn default() -> Self {
        Self { identities: Vec::new(), services: Vec::new(), forget_after: forget_after_default() }
    }
}

impl HostGrant {
    pub fn check(&self) -> Result<(), FieldError> {
        check_count("hosts.identities", self.identities.len(), 0, limits::HOST_PATTERNS_MAX)?;
        check_count("hosts.services", self.services.len(), 0, limits::HOST_PATTERNS_MAX)?;
        let range = limits::HOST_FORGET_AFTER_MIN..=limits::HOST_FORGET_AFTER_MAX;
        if !range.contains(&self.forget_after) {
            return invalid("hosts.forgetAfter", "must be from 10s to 168h");
        }
        Ok(())
    }
}

/// `NAMESPACE/NAME`, or `NAMESPACE/*` for every name in the namespace.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String")]
pub struct NamePattern {
    pub namespace: Namespace,
    pub name: Option<AccountName>,
}

impl NamePattern {
    pub fn any_matches(patterns: &[Self], namespace: &Namespace, name: &str) -> bool {
        patterns.iter().any(|it| {
            it.namespace == *namespace && it.name.as_ref().is_none_or(|own| own.as_str() == name)
        })
    }
}

impl FromStr for NamePattern {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        let malformed = || id::invalid("name", text, "NAMESPACE/NAME or NAMESPACE/*");
        let (namespace, name) = text.split_once('/').ok_or_else(malformed)?;
        Ok(Self {
            namespace: namespace.parse()?,
            name: (name != "*").then(|| name.parse()).transpose()?,
        })
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name.as_ref().map_or("*", AccountName::as_str))
    }
}

serde_as_text!(NamePattern);

/// A machine as its fleet's agents see it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostStatus {
    pub state: HostState,
    /// The address from which it last connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

/// If agents disagree, the earlier value wins.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum HostState {
    Connected,
    /// It shut down gracefully.
    Stopped,
    Unreachable,
    /// No agent of its fleet reports to the control plane.
    #[default]
    Unknown,
}
