//! Single-use sign-in codes, stored as hashes in this node's memory.

use std::collections::VecDeque;
use std::time::Instant;

use rialto_rest::secret::TokenSecret;
use rialto_types::api::session::BrowserSession;
use rialto_types::rbac::UserInfo;

use crate::limits;

/// A user, and their session unless they have a token.
pub(super) type Caller = (UserInfo, Option<BrowserSession>);

#[derive(Debug, Default)]
pub(super) struct SignInCodes {
    /// Oldest first.
    issued: VecDeque<IssuedCode>,
}

struct IssuedCode {
    hash: String,
    caller: Caller,
    created: Instant,
}

impl std::fmt::Debug for IssuedCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IssuedCode").field("caller", &self.caller).finish_non_exhaustive()
    }
}

impl SignInCodes {
    /// Evicts the oldest code when the store is full.
    pub(super) fn add(&mut self, code: &str, caller: Caller, now: Instant) {
        self.remove_expired(now);
        if self.issued.len() >= limits::SIGN_IN_CODES_MAX {
            self.issued.pop_front();
        }
        self.issued.push_back(IssuedCode {
            hash: TokenSecret::hash_of(code),
            caller,
            created: now,
        });
    }

    /// Consumes the code and returns who created it.
    pub(super) fn redeem(&mut self, code: &str, now: Instant) -> Option<Caller> {
        self.remove_expired(now);
        let at = self.issued.iter().position(|issued| TokenSecret::verify(code, &issued.hash))?;
        self.issued.remove(at).map(|issued| issued.caller)
    }

    fn remove_expired(&mut self, now: Instant) {
        let is_valid = |issued: &IssuedCode| {
            now.saturating_duration_since(issued.created) < limits::SIGN_IN_CODE_TTL
        };
        self.issued.retain(is_valid);
    }
}
