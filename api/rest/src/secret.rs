//! Secrets of join tokens, API tokens and the admin token. Each is shown once and stored as a hash.

use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use rialto_types::id::ResourceName;
use rialto_types::text;
use rialto_wire::digest::{hex, sha256};

use crate::limits;

/// Marks an administrator's token, so that scanners for leaked secrets can find it.
const ADMIN_PREFIX: &str = "rialto-admin.";
/// Marks an API token. Its name and a dot follow.
const API_PREFIX: &str = "rialto-api.";

/// A token secret in plain text. It is shown once; the state stores only its hash.
pub struct TokenSecret(String);

impl TokenSecret {
    /// Builds a join token's secret from random bytes.
    pub fn join_token(random: [u8; 32]) -> Self {
        Self(hex(&random))
    }

    /// Builds an admin token from random bytes.
    pub fn admin_token(random: [u8; 32]) -> Self {
        Self(format!("{ADMIN_PREFIX}{}", hex(&random)))
    }

    /// Builds an API token from its name and random bytes.
    pub fn api_token(name: &ResourceName, random: [u8; 32]) -> Self {
        Self(format!("{API_PREFIX}{name}.{}", hex(&random)))
    }

    /// The name in a text that has the form of an API token.
    pub fn api_token_name(token: &str) -> Option<&str> {
        Some(token.strip_prefix(API_PREFIX)?.split_once('.')?.0)
    }

    /// Reads a user-supplied admin token from a file.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let file = path.display();
        let bytes = std::fs::read(path).with_context(|| format!("cannot read `{file}`"))?;
        let text = text::decode(bytes).map_err(|error| anyhow!("`{file}`: {error}"))?;
        let token = text.trim();
        let min = limits::ADMIN_TOKEN_CHARS_MIN;
        ensure!(
            token.len() >= min && token.bytes().all(|byte| byte.is_ascii_graphic()),
            "the administrator's token in `{file}` must be one line of at least {min} random \
             characters; make one with `openssl rand -hex 32`"
        );
        Ok(Self(token.to_owned()))
    }

    /// Returns the plain text, to be shown once to the requester.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    pub fn hash(&self) -> String {
        Self::hash_of(&self.0)
    }

    /// Returns the hex SHA-256 that the state stores. It needs no salt or slow hash, because a
    /// token has 256 bits of entropy.
    pub fn hash_of(token: &str) -> String {
        hex(&sha256(token.as_bytes()))
    }

    /// Checks in constant time whether `token` has this hash.
    pub fn verify(token: &str, known_hash: &str) -> bool {
        verify_slices_are_equal(Self::hash_of(token).as_bytes(), known_hash.as_bytes()).is_ok()
    }
}

impl std::fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenSecret").finish_non_exhaustive()
    }
}
