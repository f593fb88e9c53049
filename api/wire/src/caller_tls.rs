//! The TLS with which a gateway accepts its own cluster's workloads. Their CA is not Rialto's, and
//! never verifies a tunnel.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rialto_types::edge::{CertificateFiles, ClientValidation};
use rialto_types::id::{SpiffeId, TrustDomain};
use rialto_types::local::LocalCaller;
use rialto_types::text::plain_pem;
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier as _;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde::{Deserialize, Serialize};

use crate::endpoint_tls::read_certificate;
use crate::identity::crypto;
use crate::identity::foreign::{ClientVerifier, clean_bundle};

/// A gateway's `callerTls`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CallerTlsConfig {
    pub listen: SocketAddr,
    pub certificate_file: PathBuf,
    pub key_file: PathBuf,
    /// The CAs of the workloads' certificates.
    pub ca_file: PathBuf,
    pub trust_domain: TrustDomain,
    /// The workloads whose SPIFFE IDs have another form than Istio's.
    #[serde(default)]
    pub identities: BTreeMap<SpiffeId, LocalCaller>,
}

/// What the files contained at one time.
#[derive(Debug, Clone)]
pub struct CallerCredentials {
    pub bundle: Arc<str>,
    verifier: Arc<ClientVerifier>,
    certificate: Arc<CertifiedKey>,
}

impl CallerTlsConfig {
    /// Blocks. A file that cannot be used does not hold back a change of the others: its part of
    /// `before` stays, and its error is returned too.
    pub fn load(
        &self,
        before: Option<CallerCredentials>,
    ) -> (Option<CallerCredentials>, Option<String>) {
        let files =
            CertificateFiles { chain: self.certificate_file.clone(), key: self.key_file.clone() };
        let (certificate, trust) = (read_certificate(&files), self.read_bundle());
        let problem = trust.as_ref().err().or(certificate.as_ref().err()).map(ToString::to_string);
        let (old_certificate, old_trust) =
            before.map(|it| (it.certificate, (it.bundle, it.verifier))).unzip();
        let both = certificate.ok().or(old_certificate).zip(trust.ok().or(old_trust));
        let loaded = both.map(|(certificate, (bundle, verifier))| CallerCredentials {
            bundle,
            verifier,
            certificate,
        });
        (loaded, problem)
    }

    fn read_bundle(&self) -> io::Result<(Arc<str>, Arc<ClientVerifier>)> {
        let path = self.ca_file.display();
        let bytes = std::fs::read(&self.ca_file)
            .map_err(|error| io::Error::other(format!("`{path}` cannot be read: {error}")))?;
        let parsed =
            clean_bundle(&String::from_utf8_lossy(&plain_pem(&bytes))).and_then(|bundle| {
                let validation = ClientValidation { bundle: bundle.clone(), is_optional: false };
                Some((bundle, Arc::new(ClientVerifier::new(&validation)?)))
            });
        parsed.ok_or_else(|| {
            io::Error::other(format!("`{path}` is not a PEM bundle of at most 64 KiB"))
        })
    }
}

impl CallerCredentials {
    /// Sessions cannot be resumed, because they would outlive short-lived certificates.
    pub fn server_config(&self, protocols: &[&str]) -> Arc<ServerConfig> {
        let mut config = ServerConfig::builder_with_provider(crypto::provider().clone())
            .with_safe_default_protocol_versions()
            .expect("the provider has TLS 1.2 and 1.3")
            .with_client_cert_verifier(self.verifier.clone())
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(self.certificate.clone())));
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = protocols.iter().map(|it| it.as_bytes().to_vec()).collect();
        Arc::new(config)
    }

    pub fn verifies(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> bool {
        chain
            .split_first()
            .is_some_and(|(leaf, rest)| self.verifier.verify_client_cert(leaf, rest, at).is_ok())
    }
}

/// Why a caller's handshake has failed: the metric label, and an operator's words.
pub fn explain(error: &io::Error) -> (&'static str, String) {
    use rustls::CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidYetContext, UnknownIssuer,
    };
    use rustls::Error::{InvalidCertificate, NoCertificatesPresented};
    let (reason, text) = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(NoCertificatesPresented) => ("no_caller_certificate", "it presents no certificate"),
        Some(InvalidCertificate(UnknownIssuer | BadSignature)) => {
            ("caller_issuer", "no unexpired CA in `callerTls.caFile` has signed its certificate")
        }
        Some(InvalidCertificate(Expired | ExpiredContext { .. })) => {
            ("caller_validity", "its certificate has expired")
        }
        Some(InvalidCertificate(NotValidYetContext { .. })) => {
            ("caller_validity", "its certificate is not valid yet")
        }
        Some(InvalidCertificate(other)) if other.to_string().contains("NameConstraint") => {
            ("caller_issuer", "a CA's name constraints exclude it; those on URIs exclude everybody")
        }
        Some(_) | None => return ("tls_handshake", format!("its handshake fails: {error}")),
    };
    (reason, text.into())
}
