//! Host name certificates, for clients that verify one: browsers, resolvers and curl.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rialto_types::error::Chain;
use rialto_types::id::Timestamp;
use rustls::ServerConfig;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};

use super::{ClientAuth, Identity, crypto, x509};

/// PEM files with a certificate chain and its key. They are read for each client, so a renewal
/// needs no restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CertificateFiles {
    pub certificate_file: PathBuf,
    pub key_file: PathBuf,
}

/// Why the certificate files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{path}` cannot be read as PEM")]
    File { path: PathBuf, source: pem::Error },
    #[error("the key in `{key}` and the certificate in `{certificate}` do not match")]
    Pair { key: PathBuf, certificate: PathBuf, source: rustls::Error },
}

/// The certificates of a PEM file that a user supplies.
pub(crate) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    CertificateDer::pem_slice_iter(&read_pem(path)?).collect()
}

fn read_pem(path: &Path) -> Result<Vec<u8>, pem::Error> {
    std::fs::read(path).map(|bytes| rialto_types::text::plain_pem(&bytes)).map_err(pem::Error::Io)
}

impl CertificateFiles {
    pub fn read(&self) -> Result<CertifiedKey, Error> {
        let Self { certificate_file, key_file } = self;
        let of = |path: &PathBuf| {
            let path = path.clone();
            |source| Error::File { path, source }
        };
        let chain = read_certificates(certificate_file).map_err(of(certificate_file))?;
        if chain.is_empty() {
            return Err(of(certificate_file)(pem::Error::NoItemsFound));
        }
        let key = read_pem(key_file).and_then(|pem| PrivateKeyDer::from_pem_slice(&pem));
        let key = key.map_err(of(key_file))?;
        certified_key(chain, key).map_err(|source| Error::Pair {
            key: key_file.clone(),
            certificate: certificate_file.clone(),
            source,
        })
    }
}

/// Pairs a chain with its key. Unlike rustls, it accepts a certificate that only other verifiers
/// do, such as one of version 1: judging it is the peer's business.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, rustls::Error> {
    let key = crypto::provider().key_provider.load_private_key(key)?;
    let first = chain.first().ok_or(rustls::Error::NoCertificatesPresented)?;
    let decoded = x509::decode(first, |_| rustls::CertificateError::BadEncoding)?;
    if key.public_key().is_some_and(|public| *public != *decoded.public_key().raw) {
        return Err(rustls::InconsistentKeys::KeyMismatch.into());
    }
    Ok(CertifiedKey::new(chain, key))
}

/// From when and until when a certificate of any issuer is valid; `None` if it cannot be decoded.
pub fn validity(certificate: &CertificateDer<'_>) -> Option<(Timestamp, Timestamp)> {
    x509::decode(certificate, drop).ok().map(|decoded| x509::validity(&decoded))
}

impl Identity {
    /// Like [`Identity::server_config`], but presents the files' certificate to clients that send
    /// SNI. Rialto's own clients send none and verify the SPIFFE ID.
    pub fn sni_server_config(
        &self,
        files: CertificateFiles,
        clients: ClientAuth,
        alpn: &[&[u8]],
    ) -> ServerConfig {
        let mut config = self.server_config(clients, alpn);
        config.cert_resolver = Arc::new(SniResolver { identity: self.clone(), files });
        config
    }
}

#[derive(Debug)]
struct SniResolver {
    identity: Identity,
    files: CertificateFiles,
}

impl ResolvesServerCert for SniResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.server_name().is_none() {
            return self.identity.resolve(hello);
        }
        match self.files.read() {
            Ok(key) => Some(Arc::new(key)),
            Err(error) => {
                tracing::warn!(error = %Chain(&error), "cannot load the certificate for a TLS \
                     client");
                None
            }
        }
    }
}

#[cfg(test)]
mod tests;
