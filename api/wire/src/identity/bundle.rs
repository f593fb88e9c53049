//! The trust bundle: the trust anchors (CA certificates) of each trust domain.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use crate::limits;
use rialto_types::id::{Timestamp, TrustDomain};
use rialto_types::ordered::CollectTree as _;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::{Fingerprint, file, pem, x509};

/// Why a certificate cannot be a trust anchor.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the CA certificate is not valid X.509: {what}")]
    Malformed { what: &'static str },
    #[error(
        "the certificate may not issue others: a trust anchor is a CA with the usage keyCertSign"
    )]
    NotCa,
    #[error("the CA certificate must have exactly one URI name, `spiffe://TRUST-DOMAIN`")]
    Name,
    #[error("the CA certificate is for `{found}`, not for `{expected}`")]
    OtherDomain { expected: TrustDomain, found: TrustDomain },
    #[error("`{domain}` has more than {} trust anchors", limits::ANCHORS_PER_DOMAIN_MAX)]
    TooMany { domain: TrustDomain },
    #[error("the file of the trust bundle cannot be used")]
    File(#[source] file::Error),
    #[error("`{path}` is not PEM with CA certificates: remove it and join again")]
    Pem { path: std::path::PathBuf },
}

impl Error {
    /// Whether the file is missing, which is normal before the component has joined.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::File(error) if error.is_not_found())
    }
}

/// A CA certificate, trusted only for the trust domain that it names.
#[derive(Debug)]
pub struct TrustAnchor {
    domain: TrustDomain,
    der: CertificateDer<'static>,
    not_before: Timestamp,
    not_after: Timestamp,
    root: RootCertStore,
}

/// All other fields are derived from the certificate.
impl PartialEq for TrustAnchor {
    fn eq(&self, other: &Self) -> bool {
        self.der == other.der
    }
}

impl TrustAnchor {
    pub fn parse(der: &[u8]) -> Result<Self, Error> {
        let malformed = |what| Error::Malformed { what };
        let certificate = x509::decode(der, malformed)?;
        let extension = |_| malformed("an extension is broken or there twice");
        let is_ca =
            certificate.basic_constraints().map_err(extension)?.is_some_and(|it| it.value.ca);
        let signs =
            certificate.key_usage().map_err(extension)?.is_some_and(|it| it.value.key_cert_sign());
        if !is_ca || !signs {
            return Err(Error::NotCa);
        }
        let uris = x509::uri_names(&certificate).map_err(extension)?;
        let [uri] = uris[..] else { return Err(Error::Name) };
        let domain = uri.strip_prefix("spiffe://").and_then(|domain| domain.parse().ok());
        let domain = domain.ok_or(Error::Name)?;
        let (not_before, not_after) = x509::validity(&certificate);
        let der = CertificateDer::from(der.to_vec());
        let mut root = RootCertStore::empty();
        root.add(der.clone()).map_err(|_| malformed("it cannot be a trust anchor"))?;
        Ok(Self { domain, der, not_before, not_after, root })
    }

    pub fn domain(&self) -> &TrustDomain {
        &self.domain
    }

    pub fn der(&self) -> &[u8] {
        &self.der
    }

    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.der)
    }

    pub fn not_before(&self) -> Timestamp {
        self.not_before
    }

    pub fn not_after(&self) -> Timestamp {
        self.not_after
    }

    pub fn is_valid(&self, now: Timestamp) -> bool {
        self.not_before <= now && now <= self.not_after
    }

    pub fn root(&self) -> &RootCertStore {
        &self.root
    }
}

/// Trust anchors by trust domain. Domains are never pooled: a peer's certificate is checked only
/// against the anchors of the domain that it names.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TrustBundle {
    anchors: BTreeMap<TrustDomain, Vec<Arc<TrustAnchor>>>,
}

