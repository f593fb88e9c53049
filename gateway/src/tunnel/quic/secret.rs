//! What a gateway keeps over a restart, so that its peers learn at once that it was one.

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

/// Peers go on sending to connections that ended with the process. Who has the secret can answer
/// them with a reset (RFC 9000, 10.3), and they dial again without waiting for silence.
#[derive(Clone)]
pub struct ResetSecret([u8; BYTES]);

impl fmt::Debug for ResetSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl ResetSecret {
    /// One that ends with the process.
    pub fn random() -> Self {
        Self(rand::random())
    }

    /// That of the folder, or a new one for it. Resets are a courtesy: without the file all else
    /// works.
    pub fn load(dir: &Path) -> Self {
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
                tracing::warn!(%error, "the tunnel's key cannot be read; a new one is written");
            }
        }
        let new = Self::random();
        if let Err(error) = file::write_private(&path, &new.0) {
            let error = Chain(&error);
            tracing::warn!(%error, "peers will notice a restart of this gateway a second later");
        }
        new
    }

    pub(super) fn reset_key(&self) -> Arc<dyn HmacKey> {
        Arc::new(hmac::Key::new(hmac::HMAC_SHA256, self.derive(b"stateless resets").as_ref()))
    }

    pub(super) fn ids(&self) -> ConnectionIdKey {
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
