//! A cache of encoded answers for names in the `clusterset.local` zone.
//!
//! A change of the snapshot, an endpoint's health or the host's routes creates a new `ZoneState`,
//! which invalidates the whole cache. Each UDP thread has its own cache, so that none waits for
//! another.

use std::collections::HashMap;
use std::sync::Arc;

use rialto_core::answer::{self, DnsAnswer, DnsQueryType, DnsQuestion};

use crate::convert::DnsQuery;
use crate::encode::EncodedAnswer;
use crate::zone::{DnsZone, ZoneState};
use crate::{limits, packet};

#[derive(Debug, Default)]
pub(crate) struct AnswerCache {
    /// The state from which the answers were built.
    state: Arc<ZoneState>,
    index: HashMap<Vec<u8>, usize>,
    answers: Vec<EncodedAnswer>,
    bytes: usize,
    /// A scratch buffer for the lower-case question.
    key: Vec<u8>,
    /// The most recent answer that was not cached.
    uncached: EncodedAnswer,
}

#[derive(Debug)]
pub(crate) enum ZoneLookup<'a> {
    InZone(&'a EncodedAnswer),
    OutOfZone,
    /// The name is in the zone, but no snapshot has arrived yet. NXDOMAIN would be wrong, and
    /// resolvers would cache it.
    NotReady,
}

impl AnswerCache {
    pub(crate) fn get_or_resolve(&mut self, names: &DnsZone, query: &DnsQuery) -> ZoneLookup<'_> {
        if !names.is_current(&self.state) {
            self.state = names.current();
            self.clear();
        }
        query.write_cache_key(&mut self.key);
        if let Some(position) = self.index.get(&self.key) {
            return ZoneLookup::InZone(&self.answers[*position]);
        }
        let name = packet::name_to_string(query.name());
        let question = DnsQuestion { name: &name, kind: query.kind() };
        let Some(zone) = self.state.zone_data() else {
            let is_in_zone = answer::is_in_zone(&name);
            return if is_in_zone { ZoneLookup::NotReady } else { ZoneLookup::OutOfZone };
        };
        let answer = answer::resolve(&zone, &question);
        let Some(encoded) = EncodedAnswer::new(&answer, query.name()) else {
            return ZoneLookup::OutOfZone;
        };
        // Nonexistent names and unsupported types are unbounded, so they are not cached.
        if matches!(answer, DnsAnswer::NxDomain { .. }) || question.kind == DnsQueryType::Other {
            self.uncached = encoded;
            return ZoneLookup::InZone(&self.uncached);
        }
        ZoneLookup::InZone(self.insert(encoded))
    }

    fn insert(&mut self, encoded: EncodedAnswer) -> &EncodedAnswer {
        let size = encoded.size() + self.key.len();
        if self.bytes + size > limits::DNS_ZONE_CACHE_BYTES_MAX {
            self.clear();
        }
        self.bytes += size;
        let position = self.answers.len();
        self.index.insert(self.key.clone(), position);
        self.answers.push(encoded);
        &self.answers[position]
    }

    fn clear(&mut self) {
        self.index.clear();
        self.answers.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests;
