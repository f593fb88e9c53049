//! The CA of a trust domain: creates its own certificate and signs leaf certificates.
//!
//! In a running federation only the control plane holds CA keys. The code is here because every
//! package's tests need certificates, and to keep X.509 in one place.

use std::time::Duration;

use crate::limits;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};
use rialto_types::id::{SpiffeId, Timestamp, TrustDomain};
use rustls::pki_types::PrivatePkcs8KeyDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

use super::bundle::{self, TrustAnchor};
use crate::digest::{hex, sha256};

/// Why a certificate was not issued.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the certificate request is larger than {} bytes", limits::CSR_BYTES_MAX)]
    RequestTooLarge,
    #[error("the certificate request cannot be decoded (PKCS #10, DER)")]
    RequestMalformed,
    #[error("the certificate request's key is not ECDSA P-256 with SHA-256")]
    RequestKey,
    #[error("the certificate request is not signed by its own key")]
    RequestSignature,
    #[error("`{id}` is not in this CA's trust domain `{domain}`")]
    OtherDomain { id: SpiffeId, domain: TrustDomain },
    #[error("the CA of `{domain}` is not valid at {now}: rotate it")]
    IssuerExpired { domain: TrustDomain, now: Timestamp },
    #[error("the CA certificate cannot be used")]
    Certificate(#[source] bundle::Error),
    #[error("the CA's key cannot be read")]
    Key(#[source] rcgen::Error),
    #[error("the CA's key does not belong to its certificate")]
    KeyMismatch,
    #[error("cannot make the certificate of `{subject}`")]
    Sign { subject: String, source: rcgen::Error },
}

/// 16 random bytes for a certificate's serial number (RFC 5280, 4.1.2.2: unique, positive).
pub type Serial = [u8; 16];

/// The CA of one trust domain. Its certificate is the domain's trust anchor.
pub struct Issuer {
    anchor: TrustAnchor,
    not_before: Timestamp,
    not_after: Timestamp,
    key: KeyPair,
}

impl Issuer {
    /// Creates a self-signed CA for `domain` with a new key.
    pub fn create(domain: &TrustDomain, serial: Serial, now: Timestamp) -> Result<Self, Error> {
        let failed = |source| Error::Sign { subject: domain.to_string(), source };
        let key = KeyPair::generate().map_err(Error::Key)?;
        let params = base_params(serial, now, now.plus(limits::ISSUER_TTL));
        let params = as_ca(params, domain, &serial).map_err(failed)?;
        let certificate = params.self_signed(&key).map_err(failed)?;
        Self::from_parts(certificate.der(), &key.serialize_der())
    }

    /// A key (PKCS #8, DER) for a CA whose certificate somebody else signs.
    pub fn new_key() -> Result<Vec<u8>, Error> {
        Ok(KeyPair::generate().map_err(Error::Key)?.serialize_der())
    }

    /// The request for the CA certificate of `domain` with this key, in PEM.
    pub fn ca_csr(domain: &TrustDomain, key: &[u8]) -> Result<String, Error> {
        let failed = |source| Error::Sign { subject: domain.to_string(), source };
        let key = read_key(key)?;
        let params = as_ca(CertificateParams::default(), domain, &sha256(key.der_bytes()));
        let request = params.and_then(|params| params.serialize_request(&key));
        request.and_then(|request| request.pem()).map_err(failed)
    }

    /// An issuer from its certificate and its key (PKCS #8), both DER.
    pub fn from_parts(certificate: &[u8], key: &[u8]) -> Result<Self, Error> {
        let anchor = TrustAnchor::parse(certificate).map_err(Error::Certificate)?;
        let key = read_key(key)?;
        let (_, x509) = X509Certificate::from_der(certificate).map_err(|_| Error::KeyMismatch)?;
        if x509.public_key().raw != key.subject_public_key_info() {
            return Err(Error::KeyMismatch);
        }
        let (not_before, not_after) = super::x509::validity(&x509);
        Ok(Self { anchor, not_before, not_after, key })
    }

    pub fn domain(&self) -> &TrustDomain {
        self.anchor.domain()
    }

    /// The CA certificate (DER).
    pub fn certificate(&self) -> &[u8] {
        self.anchor.der()
    }

    /// The private key (PKCS #8, DER). It must be sealed before it leaves memory.
    pub fn key(&self) -> Vec<u8> {
        self.key.serialize_der()
    }

    pub fn not_after(&self) -> Timestamp {
        self.not_after
    }

    /// Issues a certificate for `id` to the key in `csr`. Returns the leaf, then the CA
    /// certificate.
    ///
    /// Only the key is read from the request; the CA sets names, usages and validity. The leaf
    /// never outlives the CA.
    pub fn sign(
        &self,
        csr: &[u8],
        id: &SpiffeId,
        serial: Serial,
        ttl: Duration,
        now: Timestamp,
    ) -> Result<Vec<Vec<u8>>, Error> {
        if id.trust_domain() != *self.domain() {
            return Err(Error::OtherDomain { id: id.clone(), domain: self.domain().clone() });
        }
        if now < self.not_before || now >= self.not_after {
            return Err(Error::IssuerExpired { domain: self.domain().clone(), now });
        }
        let key = verify_csr(csr)?;
        let failed = |source| Error::Sign { subject: id.to_string(), source };
        let mut params = base_params(serial, now, now.plus(ttl).min(self.not_after));
        params.subject_alt_names = uri_san(id.as_str()).map_err(failed)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let issuer = rcgen::Issuer::from_ca_cert_der(&self.certificate().into(), &self.key)
            .map_err(failed)?;
        let leaf = params.signed_by(&key, &issuer).map_err(failed)?;
        Ok(vec![leaf.der().to_vec(), self.certificate().to_vec()])
    }
}

impl std::fmt::Debug for Issuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issuer").field("domain", self.domain()).finish_non_exhaustive()
    }
}

