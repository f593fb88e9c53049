//! Secrets of join tokens and of the administrator: shown once, kept as their hash.

use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use rialto_types::text;
use rialto_wire::digest::{hex, sha256};

use crate::limits;

/// Marks an administrator's token, so that scanners for leaked secrets can find it.
const ADMIN_PREFIX: &str = "rialto-admin.";

/// A secret that was just made. Its text is shown once; the state keeps [`Secret::hash`].
pub struct TokenSecret(String);

impl TokenSecret {
    /// The secret of a join token, from random bytes.
    pub fn join_token(random: [u8; 32]) -> Self {
        Self(hex(&random))
    }

    /// The administrator's token, from random bytes.
    pub fn admin_token(random: [u8; 32]) -> Self {
        Self(format!("{ADMIN_PREFIX}{}", hex(&random)))
    }

    /// The administrator's token that somebody else made, from its file.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let file = path.display();
        let bytes = std::fs::read(path).with_context(|| format!("cannot read `{file}`"))?;
        let text = text::decode(bytes).map_err(|error| anyhow!("`{file}`: {error}"))?;
        let (token, min) = (text.trim(), limits::ADMIN_TOKEN_CHARS_MIN);
        ensure!(
            token.len() >= min && token.bytes().all(|byte| byte.is_ascii_graphic()),
            "the administrator's token in `{file}` must be one line of at least {min} random \
             characters; make one with `openssl rand -hex 32`"
        );
        Ok(Self(token.to_owned()))
    }

    /// The text to show, once, to who asked for it.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    pub fn hash(&self) -> String {
        Self::hash_of(&self.0)
    }

    /// SHA-256 in hex, as the state keeps it. Not salted and not slow: what is hashed has 256 bits
    /// of chance, which no dictionary holds.
    pub fn hash_of(token: &str) -> String {
        hex(&sha256(token.as_bytes()))
    }

    /// Whether `shown` is the secret with this hash, in a time that does not depend on where they
    /// differ.
    pub fn verify(token: &str, known_hash: &str) -> bool {
        verify_slices_are_equal(Self::hash_of(token).as_bytes(), known_hash.as_bytes()).is_ok()
    }
}

impl std::fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secret").finish_non_exhaustive()
    }
}
