//! Single-use sign-in codes, stored as hashes in this node's memory.

use std::collections::VecDeque;
use std::time::Instant;

use crate::limits;

use crate::authority::TokenSecret;

#[derive(Debug, Default)]
pub(super) struct SignInCodes {
    /// Oldest first.
    issued: VecDeque<IssuedCode>,
}

struct IssuedCode {
    hash: String,
    actor: String,
    created: Instant,
}

impl std::fmt::Debug for IssuedCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IssuedCode").field("actor", &self.actor).finish_non_exhaustive()
    }
}

impl SignInCodes {
    /// Evicts the oldest code when the store is full.
    pub(super) fn add(&mut self, code: &str, actor: String, now: Instant) {
        self.remove_expired(now);
        if self.issued.len() >= limits::SIGN_IN_CODES_MAX {
            self.issued.pop_front();
        }
        self.issued.push_back(IssuedCode { hash: TokenSecret::hash_of(code), actor, created: now });
    }

    /// Consumes the code and returns its actor.
    pub(super) fn redeem(&mut self, code: &str, now: Instant) -> Option<String> {
        self.remove_expired(now);
        let at = self.issued.iter().position(|issued| TokenSecret::verify(code, &issued.hash))?;
        self.issued.remove(at).map(|issued| issued.actor)
    }

    fn remove_expired(&mut self, now: Instant) {
        let is_valid = |issued: &IssuedCode| {
            now.saturating_duration_since(issued.created) < limits::SIGN_IN_CODE_TTL
        };
        self.issued.retain(is_valid);
    }
}
