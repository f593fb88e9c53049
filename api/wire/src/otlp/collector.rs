//! The configuration of an OTLP collector.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use http::Uri;
use serde::{Deserialize, Serialize};

use crate::web::ConnectionConfig;

/// Where traces and logs go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OtlpCollector {
    /// `http://HOST:PORT`, `https` for TLS, or `unix:PATH`. OTLP over gRPC has port 4317.
    pub endpoint: CollectorAddress,
    #[serde(default)]
    pub protocol: OtlpProtocol,
    /// With `protocol: http`: what comes before `/v1/traces` and `/v1/logs`, such as `/otlp`.
    #[serde(default)]
    pub path_prefix: String,
    #[serde(default)]
    pub compression: Compression,
    /// A file with request headers, such as a token, as lines of `NAME: VALUE`. It is read for each
    /// batch.
    pub headers_file: Option<PathBuf>,
    /// CA certificates in PEM for verifying the collector. Defaults to the system's.
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub connection: ConnectionConfig,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OtlpProtocol {
    #[default]
    Grpc,
    /// Binary protobuf over HTTP/1.1, which collectors take on port 4318.
    #[serde(alias = "http/protobuf")]
    Http,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    #[default]
    None,
    Gzip,
}

impl OtlpCollector {
    /// With the defaults for everything else.
    pub fn new(endpoint: CollectorAddress) -> Self {
        Self {
            endpoint,
            protocol: OtlpProtocol::default(),
            path_prefix: String::new(),
            compression: Compression::default(),
            headers_file: None,
            ca_file: None,
            connection: ConnectionConfig::default(),
        }
    }
}

/// A collector's address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum CollectorAddress {
    Tcp {
        is_secure: bool,
        host: String,
        port: u16,
    },
    /// A socket on this machine.
    Unix(PathBuf),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a collector address; write `http://HOST:4317`, `https` for TLS, or `unix:PATH`"
)]
pub struct InvalidCollectorAddress(String);

impl CollectorAddress {
    /// The default port of OTLP over gRPC.
    const DEFAULT_PORT: u16 = 4317;
}

impl FromStr for CollectorAddress {
    type Err = InvalidCollectorAddress;

    fn from_str(text: &str) -> Result<Self, InvalidCollectorAddress> {
        let no_address = || InvalidCollectorAddress(text.to_owned());
        if let Some(path) = text.strip_prefix("unix:").filter(|path| path.starts_with('/')) {
            return Ok(Self::Unix(path.into()));
        }
        let uri: Uri = text.parse().map_err(|_| no_address())?;
        let is_secure = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            Some(_) | None => return Err(no_address()),
        };
        let is_bare = matches!(uri.path(), "" | "/") && uri.query().is_none();
        let authority = uri.authority().filter(|it| is_bare && !it.as_str().contains('@'));
        let authority = authority.ok_or_else(no_address)?;
        let has_port = authority.as_str().len() > authority.host().len();
        let port = match authority.port_u16() {
            Some(port) if port > 0 => port,
            None if !has_port => Self::DEFAULT_PORT,
            Some(_) | None => return Err(no_address()),
        };
        Ok(Self::Tcp { is_secure, host: authority.host().to_owned(), port })
    }
}

impl TryFrom<String> for CollectorAddress {
    type Error = InvalidCollectorAddress;

    fn try_from(text: String) -> Result<Self, InvalidCollectorAddress> {
        text.parse()
    }
}

impl From<CollectorAddress> for String {
    fn from(address: CollectorAddress) -> Self {
        address.to_string()
    }
}

impl fmt::Display for CollectorAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp { is_secure: false, host, port } => write!(f, "http://{host}:{port}"),
            Self::Tcp { is_secure: true, host, port } => write!(f, "https://{host}:{port}"),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}
