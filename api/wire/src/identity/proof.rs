//! Serves and verifies the control plane's CA certificates, authenticated by the administrator's
//! token.
//!
//! A client that has only that token fetches them from a node's admin port over plain HTTP and
//! verifies the MAC. It can then use the REST API over TLS without revealing the token to an
//! impostor. New nodes of a group and backup jobs start this way.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use serde::{Deserialize, Serialize};

use super::TrustBundle;
use crate::digest::{hex, sha256};
use crate::web::{self, ExternalServer};

/// The admin path that serves an [`AnchorProof`].
pub const PATH: &str = "/anchors";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnchorProof {
    /// In PEM.
    anchors: String,
    /// HMAC-SHA-256 of `anchors` and the client's nonce, in hex.
    mac: String,
}

/// Why a node's CA certificates are not known.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the node did not send its CA certificates")]
    Fetch(#[source] web::FetchError),
    #[error("the node has another administrator's token than the one that was given")]
    TokenMismatch,
}

impl AnchorProof {
    /// `token_hash` is the SHA-256 of the administrator's token in hex, which is all that nodes
    /// store. `nonce` prevents the replay of a proof from before a rotation.
    pub fn new(anchors: String, token_hash: &str, nonce: &str) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, token_hash.as_bytes());
        let mac =
            hex(hmac::sign(&key, &[&sha256(nonce.as_bytes())[..], anchors.as_bytes()].concat())
                .as_ref());
        Self { anchors, mac }
    }

    pub fn verify(&self, token: &str, nonce: &str) -> Result<TrustBundle, Error> {
        let expected = Self::new(self.anchors.clone(), &hex(&sha256(token.as_bytes())), nonce);
        verify_slices_are_equal(expected.mac.as_bytes(), self.mac.as_bytes())
            .map_err(|_| Error::TokenMismatch)?;
        Ok(TrustBundle::from_pem(self.anchors.as_bytes()))
    }
}

/// The CA certificates of the node whose admin port is `url`.
pub async fn fetch(url: web::BaseUrl, token: &str) -> Result<TrustBundle, Error> {
    let site = ExternalServer::new(url);
    let nonce = hex(&rand::random::<[u8; 16]>());
    let body = site.get(PATH, &[("nonce", nonce.clone())]).await.map_err(Error::Fetch)?;
    let unreadable = |error| Error::Fetch(web::FetchError::Body(Box::new(error)));
    serde_json::from_slice::<AnchorProof>(&body).map_err(unreadable)?.verify(token, &nonce)
}

#[cfg(test)]
mod tests;
