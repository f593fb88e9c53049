//! Verifies certificates of CAs other than Rialto's: those of endpoints, and of an edge's clients.

use std::fmt::Write as _;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode, utf8_percent_encode};
use rialto_types::backend_tls::SubjectName;
use rialto_types::edge::ClientValidation;
use rialto_types::limits::CA_BUNDLE_BYTES_MAX;
use rialto_types::text::plain_pem;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::extensions::GeneralName;
use x509_parser::objects::{oid_registry, oid2abbrev};

use super::{crypto, x509};
use crate::digest::{hex, sha256};

/// The certificates of a `ca.crt` and nothing else; `None` if it has none or is too large.
pub fn clean_bundle(text: &str) -> Option<Arc<str>> {
    let certificates = certificates(Some(text).filter(|it| it.len() <= CA_BUNDLE_BYTES_MAX)?);
    let pem = |der| {
        let body = STANDARD.encode(der);
        format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
    };
    (!roots(&certificates).is_empty())
        .then(|| certificates.iter().map(pem).collect::<String>().into())
}

/// The URIs among a certificate's names.
pub fn uris(leaf: &CertificateDer<'_>) -> Vec<String> {
    let Ok(decoded) = x509::decode(leaf, drop) else { return Vec::new() };
    x509::uri_names(&decoded).unwrap_or_default().into_iter().map(str::to_owned).collect()
}

pub(crate) fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(&plain_pem(pem.as_bytes())).map_while(Result::ok).collect()
}

fn roots(certificates: &[CertificateDer<'static>]) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned());
    roots
}

/// CAs, each with its expiry. webpki ignores the dates of a trust anchor; OpenSSL does not.
#[derive(Debug)]
struct Anchors(Vec<(TrustAnchor<'static>, i64)>);

impl Anchors {
    fn new(certificates: &[CertificateDer<'static>]) -> Self {
        let dated = certificates.iter().filter_map(|it| {
            let expiry =
                x509::decode(it, drop).map_or(i64::MAX, |it| it.validity().not_after.timestamp());
            Some((roots(std::slice::from_ref(it)).roots.pop()?, expiry))
        });
        Self(dated.collect())
    }

    fn valid_at(&self, time: UnixTime) -> RootCertStore {
        let valid = self.0.iter().filter(|(_, expiry)| time.as_secs().cast_signed() <= *expiry);
        valid.map(|(anchor, _)| anchor.clone()).collect()
    }
}

/// `openssl req -x509` marks its certificate as a CA, which webpki refuses for a peer.
fn is_pinned(leaf: &CertificateDer<'_>, trusted: &[CertificateDer<'static>]) -> bool {
    trusted.iter().any(|it| it == leaf)
        && x509::decode(leaf, drop).is_ok_and(|it| it.validity().is_valid())
}

fn algorithms() -> &'static WebPkiSupportedAlgorithms {
    &crypto::provider().signature_verification_algorithms
}

/// The methods that both kinds of verifier must have.
macro_rules! verify_signatures {
    ($($method:ident),+) => {
        $(fn $method(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            rustls::crypto::$method(message, certificate, signature, algorithms())
        })+

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            algorithms().supported_schemes()
        }
    };
}

/// Accepts a server by its CA and one of several names, whatever the SNI.
#[derive(Debug)]
pub(crate) struct EndpointVerifier {
    trusted: Vec<CertificateDer<'static>>,
    anchors: Anchors,
    names: Vec<SubjectName>,
}

impl EndpointVerifier {
    pub(crate) fn new(trusted: Vec<CertificateDer<'static>>, names: Vec<SubjectName>) -> Self {
        Self { anchors: Anchors::new(&trusted), trusted, names }
    }
}

impl ServerCertVerifier for EndpointVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(leaf)?;
        let decoded = x509::decode(leaf, |_| CertificateError::BadEncoding)?;
        if !is_pinned(leaf, &self.trusted) {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.anchors.valid_at(now),
                intermediates,
                now,
                algorithms().all,
            )?;
        }
        let uris = x509::uri_names(&decoded).unwrap_or_default();
        let has = |name: &SubjectName| match name {
            SubjectName::Uri { uri } => uris.contains(&uri.as_str()),
            SubjectName::Hostname { hostname } => {
                // Only the same wildcard covers a label that nobody has.
                let name = ServerName::try_from(hostname.replace('*', "rialto-any-label"));
                name.is_ok_and(|name| verify_server_name(&parsed, &name).is_ok())
            }
        };
        let verified = self.names.iter().any(has).then(ServerCertVerified::assertion);
        verified.ok_or(CertificateError::NotValidForName.into())
    }

    verify_signatures!(verify_tls12_signature, verify_tls13_signature);
}

