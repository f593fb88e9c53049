//! How a connection to an outside server is opened: CAs, client certificate and proxy.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use serde::{Deserialize, Serialize};

use super::{Error, tls_config};
use crate::http_client::Origin;
use crate::identity::host_cert::CertificateFiles;
use crate::proxy::HttpProxy;

/// The `connection` setting of an outside server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ConnectionConfig {
    /// Whether to connect through the proxy of the process, if it has one.
    pub use_proxy: Option<bool>,
    pub client_certificate: Option<CertificateFiles>,
}

#[derive(Debug, Clone, Default)]
pub struct Connector {
    /// Replaces the system's CAs.
    pub ca_file: Option<PathBuf>,
    pub connection: ConnectionConfig,
}

impl Connector {
    pub fn new(ca_file: &Option<PathBuf>, connection: &ConnectionConfig) -> Self {
        Self { ca_file: ca_file.clone(), connection: connection.clone() }
    }

    /// Blocks while it reads the certificates.
    pub(crate) fn origin(
        &self,
        host: &str,
        port: u16,
        is_secure: bool,
        protocol: &[u8],
    ) -> Result<Origin, Error> {
        let host = host.trim_matches(['[', ']']).to_owned();
        let is_loopback =
            host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let uses_proxy = self.connection.use_proxy == Some(true) && !is_loopback;
        let proxy = HttpProxy::installed().filter(|_| uses_proxy);
        if !is_secure {
            return Ok(Origin { host, port, tls: None, proxy });
        }
        ServerName::try_from(host.as_str()).map_err(|source| Error::Host(host.clone(), source))?;
        let mut tls = tls_config(self.ca_file.as_deref(), protocol)?;
        if let Some(files) = &self.connection.client_certificate {
            let key = files.read().map_err(|error| Error::ClientCertificate(Box::new(error)))?;
            Arc::make_mut(&mut tls).client_auth_cert_resolver =
                Arc::new(SingleCertAndKey::from(key));
        }
        Ok(Origin { host, port, tls: Some(tls), proxy })
    }
}
