//! The configuration syntax of an upstream resolver: `IP:PORT`, or `IP:PORT#NAME` for DNS over TLS.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Upstream {
    pub(crate) address: SocketAddr,
    /// The name that its TLS certificate must have; `None` for plain DNS.
    pub(crate) name: Option<ServerName<'static>>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "`{0}` is not a valid resolver; write `9.9.9.9:53`, or `9.9.9.9:853#dns.quad9.net` for DNS \
     over TLS"
)]
pub struct Error(String);

impl From<SocketAddr> for Upstream {
    fn from(address: SocketAddr) -> Self {
        Self { address, name: None }
    }
}

impl FromStr for Upstream {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let error = || Error(text.to_owned());
        let (address, name) = match text.split_once('#') {
            Some((address, name)) => (address, Some(name)),
            None => (text, None),
        };
        let name = name.map(|name| ServerName::try_from(name.to_owned())).transpose();
        let address = address.parse().map_err(|_| error())?;
        Ok(Self { address, name: name.map_err(|_| error())? })
    }
}

impl TryFrom<String> for Upstream {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl fmt::Display for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)?;
        match &self.name {
            Some(name) => write!(f, "#{}", name.to_str()),
            None => Ok(()),
        }
    }
}

impl From<Upstream> for String {
    fn from(upstream: Upstream) -> Self {
        upstream.to_string()
    }
}
