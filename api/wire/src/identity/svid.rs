//! A component's own certificate and key (X.509-SVID).

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use rialto_types::id::{SpiffeId, Timestamp};
use rialto_types::inventory::{CertificateKind, CertificateSummary};
use rialto_types::validity::Validity;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;

use super::{crypto, file, peer, pem};

/// Why a certificate and key cannot be used as ours.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the certificate is not a valid X.509-SVID")]
    Certificate(#[source] peer::Error),
    #[error("the key does not belong to the certificate of `{id}`, or is of an unknown kind")]
    Key { id: SpiffeId, source: rustls::Error },
    #[error("the file of the certificate and key cannot be used")]
    File(#[source] file::Error),
    #[error("`{path}` is not PEM with one key and its certificates: remove it and join again")]
    Pem { path: std::path::PathBuf },
}

impl Error {
    /// Whether the file is missing, which is normal before the component has joined.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::File(error) if error.is_not_found())
    }
}

/// An X.509-SVID with its key. It has exactly one SPIFFE ID and is valid for both clients and
/// servers.
pub struct Svid {
    leaf: peer::Leaf,
    key: PrivatePkcs8KeyDer<'static>,
    certified: Arc<CertifiedKey>,
}

impl Svid {
    /// Checks that the leaf is well-formed and matches the key. Only peers check expiry: an expired
    /// SVID still loads, and is then renewed or refused.
    pub fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivatePkcs8KeyDer<'static>,
    ) -> Result<Self, Error> {
        let leaf = peer::Leaf::from_chain(&chain).map_err(Error::Certificate)?;
        let certified = PrivateKeyDer::Pkcs8(key.clone_key());
        let certified = CertifiedKey::from_der(chain, certified, crypto::provider())
            .map_err(|source| Error::Key { id: leaf.id.clone(), source })?;
        Ok(Self { leaf, key, certified: Arc::new(certified) })
    }

    pub fn id(&self) -> &SpiffeId {
        &self.leaf.id
    }

    /// Leaf first, then its issuer.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.certified.cert
    }

    /// The certificate as `rialto get certificates` lists it.
    pub fn summary(&self) -> CertificateSummary {
        let component = self.id().as_component();
        let name = component.map(|(role, id)| format!("{role}/{id}")).unwrap_or_default();
        CertificateSummary::new(CertificateKind::Component, name, Some(self.validity()))
    }

    pub fn not_before(&self) -> Timestamp {
        self.leaf.not_before
    }

    pub fn not_after(&self) -> Timestamp {
        self.leaf.not_after
    }

    pub fn validity(&self) -> Validity {
        self.leaf.validity()
    }

    /// When to renew the certificate.
    pub fn renew_at(&self) -> Timestamp {
        self.validity().renew_at()
    }

    /// Whether the certificate expired more than `grace` ago, so that no peer trusts it.
    pub fn is_past_grace(&self, now: Timestamp, grace: Duration) -> bool {
        now > self.leaf.not_after.plus(grace)
    }

    /// Writes the key and the chain into one private file, so that they always match.
    pub fn store(&self, path: &Path) -> Result<(), Error> {
        let mut text = String::new();
        pem::write("PRIVATE KEY", self.key.secret_pkcs8_der(), &mut text);
        for certificate in self.chain() {
            pem::write("CERTIFICATE", certificate, &mut text);
        }
        file::write_private(path, text.as_bytes()).map_err(Error::File)
    }

    /// Reads what [`Svid::store`] wrote.
    pub fn load(path: &Path) -> Result<Self, Error> {
        let bytes = file::read_private(path, limits::SVID_FILE_BYTES_MAX).map_err(Error::File)?;
        let malformed = || Error::Pem { path: path.to_owned() };
        let key = PrivatePkcs8KeyDer::from_pem_slice(&bytes).map_err(|_| malformed())?;
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&bytes).collect();
        Self::new(chain.map_err(|_| malformed())?, key)
    }

    pub(super) fn certified_key(&self) -> Arc<CertifiedKey> {
        self.certified.clone()
    }
}

impl std::fmt::Debug for Svid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Svid")
            .field("id", &self.leaf.id)
            .field("not_after", &self.leaf.not_after)
            .finish_non_exhaustive()
    }
}
