//! The persistent key for stateless resets, by which peers detect a gateway restart immediately.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::hmac;
use quinn_proto::crypto::HmacKey;
use rialto_types::error::Chain;
use rialto_wire::identity::file;

use super::stray::ConnectionIdKey;

const FILE: &str = "tunnel.key";
const BYTES: usize = 32;

/// After a restart, peers keep sending on connections that no longer exist. With the same secret,
/// the gateway can reply with a stateless reset (RFC 9000 10.3), so they redial without waiting for
/// the idle timeout.
#[derive(Clone)]
pub struct ResetSecret([u8; BYTES]);

impl fmt::Debug for ResetSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResetSecret")
    }
}

impl ResetSecret {
    /// A random secret that is not persisted.
    pub fn random() -> Self {
        Self(rand::random())
    }

    /// Loads the secret from `dir`, or creates it there. Errors are only logged, because stateless
    /// resets are an optimization.
    pub fn load_or_create(dir: &Path) -> Self {
        let path = dir.join(FILE);
        match file::read_private(&path, BYTES as u64) {
            Ok(bytes) if bytes.len() == BYTES => {
                let mut secret = [0; BYTES];
                secret.copy_from_slice(&bytes);
                return Self(secret);
            }
            Ok(_) => {}
            Err(error) if error.is_not_found() => {}
            Err(error) => {
                let error = Chain(&error);
                tracing::warn!(%error, "cannot read the tunnel key; writing a new one");
            }
        }
        let new = Self::random();
        if let Err(error) = file::write_private(&path, &new.0) {
            let error = Chain(&error);
            tracing::warn!(%error, "cannot write the tunnel key; peers will notice a restart of \
                 this gateway a second later");
        }
        new
    }

    pub(super) fn reset_key(&self) -> Arc<dyn HmacKey> {
        Arc::new(hmac::Key::new(hmac::HMAC_SHA256, self.derive(b"stateless resets").as_ref()))
    }

    /// For one HTTP/3 port. With a shared key, one port would reveal the reset tokens of another.
    pub fn http3_reset_key(&self, port: u16) -> Arc<dyn HmacKey> {
        let derived = self.derive(format!("HTTP/3 on port {port}").as_bytes());
        Arc::new(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref()))
    }

    pub(super) fn connection_id_key(&self) -> ConnectionIdKey {
        let derived = self.derive(b"connection ids");
        let bytes = derived.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
        ConnectionIdKey::new(u64::from_be_bytes(*bytes))
    }

    fn derive(&self, purpose: &[u8]) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), purpose)
    }
}

#[cfg(test)]
mod tests;
