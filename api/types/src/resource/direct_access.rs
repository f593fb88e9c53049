//! Direct calls, which reach a service's endpoints without passing a gateway and its policies.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU16;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{ClusterName, Namespace, ServiceName, Timestamp};
use crate::limits;
use crate::resource::validate::{FieldError, check_count, check_list, invalid};

/// Whether callers may bypass the gateways.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DirectAccess {
    Allow,
    Deny,
}

/// Callers that may still connect directly. It has either `namespace` or `cidr`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DirectAccessException {
    /// The pods of this namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// With `namespace`: only its pods that have all these labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_labels: BTreeMap<String, String>,
    /// An address range, such as `10.8.0.0/16`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub cidr: Option<IpNet>,
    /// TCP ports of the pods. Without `ports` and `udpPorts`, the service's target ports.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<u16>>")]
    pub ports: Option<Vec<NonZeroU16>>,
    /// UDP ports of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<u16>>")]
    pub udp_ports: Option<Vec<NonZeroU16>>,
}

impl DirectAccessException {
    fn check(&self, field: &str) -> Result<(), FieldError> {
        if self.namespace.is_some() == self.cidr.is_some() {
            return invalid(field, "needs either `namespace` or `cidr`");
        }
        if self.cidr.is_some_and(|range| range.prefix_len() == 0) && self.has_target_ports() {
            return invalid(format!("{field}.cidr"), "admits everybody; narrow it, or set `ports`");
        }
        let (labels, max) = (format!("{field}.podLabels"), limits::DIRECT_ACCESS_ITEMS_MAX);
        if self.cidr.is_some() && !self.pod_labels.is_empty() {
            return invalid(labels, "needs `namespace` in place of `cidr`");
        }
        check_count(&labels, self.pod_labels.len(), 0, max)?;
        if let Some((key, value)) = self.pod_labels.iter().find(|(key, it)| !is_label(key, it)) {
            return invalid(labels, format!("{key:?}: {value:?} is not a Kubernetes label"));
        }
        for (name, ports) in [("ports", &self.ports), ("udpPorts", &self.udp_ports)] {
            let Some(ports) = ports else { continue };
            check_count(&format!("{field}.{name}"), ports.len(), 1, max)?;
        }
        Ok(())
    }

    /// Whether it names no ports of its own.
    pub fn has_target_ports(&self) -> bool {
        self.ports.is_none() && self.udp_ports.is_none()
    }
}

fn is_label(key: &str, value: &str) -> bool {
    let is_word = |text: &str, max: usize| {
        (1..=max).contains(&text.len())
            && text.trim_matches(['-', '_', '.']) == text
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    };
    let is_key = match key.split_once('/') {
        Some((prefix, name)) => is_word(prefix, 253) && is_word(name, 63),
        None => is_word(key, 63),
    };
    is_key && (value.is_empty() || is_word(value, 63))
}

impl fmt::Display for DirectAccessException {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.namespace.iter().try_for_each(|name| write!(f, "namespace {name}"))?;
        self.cidr.iter().try_for_each(|range| write!(f, "{range}"))?;
        self.pod_labels.iter().try_for_each(|(key, value)| write!(f, " {key}={value}"))?;
        f.write_str(if self.has_target_ports() { "" } else { " on" })?;
        self.ports.iter().flatten().try_for_each(|port| write!(f, " {port}/TCP"))?;
        self.udp_ports.iter().flatten().try_for_each(|port| write!(f, " {port}/UDP"))
    }
}

/// An export's `directAccess: Deny`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DirectAccessDenial {
    pub exceptions: Vec<DirectAccessException>,
}

impl DirectAccessDenial {
    /// Reads the annotations `rialto.dev/direct-access` and `rialto.dev/direct-access-exceptions`.
    pub fn from_annotations(
        access: Option<&str>,
        exceptions: Option<&str>,
    ) -> Result<Option<Self>, FieldError> {
        const EXCEPTIONS: &str = "rialto.dev/direct-access-exceptions";
        let error = |field: &str, reason: String| FieldError { field: field.into(), reason };
        let access = match access.map(|text| text.trim().to_ascii_lowercase()).as_deref() {
            None => None,
            Some("allow") => Some(DirectAccess::Allow),
            Some("deny") => Some(DirectAccess::Deny),
            Some(_) => {
                let reason = "set it to \"Allow\" or \"Deny\"".into();
                return Err(error("rialto.dev/direct-access", reason));
            }
        };
        let exceptions: Vec<_> = serde_json::from_str(exceptions.unwrap_or("[]"))
            .map_err(|it| error(EXCEPTIONS, format!("is not a JSON list of exceptions: {it}")))?;
        check_exceptions(EXCEPTIONS, access, &exceptions)?;
        Ok((access == Some(DirectAccess::Deny)).then_some(Self { exceptions }))
    }
}

/// Exceptions alone are rejected, because their author believes that the service is closed.
pub(crate) fn check_exceptions(
    field: &str,
    access: Option<DirectAccess>,
    exceptions: &[DirectAccessException],
) -> Result<(), FieldError> {
    if access.is_none() && !exceptions.is_empty() {
        return invalid(field, "has no effect; set direct access to `Deny`");
    }
    check_list(field, exceptions, limits::DIRECT_ACCESS_ITEMS_MAX, DirectAccessException::check)
}

/// Whether direct calls reach a service. Only a recent probe makes it `Closed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DirectAccessState {
    Closed,
    Open,
    Unknown,
}

/// Whether direct calls reach a service in one cluster, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DirectAccessStatus {
    pub state: DirectAccessState,
    pub reason: String,
}

impl DirectAccessStatus {
    pub fn open(reason: impl Into<String>) -> Self {
        Self { state: DirectAccessState::Open, reason: reason.into() }
    }

    pub fn unknown(reason: impl Into<String>) -> Self {
        Self { state: DirectAccessState::Unknown, reason: reason.into() }
    }

    /// One sentence, such as `direct calls in west are open: REASON`.
    pub fn describe(&self, cluster: &ClusterName) -> String {
        let state = match self.state {
            DirectAccessState::Closed => "are closed",
            DirectAccessState::Open => "are open",
            DirectAccessState::Unknown => "may be open",
        };
        format!("direct calls in {cluster} {state}: {}", self.reason)
    }
}

/// A service's status in each cluster whose export denies direct calls. A service with an ALLOW
/// policy also lists its other clusters.
pub type DirectAccessByCluster = BTreeMap<ClusterName, DirectAccessStatus>;

/// An agent's latest test of a service whose export denies direct calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DirectAccessResult {
    pub status: DirectAccessStatus,
    /// The exceptions that it was tested with.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<DirectAccessException>,
    /// The agent's clock when the test began.
    pub at: Timestamp,
}

pub type DirectAccessResults = BTreeMap<ServiceName, DirectAccessResult>;

#[cfg(test)]
mod tests;