/// Verifies the clients of one listener.
#[derive(Debug)]
pub struct ClientVerifier {
    anchors: Anchors,
    subjects: Vec<DistinguishedName>,
    trusted: Vec<CertificateDer<'static>>,
    is_optional: bool,
}

impl ClientVerifier {
    /// `None` if the bundle has no certificate.
    pub fn new(validation: &ClientValidation) -> Option<Self> {
        let trusted = certificates(&validation.bundle);
        let subjects = Some(roots(&trusted).subjects()).filter(|it| !it.is_empty())?;
        Some(Self {
            anchors: Anchors::new(&trusted),
            subjects,
            trusted,
            is_optional: validation.is_optional,
        })
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if is_pinned(leaf, &self.trusted) {
            return Ok(ClientCertVerified::assertion());
        }
        let roots = Arc::new(self.anchors.valid_at(now));
        let builder =
            WebPkiClientVerifier::builder_with_provider(roots, crypto::provider().clone());
        let verifier = builder.build().map_err(|_| CertificateError::UnknownIssuer)?;
        verifier.verify_client_cert(leaf, intermediates, now)
    }

    /// The value of Envoy's `x-forwarded-client-cert`, if the chain is valid now.
    pub fn describe(&self, chain: &[CertificateDer<'_>]) -> Option<String> {
        const QUOTED: &AsciiSet = &CONTROLS.add(b'"').add(b'\\').add(b';').add(b',').add(b'=');
        const ATTRIBUTE: &AsciiSet = &QUOTED.add(b'%').add(b'+');
        const BARE: &AsciiSet = &QUOTED.add(b' ');
        let (leaf, intermediates) = chain.split_first()?;
        self.verify(leaf, intermediates, UnixTime::now()).ok()?;
        let decoded = x509::decode(leaf, drop).ok()?;
        let mut parts = Vec::from_iter(decoded.subject().iter_attributes().map(|it| {
            let key = oid2abbrev(it.attr_type(), oid_registry())
                .map_or_else(|_| it.attr_type().to_id_string(), str::to_owned);
            format!("{key}={}", percent_encode(it.as_slice(), ATTRIBUTE))
        }));
        // The order of RFC 4514.
        parts.reverse();
        let (hash, subject) = (hex(&sha256(leaf)), parts.join(","));
        let mut value = format!("Hash={hash};Subject=\"{subject}\"");
        let names = decoded.subject_alternative_name().ok()?;
        for name in names.iter().flat_map(|it| &it.value.general_names) {
            if let GeneralName::URI(text) | GeneralName::DNSName(text) = name {
                let key = if matches!(name, GeneralName::URI(_)) { "URI" } else { "DNS" };
                write!(value, ";{key}={}", utf8_percent_encode(text, BARE)).ok()?;
            }
        }
        Some(value)
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.is_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.is_optional {
            return Ok(ClientCertVerified::assertion());
        }
        self.verify(leaf, intermediates, now)
    }

    verify_signatures!(verify_tls12_signature, verify_tls13_signature);
}