fn read_key(der: &[u8]) -> Result<KeyPair, Error> {
    let key = PrivatePkcs8KeyDer::from(der);
    KeyPair::from_pkcs8_der_and_sign_algo(&key, &rcgen::PKCS_ECDSA_P256_SHA256).map_err(Error::Key)
}

/// `unique` goes into the name, so that errors can tell the two CAs of a rotation apart.
fn as_ca(
    mut params: CertificateParams,
    domain: &TrustDomain,
    unique: &[u8],
) -> Result<CertificateParams, rcgen::Error> {
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, format!("{domain} {}", hex(&unique[..4])));
    params.subject_alt_names = uri_san(&format!("spiffe://{domain}"))?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(params)
}

/// Always sets the validity, because rcgen's default is 1975 to 4096.
fn base_params(mut serial: Serial, now: Timestamp, not_after: Timestamp) -> CertificateParams {
    let time =
        |at: Timestamp| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(at.unix_ms / 1000);
    // Make the random serial positive and non-zero.
    serial[0] = serial[0] & 0x7f | 0x40;
    let skew_ms = u64::try_from(limits::CLOCK_SKEW_MAX.as_millis()).unwrap_or(u64::MAX);
    let mut params = CertificateParams::default();
    params.not_before = time(Timestamp::from_unix_ms(now.unix_ms.saturating_sub(skew_ms)));
    params.not_after = time(not_after);
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params.distinguished_name = DistinguishedName::new();
    params
}

fn uri_san(text: &str) -> Result<Vec<SanType>, rcgen::Error> {
    Ok(vec![SanType::URI(text.try_into()?)])
}

/// Returns the request's key after verifying that it signed the request.
fn verify_csr(csr: &[u8]) -> Result<rcgen::SubjectPublicKeyInfo, Error> {
    if csr.len() > limits::CSR_BYTES_MAX {
        return Err(Error::RequestTooLarge);
    }
    let (rest, request) =
        X509CertificationRequest::from_der(csr).map_err(|_| Error::RequestMalformed)?;
    if !rest.is_empty() {
        return Err(Error::RequestMalformed);
    }
    let info = &request.certification_request_info;
    let key = rcgen::SubjectPublicKeyInfo::from_der(info.subject_pki.raw)
        .map_err(|_| Error::RequestKey)?;
    if key.algorithm() != &rcgen::PKCS_ECDSA_P256_SHA256 {
        return Err(Error::RequestKey);
    }
    // The one algorithm is fixed here and not read from the request.
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key.der_bytes())
        .verify(info.raw, &request.signature_value.data)
        .map_err(|_| Error::RequestSignature)?;
    Ok(key)
}
