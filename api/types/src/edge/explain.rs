//! What `rialto explain` asks an edge, and the edge's response.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Explanation;
use crate::id::{ClusterName, GatewayName, Namespace};

/// A hypothetical request, connection or UDP flow that arrives at an edge gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeExplainRequest {
    pub gateway: GatewayName,
    /// The Gateway's cluster; by default the first in which one of its edges responds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_cluster: Option<ClusterName>,
    /// The listener's port.
    pub port: u16,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub udp: bool,
    /// The `Host` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The TLS server name (SNI); `host` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// `GET` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// With the query; `/` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
}

/// An edge's response to the control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EdgeExplanation {
    pub explanation: Explanation,
    /// The namespaces of the Gateway's routes and of the selected backend. The explanation may
    /// name their objects, so the user must be allowed to read them all.
    pub namespaces: BTreeSet<Namespace>,
}
