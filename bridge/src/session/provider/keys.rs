//! Verifies the signature of an ID token with the provider's published keys.

use rialto_routing::oidc::Claims;
use rialto_wire::jwt::{self, VerifyError};
use serde::Deserialize;

use super::error::ProviderError;

#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub(super) struct KeySet(jwt::KeySet);

impl KeySet {
    /// Returns the claims, which the caller must still check.
    pub(super) fn verify(&self, token: &str) -> Result<Claims, ProviderError> {
        let signed = self.0.verify(token).map_err(|error| match error {
            VerifyError::Malformed => ProviderError::IdToken("it is not a signed JWT"),
            VerifyError::SharedSecret => {
                ProviderError::IdToken("it is signed with a shared secret")
            }
            VerifyError::Critical => ProviderError::IdToken("it needs an extension (`crit`)"),
            // A known `kid` with a wrong signature is an unknown key too: some providers reuse ids.
            VerifyError::UnknownKey | VerifyError::Signature => ProviderError::UnknownKey,
        })?;
        // Access and logout tokens are signed with the same keys (RFC 8725, 3.11).
        if signed.media_type.ends_with("+jwt") {
            return Err(ProviderError::IdToken("it is another kind of token (`typ`)"));
        }
        Ok(signed.claims)
    }
}
