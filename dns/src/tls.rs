//! The server certificate for DNS over TLS (RFC 7858).

use std::sync::{Arc, OnceLock};

use rialto_types::error::Chain;
use rialto_wire::identity::{Identity, crypto};
use rustls::ServerConfig;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsAcceptor;

pub use rialto_wire::identity::CertificateFiles;

#[derive(Debug)]
pub(crate) enum DotCertificate {
    /// The proxy's identity, once it has one. For clients that want encryption but verify no name.
    Own(Arc<OnceLock<Identity>>),
    Files(CertificateFiles),
}

impl DotCertificate {
    pub(crate) fn acceptor(self) -> TlsAcceptor {
        let mut config = ServerConfig::builder_with_provider(crypto::provider().clone())
            .with_safe_default_protocol_versions()
            .expect("the provider knows TLS 1.2 and 1.3")
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(self));
        config.alpn_protocols = vec![b"dot".to_vec()];
        Arc::new(config).into()
    }
}

impl ResolvesServerCert for DotCertificate {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        match self {
            Self::Own(identity) => identity.get()?.resolve(hello),
            Self::Files(files) => match files.read() {
                Ok(key) => Some(Arc::new(key)),
                Err(error) => {
                    tracing::warn!(error = %Chain(&error), "cannot serve a DNS over TLS client");
                    None
                }
            },
        }
    }
}
