//! The sealing key, shared by all nodes, which encrypts the CA keys in the replicated state.

use std::path::{Path, PathBuf};

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac;
use rialto_wire::digest::hex;
use rialto_wire::identity::file;

const KEY_BYTES: usize = 32;
/// The first byte of all sealed data. It identifies the encryption scheme.
const VERSION: u8 = 1;

/// A failure to load, store or use a sealing key.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the seal key file cannot be used")]
    File(#[source] file::Error),
    #[error(
        "`{path}` exists: a seal key is never replaced, because the CA keys it protects would be \
         lost"
    )]
    Exists { path: PathBuf },
    #[error("`{path}` has {found} bytes; a seal key has {KEY_BYTES}: restore it from a backup")]
    Length { path: PathBuf, found: usize },
    #[error("this node does not have the sealing key `{id}`: remove it, and let it join again")]
    Missing { id: String },
    #[error("encryption failed")]
    Cipher,
    #[error("sealed with scheme {found}, this version of Rialto knows {VERSION}: upgrade it")]
    Version { found: u8 },
    #[error(
        "the seal key cannot decrypt it: the key belongs to another federation, or the data is \
         damaged"
    )]
    Sealed,
}

/// A 32-byte key that only control plane nodes have, each in a private file.
#[derive(Clone)]
pub struct SealKey([u8; KEY_BYTES]);

impl SealKey {
    /// The bytes are generated at the first start, or received when a node joins.
    pub fn from_bytes(bytes: [u8; KEY_BYTES]) -> Self {
        Self(bytes)
    }

    /// Secret: write it only to the key file, or send it to a joining node.
    pub fn as_bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }

    /// Writes the key to a file that only its owner can read. Never overwrites a different key.
    pub fn store(&self, path: &Path) -> Result<(), Error> {
        match Self::load(path) {
            Ok(Some(stored)) if stored.0 == self.0 => Ok(()),
            Ok(None) => file::write_private(path, &self.0).map_err(Error::File),
            Ok(Some(_)) | Err(Error::Length { .. }) => Err(Error::Exists { path: path.to_owned() }),
            Err(error) => Err(error),
        }
    }

    /// Reads the key file. Returns `None` if it does not exist, as before the first start.
    pub fn load(path: &Path) -> Result<Option<Self>, Error> {
        let bytes = match file::read_private(path, 2 * KEY_BYTES as u64) {
            Ok(bytes) => bytes,
            Err(error) if error.is_not_found() => return Ok(None),
            Err(error) => return Err(Error::File(error)),
        };
        let key = bytes.as_slice().try_into();
        let length = |_| Error::Length { path: path.to_owned(), found: bytes.len() };
        Ok(Some(Self(key.map_err(length)?)))
    }

    /// Encrypts with AES-256-GCM: version, random nonce, ciphertext and tag. What is sealed for
    /// one context, such as a trust domain, cannot be opened for another.
    ///
    /// Random nonces of 96 bits are safe for 2^32 messages (NIST SP 800-38D, 8.3); a federation
    /// seals a few thousand keys in its life.
    pub(crate) fn seal(&self, secret: &[u8], context: &str) -> Result<Vec<u8>, Error> {
        let mut data = secret.to_vec();
        let nonce = self
            .cipher()?
            .seal_in_place_append_tag(Aad::from(context), &mut data)
            .map_err(|_| Error::Cipher)?;
        let mut sealed = vec![VERSION];
        sealed.extend_from_slice(nonce.as_ref());
        sealed.append(&mut data);
        Ok(sealed)
    }

    pub(crate) fn unseal(&self, sealed: &[u8], context: &str) -> Result<Vec<u8>, Error> {
        let (&version, rest) = sealed.split_first().ok_or(Error::Sealed)?;
        if version != VERSION {
            return Err(Error::Version { found: version });
        }
        let (nonce, data) = rest.split_first_chunk::<NONCE_LEN>().ok_or(Error::Sealed)?;
        let mut data = data.to_vec();
        let secret = self
            .cipher()?
            .open_in_place(Nonce::from(nonce), Aad::from(context), &mut data)
            .map_err(|_| Error::Sealed)?;
        Ok(secret.to_vec())
    }

    /// Identifies the key in the replicated state without revealing it.
    pub fn id(&self) -> String {
        hex(&self.derive("the name of a sealing key").0[..8])
    }

    /// Derives a subkey for one purpose. Every node derives the same subkey.
    pub(crate) fn derive(&self, purpose: &str) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        let tag = hmac::sign(&key, purpose.as_bytes());
        Self(tag.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    fn cipher(&self) -> Result<RandomizedNonceKey, Error> {
        RandomizedNonceKey::new(&AES_256_GCM, &self.0).map_err(|_| Error::Cipher)
    }
}

impl std::fmt::Debug for SealKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SealKey").finish_non_exhaustive()
    }
}
