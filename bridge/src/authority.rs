//! The certificate authority: creates CAs, issues component certificates, and generates token
//! secrets.
//!
//! The replicated state holds CA keys only in sealed (encrypted) form. This module generates the
//! randomness. The signing and sealing code takes it as an argument, and generates only nonces
//! itself.

mod key_ring;
pub mod seal;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rialto_control::state::trust;
use rialto_types::error::Code;
use rialto_types::id::{SpiffeId, Timestamp, TrustDomain};
use rialto_wire::identity::{Issuer, KeyRequest, Svid, issuer, key, svid};

pub use key_ring::KeyRing;
pub use rialto_rest::secret::TokenSecret;
pub use seal::SealKey;

/// A failed certificate authority operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot create a CA for `{domain}`")]
    Create { domain: TrustDomain, source: issuer::Error },
    #[error("cannot seal the CA key of `{domain}`")]
    Seal { domain: TrustDomain, source: seal::Error },
    #[error("cannot unseal the CA key of `{domain}`")]
    Open { domain: TrustDomain, source: seal::Error },
    #[error("the stored CA of `{domain}` is not valid base64")]
    Encoding { domain: TrustDomain },
    #[error("the stored CA of `{domain}` cannot be used")]
    Issuer { domain: TrustDomain, source: issuer::Error },
    #[error("cannot issue a certificate to `{id}`")]
    Sign { id: SpiffeId, source: issuer::Error },
    #[error("cannot generate a key for `{id}`")]
    Key { id: SpiffeId, source: key::Error },
    #[error("cannot use the certificate just issued to `{id}`")]
    Svid { id: SpiffeId, source: svid::Error },
    #[error("the system random number generator failed")]
    Random,
}

impl Error {
    /// The error code returned to the client.
    pub fn code(&self) -> Code {
        let Self::Sign { source, .. } = self else { return Code::Internal };
        match source {
            issuer::Error::RequestTooLarge
            | issuer::Error::RequestMalformed
            | issuer::Error::RequestKey
            | issuer::Error::RequestSignature => Code::CertificateRequestInvalid,
            issuer::Error::OtherDomain { .. } => Code::IdentityRefused,
            issuer::Error::IssuerExpired { .. }
            | issuer::Error::Certificate(_)
            | issuer::Error::Key(_)
            | issuer::Error::KeyMismatch
            | issuer::Error::Sign { .. } => Code::Internal,
        }
    }
}

/// Issues certificates with the sealed CAs in the replicated state.
#[derive(Debug)]
pub struct CertAuthority {
    keys: KeyRing,
    /// The lifetime of issued certificates.
    lifetime: Duration,
}

impl CertAuthority {
    pub fn new(keys: impl Into<KeyRing>, lifetime: Duration) -> Self {
        Self { keys: keys.into(), lifetime }
    }

    pub fn keys(&self) -> &KeyRing {
        &self.keys
    }

    /// Creates a CA for `domain`, in its stored form. `seal` is the ID of the state's sealing key.
    pub fn create_issuer(
        &self,
        domain: &TrustDomain,
        seal: Option<&str>,
        now: Timestamp,
    ) -> Result<trust::SealedCa, Error> {
        let issuer = Issuer::create(domain, random_bytes()?, now)
            .map_err(|source| Error::Create { domain: domain.clone(), source })?;
        let certificate = STANDARD.encode(issuer.certificate());
        Ok(trust::SealedCa { certificate, ..self.seal(domain, &issuer.key(), seal)? })
    }

    /// Seals `key` as an issuer that has no certificate yet.
    pub(crate) fn seal(
        &self,
        domain: &TrustDomain,
        key: &[u8],
        seal: Option<&str>,
    ) -> Result<trust::SealedCa, Error> {
        let sealed = self.keys.get(seal).and_then(|sealing| sealing.seal(key, domain.as_str()));
        let sealed = sealed.map_err(|source| Error::Seal { domain: domain.clone(), source })?;
        let sealed_key = STANDARD.encode(sealed);
        let seal = seal.map(str::to_owned);
        Ok(trust::SealedCa { sealed_key, certificate: String::new(), seal })
    }

    /// Unseals the key of a stored issuer (PKCS #8, DER).
    pub(crate) fn unseal_key(
        &self,
        domain: &TrustDomain,
        issuer: &trust::SealedCa,
    ) -> Result<Vec<u8>, Error> {
        let sealed = decode(domain, &issuer.sealed_key)?;
        let sealing = self.keys.get(issuer.seal.as_deref());
        let key = sealing.and_then(|sealing| sealing.unseal(&sealed, domain.as_str()));
        key.map_err(|source| Error::Open { domain: domain.clone(), source })
    }

    /// Unseals a stored issuer so that it can sign.
    pub fn unseal_issuer(
        &self,
        domain: &TrustDomain,
        issuer: &trust::SealedCa,
    ) -> Result<Issuer, Error> {
        let key = self.unseal_key(domain, issuer)?;
        let certificate = trust_anchor(domain, issuer)?;
        Issuer::from_parts(&certificate, &key)
            .map_err(|source| Error::Issuer { domain: domain.clone(), source })
    }

    /// Signs `csr` for `id`. Returns the DER chain: the leaf, then the CA of its trust domain. The
    /// caller must have authenticated the requester as `id`.
    pub fn sign_csr(
        &self,
        csr: &[u8],
        id: &SpiffeId,
        issuer: &trust::SealedCa,
        now: Timestamp,
    ) -> Result<Vec<Vec<u8>>, Error> {
        self.unseal_issuer(&id.trust_domain(), issuer)?
            .sign(csr, id, random_bytes()?, self.lifetime, now)
            .map_err(|source| Error::Sign { id: id.clone(), source })
    }

    /// Generates a key and certificate for this node.
    pub fn issue_own_svid(
        &self,
        id: &SpiffeId,
        issuer: &trust::SealedCa,
        now: Timestamp,
    ) -> Result<Svid, Error> {
        let request = KeyRequest::new().map_err(|source| Error::Key { id: id.clone(), source })?;
        let chain = self.sign_csr(request.csr(), id, issuer, now)?;
        request.into_svid(chain).map_err(|source| Error::Svid { id: id.clone(), source })
    }
}

/// Returns the CA certificate (DER) of a stored issuer, without unsealing its key.
pub fn trust_anchor(domain: &TrustDomain, issuer: &trust::SealedCa) -> Result<Vec<u8>, Error> {
    decode(domain, &issuer.certificate)
}

fn decode(domain: &TrustDomain, text: &str) -> Result<Vec<u8>, Error> {
    STANDARD.decode(text).map_err(|_| Error::Encoding { domain: domain.clone() })
}

/// Returns bytes from the system's secure random number generator.
pub fn random_bytes<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| Error::Random)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests;