impl TrustBundle {
    /// Adds an anchor for `domain`; one that names another domain is refused.
    pub fn insert(&mut self, domain: &TrustDomain, der: &[u8]) -> Result<(), Error> {
        let anchor = TrustAnchor::parse(der)?;
        if anchor.domain != *domain {
            let found = anchor.domain;
            return Err(Error::OtherDomain { expected: domain.clone(), found });
        }
        self.insert_anchor(anchor)
    }

    /// Adds an anchor for the domain that it names.
    pub fn insert_anchor(&mut self, anchor: TrustAnchor) -> Result<(), Error> {
        let anchors = self.anchors.entry(anchor.domain.clone()).or_default();
        if anchors.iter().any(|known| known.der == anchor.der) {
            return Ok(());
        }
        if anchors.len() == limits::ANCHORS_PER_DOMAIN_MAX {
            return Err(Error::TooMany { domain: anchor.domain });
        }
        anchors.push(Arc::new(anchor));
        Ok(())
    }

    pub fn anchors(&self, domain: &TrustDomain) -> &[Arc<TrustAnchor>] {
        self.anchors.get(domain).map_or(&[], Vec::as_slice)
    }

    pub fn domains(&self) -> impl Iterator<Item = &TrustDomain> {
        self.anchors.keys()
    }

    pub fn is_empty(&self) -> bool {
        self.anchors.is_empty()
    }

    pub fn fingerprints(&self, domain: &TrustDomain) -> Vec<Fingerprint> {
        self.anchors(domain).iter().map(|anchor| anchor.fingerprint()).collect()
    }

    /// This bundle with the anchors of `newer` for each domain that `newer` has.
    pub fn merged_with(&self, newer: Self) -> Self {
        Self { anchors: self.anchors.clone().into_iter().chain(newer.anchors).collect_tree() }
    }

    /// Returns the non-signing CAs of each domain in `current`, plus those of `self` that `current`
    /// no longer lists. Drops domains that are gone.
    pub fn with_rotated(&self, current: &Self) -> Self {
        let of_domain = |(domain, anchors): (&TrustDomain, &Vec<Arc<TrustAnchor>>)| {
            let earlier = self.anchors(domain).iter().filter(|it| !anchors.contains(it));
            let rotated = anchors.iter().skip(1).chain(earlier).cloned();
            (domain.clone(), rotated.take(limits::ANCHORS_PER_DOMAIN_MAX).collect())
        };
        Self { anchors: current.anchors.iter().map(of_domain).collect_tree() }
    }

    /// The anchors among the certificates of a PEM text; other certificates are left out.
    pub fn from_pem(text: &[u8]) -> Self {
        let mut bundle = Self::default();
        for der in CertificateDer::pem_slice_iter(text).flatten() {
            let _ = TrustAnchor::parse(&der).and_then(|anchor| bundle.insert_anchor(anchor));
        }
        bundle
    }

    /// The anchors of one domain, as PEM.
    pub fn to_pem(&self, domain: &TrustDomain) -> String {
        let mut text = String::new();
        for anchor in self.anchors(domain) {
            pem::write("CERTIFICATE", &anchor.der, &mut text);
        }
        text
    }

    /// Writes every anchor into one PEM file.
    pub fn store(&self, path: &Path) -> Result<(), Error> {
        let text: String = self.domains().map(|domain| self.to_pem(domain)).collect();
        file::write_private(path, text.as_bytes()).map_err(Error::File)
    }

    /// Reads what [`TrustBundle::store`] wrote; each anchor names its domain itself.
    pub fn load(path: &Path) -> Result<Self, Error> {
        let bytes = file::read_private(path, limits::BUNDLE_FILE_BYTES_MAX);
        let bytes = bytes.map_err(Error::File)?;
        let mut bundle = Self::default();
        for der in CertificateDer::pem_slice_iter(&bytes) {
            let der = der.map_err(|_| Error::Pem { path: path.to_owned() })?;
            bundle.insert_anchor(TrustAnchor::parse(&der)?)?;
        }
        Ok(bundle)
    }
}
