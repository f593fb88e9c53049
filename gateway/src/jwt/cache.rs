//! One worker's cache of the tokens whose signature it has verified.

use std::collections::HashMap;
use std::rc::Rc;

use rialto_routing::oidc::Claims;

use crate::limits;

/// The token's SHA-256 hash, and the version of the keys that verified it. A new version makes the
/// entry unreachable, so a withdrawn key stops working at once.
type CacheKey = ([u8; 32], u64);

/// Approximates LRU with two generations: when the newer is full, the older is dropped.
#[derive(Default)]
pub(super) struct TokenCache {
    /// The claims, and the length of their token.
    newer: HashMap<CacheKey, (Rc<Claims>, usize)>,
    older: HashMap<CacheKey, (Rc<Claims>, usize)>,
    newer_bytes: usize,
}

impl TokenCache {
    pub(super) fn get(&mut self, key: &CacheKey) -> Option<Rc<Claims>> {
        if let Some((claims, _)) = self.newer.get(key) {
            return Some(Rc::clone(claims));
        }
        let (claims, bytes) = self.older.remove(key)?;
        self.insert(*key, Rc::clone(&claims), bytes);
        Some(claims)
    }

    pub(super) fn insert(&mut self, key: CacheKey, claims: Rc<Claims>, bytes: usize) {
        if self.newer_bytes + bytes > limits::JWT_CACHE_BYTES_MAX / 2 {
            self.older = std::mem::take(&mut self.newer);
            self.newer_bytes = 0;
        }
        self.newer_bytes += bytes;
        self.newer.insert(key, (claims, bytes));
    }
}

#[cfg(test)]
mod tests;
