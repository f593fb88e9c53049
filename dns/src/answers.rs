//! The answers that were asked for since names last changed, ready to send.
//!
//! A change of the snapshot, of an endpoint's health or of the machine's routes makes a new `Held`,
//! and with it everything here is forgotten. Each thread that answers has answers of its own, so
//! that none waits for another.

use std::collections::HashMap;
use std::sync::Arc;

use crate::limits;
use rialto_core::answer::{self, DnsAnswer, DnsQueryType, DnsQuestion};

use crate::convert::DnsQuery;
use crate::encode::EncodedAnswer;
use crate::packet;
use crate::zone::{DnsZone, ZoneState};

#[derive(Debug, Default)]
pub(crate) struct AnswerCache {
    /// What they were made from.
    state: Arc<ZoneState>,
    index: HashMap<Vec<u8>, usize>,
    answers: Vec<EncodedAnswer>,
    bytes: usize,
    /// The question looked for, in lower case.
    key: Vec<u8>,
    /// The last answer that was not kept.
    uncached: EncodedAnswer,
}

/// What is known of a question.
#[derive(Debug)]
pub(crate) enum ZoneLookup<'a> {
    InZone(&'a EncodedAnswer),
    OutOfZone,
    /// A name of ours before the first snapshot came: "there is no such name" would be a lie that
    /// resolvers keep.
    NotReady,
}

impl AnswerCache {
    pub(crate) fn find(&mut self, names: &DnsZone, query: &DnsQuery) -> ZoneLookup<'_> {
        if !names.is_current(&self.state) {
            self.state = names.current();
            self.clear();
        }
        query.write_cache_key(&mut self.key);
        if let Some(position) = self.index.get(&self.key) {
            return ZoneLookup::InZone(&self.answers[*position]);
        }
        let name = packet::text(query.name());
        let question = DnsQuestion { name: &name, kind: query.kind() };
        let Some(zone) = self.state.zone_data() else {
            return if answer::is_in_zone(&name) {
                ZoneLookup::NotReady
            } else {
                ZoneLookup::OutOfZone
            };
        };
        let answer = answer::answer(&zone, &question);
        let Some(encoded) = EncodedAnswer::new(&answer, query.name()) else {
            return ZoneLookup::OutOfZone;
        };
        // There is no end of names that do not exist, and of types that nothing has.
        if matches!(answer, DnsAnswer::NxDomain { .. }) || question.kind == DnsQueryType::Other {
            self.uncached = encoded;
            return ZoneLookup::InZone(&self.uncached);
        }
        ZoneLookup::InZone(self.insert(encoded))
    }

    fn insert(&mut self, encoded: EncodedAnswer) -> &EncodedAnswer {
        let size = encoded.size() + self.key.len();
        if self.bytes + size > limits::DNS_ANSWERS_BYTES_MAX {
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
