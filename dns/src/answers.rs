//! A cache of answers for names in the `clusterset.local` zone.
//!
//! A change of the snapshot, an endpoint's health or the host's routes creates a new `ZoneState`,
//! which invalidates the whole cache. Each UDP thread has its own cache, so that none waits for
//! another.

use std::collections::HashMap;
use std::sync::Arc;

use rialto_routing::answer::{self, DnsAnswer, DnsQueryType, DnsQuestion};
use rialto_types::id::ServiceName;

use crate::convert::DnsQuery;
use crate::imports::Importer;
use crate::zone::{DnsZone, ZoneState};
use crate::{limits, packet};

/// The form in which a cache keeps an answer.
pub(crate) trait ZoneAnswer: Default {
    /// `question` is the queried name in wire format. Returns `None` for a name outside the zone.
    fn new(answer: &DnsAnswer, question: &[u8]) -> Option<Self>;

    /// The approximate memory use in bytes.
    fn size(&self) -> usize;

    /// Builds the response to a query, in at most `limit` bytes. `draw` selects the first record
    /// group.
    fn reply(&self, query: &DnsQuery, limit: usize, draw: u64) -> Vec<u8>;
}

#[derive(Debug, Default)]
pub(crate) struct AnswerCache<A> {
    /// The state from which the answers were built.
    state: Arc<ZoneState>,
    index: HashMap<Vec<u8>, usize>,
    answers: Vec<CachedAnswer<A>>,
    bytes: usize,
    /// A scratch buffer for the lower-case question.
    key: Vec<u8>,
    /// The most recent answer that was not cached.
    uncached: CachedAnswer<A>,
}

#[derive(Debug, Default)]
struct CachedAnswer<A> {
    prepared: A,
    /// The requested import that the name belongs to, and the round of its last recorded use.
    import: Option<(ServiceName, Option<u64>)>,
}

impl<A> CachedAnswer<A> {
    fn record_use(&mut self, importer: &Importer) -> &A {
        if let Some((service, last_round)) = &mut self.import {
            importer.record_use(service, last_round);
        }
        &self.prepared
    }
}

#[derive(Debug)]
pub(crate) enum ZoneLookup<'a, A> {
    InZone(&'a A),
    OutOfZone,
    /// The name is in the zone, but no snapshot has arrived yet. NXDOMAIN would be wrong, and
    /// resolvers would cache it.
    NotReady,
    /// The name may belong to a service that the cluster has not imported.
    NeedsImport(ServiceName),
}

impl<A: ZoneAnswer> AnswerCache<A> {
    pub(crate) fn get_or_resolve(
        &mut self,
        names: &DnsZone,
        importer: &Importer,
        query: &DnsQuery,
    ) -> ZoneLookup<'_, A> {
        if !names.is_current(&self.state) {
            self.state = names.current();
            self.clear();
        }
        query.write_cache_key(&mut self.key);
        if let Some(position) = self.index.get(&self.key) {
            return ZoneLookup::InZone(self.answers[*position].record_use(importer));
        }
        let name = packet::name_to_string(query.name());
        let question = DnsQuestion { name: &name, kind: query.kind() };
        let Some(zone) = self.state.zone_data() else {
            let is_in_zone = answer::is_in_zone(&name);
            return if is_in_zone { ZoneLookup::NotReady } else { ZoneLookup::OutOfZone };
        };
        let import = answer::requested_service(zone.snapshot, &name);
        if let Some(service) = import.as_ref().filter(|it| importer.is_needed(zone.snapshot, it)) {
            return ZoneLookup::NeedsImport(service.clone());
        }
        let import = import.filter(|service| zone.snapshot.services.contains_key(service));
        let import = import.map(|service| (service, None));
        let answer = answer::resolve(&zone, &question);
        let Some(prepared) = A::new(&answer, query.name()) else {
            return ZoneLookup::OutOfZone;
        };
        // Nonexistent names and unsupported types are unbounded, so they are not cached.
        if matches!(answer, DnsAnswer::NxDomain { .. }) || question.kind == DnsQueryType::Other {
            self.uncached = CachedAnswer { prepared, import };
            return ZoneLookup::InZone(self.uncached.record_use(importer));
        }
        ZoneLookup::InZone(self.insert(CachedAnswer { prepared, import }).record_use(importer))
    }

    fn insert(&mut self, answer: CachedAnswer<A>) -> &mut CachedAnswer<A> {
        let size = answer.prepared.size() + self.key.len();
        if self.bytes + size > limits::DNS_ZONE_CACHE_BYTES_MAX {
            self.clear();
        }
        self.bytes += size;
        let position = self.answers.len();
        self.index.insert(self.key.clone(), position);
        self.answers.push(answer);
        &mut self.answers[position]
    }

    fn clear(&mut self) {
        self.index.clear();
        self.answers.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests;
