//! Names of what can have a virtual IP: a service, or one named endpoint of a headless service.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;

use super::{ClusterName, Error, ResourceName, ServiceName, invalid, serde_as_text};

/// An endpoint of a headless service: `HOST.CLUSTER`, the first two labels of its DNS name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub struct EndpointName {
    pub cluster: ClusterName,
    pub hostname: ResourceName,
}

impl FromStr for EndpointName {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let parts = text.split_once('.').and_then(|(hostname, cluster)| {
            Some(Self { cluster: cluster.parse().ok()?, hostname: hostname.parse().ok()? })
        });
        parts.ok_or_else(|| invalid("endpoint name", text, "`HOST.CLUSTER`, both RFC 1123 labels"))
    }
}

serde_as_text!(EndpointName);

impl fmt::Display for EndpointName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.hostname, self.cluster)
    }
}

/// What a virtual IP leads to: `NAMESPACE/NAME`, or `NAMESPACE/NAME/HOST.CLUSTER` for one endpoint.
/// A service sorts directly before its endpoints.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VipKey {
    pub service: ServiceName,
    pub endpoint: Option<EndpointName>,
}

impl VipKey {
    pub fn service(service: &ServiceName) -> Self {
        Self { service: service.clone(), endpoint: None }
    }

    pub fn endpoint(service: &ServiceName, endpoint: &EndpointName) -> Self {
        Self { service: service.clone(), endpoint: Some(endpoint.clone()) }
    }
}

impl FromStr for VipKey {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let (service, endpoint) = match text.match_indices('/').nth(1) {
            Some((at, _)) => (&text[..at], Some(text[at + 1..].parse()?)),
            None => (text, None),
        };
        Ok(Self { service: service.parse()?, endpoint })
    }
}

serde_as_text!(VipKey);

impl fmt::Display for VipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.endpoint {
            Some(endpoint) => write!(f, "{}/{endpoint}", self.service),
            None => write!(f, "{}", self.service),
        }
    }
}

impl fmt::Debug for VipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
