//! The contents of a join token: all that a machine needs to find and trust the control plane.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::id::{ClusterName, ResourceName};
use crate::resource::cluster::JoinRole;

/// What a join token carries. Its text is `rialto1.` and the JSON of this in base64url.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinToken {
    /// The JoinToken object.
    pub name: ResourceName,
    /// 32 random bytes in hex; the control plane stores only their SHA-256.
    pub secret: String,
    pub role: JoinRole,
    pub cluster: Option<ClusterName>,
    /// `HOST:PORT` of the control plane nodes' gRPC listeners.
    pub bridges: Vec<String>,
    /// SHA-256 of the control plane's CA certificate (DER), in hex. It authenticates the server.
    pub fingerprint: String,
    /// Only for hosts, which may not be able to reach the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<FleetContacts>,
}

/// A fleet's agents at the time when a token was issued.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetContacts {
    pub agents: Vec<SocketAddr>,
    /// SHA-256 of the fleet's CA certificate, in hex.
    pub fingerprint: String,
}

impl std::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinToken").field("name", &self.name).finish_non_exhaustive()
    }
}
