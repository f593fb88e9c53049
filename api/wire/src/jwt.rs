//! Verifies the signatures of JSON Web Tokens with an issuer's public keys.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::{Jwk, KeyAlgorithm, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::limits;

/// The public signing keys of a JSON Web Key Set (RFC 7517).
#[derive(Debug, Deserialize)]
#[serde(from = "KeySetDocument")]
pub struct KeySet {
    keys: Vec<PublicKey>,
}

/// Keys are parsed singly, so that one of an unknown type spoils no other.
#[derive(Deserialize)]
struct KeySetDocument {
    keys: Vec<Value>,
}

#[derive(Debug)]
struct PublicKey {
    id: Option<String>,
    algorithm: Option<KeyAlgorithm>,
    key: DecodingKey,
}

/// A token with a valid signature. The caller must still check its claims.
#[derive(Debug)]
pub struct SignedToken {
    pub claims: Map<String, Value>,
    /// The header's `typ`, in lower case; empty if there is none.
    pub media_type: String,
}

/// Why a token's signature is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("it is not a signed JWT")]
    Malformed,
    #[error("it is signed with a shared secret")]
    SharedSecret,
    #[error("it needs an extension (`crit`)")]
    Critical,
    /// No key has the token's `kid`; or the token has none, and no key verifies it.
    #[error("it is signed with an unknown key")]
    UnknownKey,
    #[error("its signature is not valid")]
    Signature,
}

impl KeySet {
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Keys and URLs in the token's own header are ignored.
    pub fn verify(&self, token: &str) -> Result<SignedToken, VerifyError> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| VerifyError::Malformed)?;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(VerifyError::SharedSecret);
        }
        if header.crit.is_some() {
            return Err(VerifyError::Critical);
        }
        let mut signature_only = Validation::new(header.alg);
        signature_only.required_spec_claims.clear();
        signature_only.validate_exp = false;
        signature_only.validate_aud = false;
        let named = || self.keys.iter().filter(|key| header.kid.is_none() || header.kid == key.id);
        // A key need not have an ID (RFC 7517, 4.5).
        let unnamed = self.keys.iter().filter(|key| header.kid.is_some() && key.id.is_none());
        let usable = named().chain(unnamed).filter(|key| key.allows(header.alg));
        let decoded = usable.take(limits::JWT_KEYS_TRIED_MAX).find_map(|key| {
            jsonwebtoken::decode::<Map<String, Value>>(token, &key.key, &signature_only).ok()
        });
        match decoded {
            Some(decoded) => {
                let media_type = header.typ.as_deref().unwrap_or_default().to_ascii_lowercase();
                Ok(SignedToken { claims: decoded.claims, media_type })
            }
            None if header.kid.is_some() && named().next().is_some() => Err(VerifyError::Signature),
            None => Err(VerifyError::UnknownKey),
        }
    }
}

impl From<KeySetDocument> for KeySet {
    fn from(document: KeySetDocument) -> Self {
        Self { keys: document.keys.iter().filter_map(PublicKey::parse).collect() }
    }
}

impl PublicKey {
    fn parse(key: &Value) -> Option<Self> {
        let operations = key["key_ops"].as_array();
        let verifies =
            operations.is_none_or(|all| all.iter().any(|it| it == "verify" || it == "sign"));
        let has_known_curve = key["kty"] == "RSA"
            || matches!(key["crv"].as_str(), Some("P-256" | "P-384" | "Ed25519"));
        let jwk = Jwk::deserialize(with_canonical_numbers(key)).ok()?;
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let common = jwk.common;
        let signs = common.public_key_use.is_none_or(|it| it == PublicKeyUse::Signature);
        let is_usable =
            signs && verifies && has_known_curve && key.family() != AlgorithmFamily::Hmac;
        is_usable.then_some(Self { id: common.key_id, algorithm: common.key_algorithm, key })
    }

    /// The key decides the algorithm, by its type and its `alg` (RFC 8725, 3.1).
    fn allows(&self, algorithm: Algorithm) -> bool {
        self.key.family() == algorithm.family()
            && self.algorithm.is_none_or(|it| it == KeyAlgorithm::from(algorithm))
    }
}

/// Some issuers pad their base64, or put a sign byte before an RSA modulus (RFC 7518, 6.3.1.1). The
/// verifier accepts neither.
fn with_canonical_numbers(key: &Value) -> Value {
    let mut key = key.clone();
    for name in ["n", "e", "x", "y"] {
        let Some(Value::String(text)) = key.get_mut(name) else { continue };
        let Ok(bytes) = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')) else { continue };
        // Coordinates have a fixed length.
        let is_integer = matches!(name, "n" | "e");
        let zeros = bytes.iter().take_while(|byte| is_integer && **byte == 0).count();
        *text = URL_SAFE_NO_PAD.encode(&bytes[zeros..]);
    }
    key
}

/// The `iss` that a token claims. It is only good for choosing the keys that verify the token.
pub fn unverified_issuer(token: &str) -> Result<Option<String>, VerifyError> {
    #[derive(Deserialize)]
    struct Payload {
        iss: Option<String>,
    }
    let payload = token.split('.').nth(1).and_then(|part| URL_SAFE_NO_PAD.decode(part).ok());
    let payload = payload.and_then(|bytes| serde_json::from_slice::<Payload>(&bytes).ok());
    payload.map(|payload| payload.iss).ok_or(VerifyError::Malformed)
}
