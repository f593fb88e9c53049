//! The name of a Gateway API `Gateway`.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;

use super::{Error, Namespace, ResourceName, ServiceName, invalid, serde_as_text};

/// A `Gateway` object of one cluster: `NAMESPACE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub struct GatewayName {
    pub namespace: Namespace,
    pub name: ResourceName,
}

impl FromStr for GatewayName {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let ServiceName { namespace, name } = text
            .parse()
            .map_err(|_| invalid("Gateway name", text, "`NAMESPACE/NAME`, both RFC 1123 labels"))?;
        Ok(Self { namespace, name })
    }
}

serde_as_text!(GatewayName);

impl fmt::Display for GatewayName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}
