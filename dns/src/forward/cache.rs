//! Caches upstream responses for their TTL.
//!
//! The cache has two generations. A hit moves an entry to the young one. When that is full, it
//! replaces the old one. This approximates LRU at a fixed cost and without a list.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;

use super::{QueryKey, ResponseBytes};
use crate::packet::{self, Layout, code};

#[derive(Debug, Default)]
pub(crate) struct Cache {
    young: HashMap<QueryKey, CachedResponse>,
    old: HashMap<QueryKey, CachedResponse>,
}

#[derive(Debug, Clone)]
struct CachedResponse {
    answer: ResponseBytes,
    layout: Arc<Layout>,
    stored: Instant,
    expires: Instant,
}

impl Cache {
    /// The cached response, with its TTLs reduced by its age.
    pub(crate) fn get(&mut self, key: &QueryKey, now: Instant) -> Option<ResponseBytes> {
        let entry = match self.young.get(key) {
            Some(entry) => entry.clone(),
            None => {
                let entry = self.old.remove(key)?;
                if now < entry.expires {
                    self.put(key.clone(), entry.clone());
                }
                entry
            }
        };
        if now >= entry.expires {
            self.young.remove(key);
            return None;
        }
        let age_s = u32::try_from((now - entry.stored).as_secs()).unwrap_or(u32::MAX);
        if age_s == 0 {
            return Some(entry.answer);
        }
        let mut bytes = entry.answer.to_vec();
        for (at, ttl) in &entry.layout.ttls {
            let left = ttl.saturating_sub(age_s);
            bytes[*at..at + 4].copy_from_slice(&left.to_be_bytes());
        }
        Some(Arc::new(bytes))
    }

    pub(super) fn insert(&mut self, key: QueryKey, answer: &ResponseBytes, now: Instant) {
        if answer.len() > limits::DNS_CACHE_ENTRY_BYTES_MAX {
            return;
        }
        let Some(layout) = packet::parse_layout(answer) else { return };
        let Some(lifetime) = cache_ttl(answer, &layout).filter(|it| !it.is_zero()) else { return };
        let answer = Arc::clone(answer);
        let layout = Arc::new(layout);
        self.put(key, CachedResponse { answer, layout, stored: now, expires: now + lifetime });
    }

    fn put(&mut self, key: QueryKey, entry: CachedResponse) {
        if self.young.len() >= limits::DNS_CACHE_ENTRIES_MAX / 2 {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key, entry);
    }
}

/// How long a response may be cached; `None` if it is not cacheable.
fn cache_ttl(answer: &[u8], layout: &Layout) -> Option<Duration> {
    let header = packet::header(answer)?;
    let is_positive = header.code == code::NO_ERROR && header.counts[1] > 0;
    let is_negative = header.code == code::NXDOMAIN || header.code == code::NO_ERROR;
    let seconds = |ttl: u32| Duration::from_secs(ttl.into());
    if header.is_truncated {
        None
    } else if is_positive {
        Some(seconds(layout.ttl_min()?).min(limits::DNS_CACHE_TTL_MAX))
    } else if is_negative {
        // A negative answer without an SOA record has no TTL (RFC 2308, 5).
        Some(seconds(layout.negative_ttl?).min(limits::DNS_CACHE_NEGATIVE_TTL_MAX))
    } else {
        None
    }
}

#[cfg(test)]
mod tests;
