//! Resource ownership: the API, or one cluster's registry.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;

use crate::id::{self, ClusterName, serde_as_text};

/// Who may change an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub enum Owner {
    /// Written through the API.
    #[default]
    Bridge,
    /// Defined in a cluster's own registry; change it there.
    Agent(ClusterName),
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Owner::Bridge => f.write_str("bridge"),
            Owner::Agent(cluster) => write!(f, "agent:{cluster}"),
        }
    }
}

impl FromStr for Owner {
    type Err = id::Error;
    fn from_str(text: &str) -> Result<Self, id::Error> {
        match text.strip_prefix("agent:") {
            Some(cluster) => Ok(Owner::Agent(cluster.parse()?)),
            None if text == "bridge" => Ok(Owner::Bridge),
            None => Err(id::invalid("owner", text, "`bridge` or `agent:CLUSTER`")),
        }
    }
}

serde_as_text!(Owner);
