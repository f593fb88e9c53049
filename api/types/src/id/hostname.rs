//! A host name that Rialto resolves to a service.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use schemars::JsonSchema;

use super::{Error, ServiceName, invalid, is_label, serde_as_text};

/// A fully qualified DNS name, such as `payments.internal.example.com`. It is stored in lower case
/// and without a trailing dot.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, JsonSchema)]
#[schemars(with = "String")]
pub struct Hostname(Arc<str>);

impl Hostname {
    /// The name of a Service inside a Kubernetes cluster with the default domain.
    pub fn cluster_local(service: &ServiceName) -> Self {
        Self(format!("{}.{}.svc.cluster.local", service.name, service.namespace).into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this is `domain` or a name below it.
    pub fn is_in(&self, domain: &str) -> bool {
        self.0.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    }
}

impl FromStr for Hostname {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        // A numeric last label would make it an IPv4 address.
        let has_domain = name.rsplit_once('.').is_some_and(|(_, last)| last.parse::<u8>().is_err());
        if has_domain && name.len() <= 253 && name.split('.').all(is_label) {
            return Ok(Self(name.into()));
        }
        let expected = "a name with a domain, such as `db.example.com`, without wildcard or port";
        Err(invalid("host name", text, expected))
    }
}

serde_as_text!(Hostname);

impl Borrow<str> for Hostname {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Hostname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
