//! One gateway's report in its stored form.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};

use super::packed::{LinkPath, PackedCounts, PackedLink, PackedList};
use crate::saturate::millis;

/// `None` for the gateway's unlabelled overflow bucket.
type EntryKey = Option<Arc<TrafficKey>>;

#[derive(Debug)]
pub struct Interval {
    pub epoch: u64,
    pub end: Duration,
    pub span: Duration,
    /// Shared with the gateway's previous interval, if that has the same keys.
    keys: Arc<[EntryKey]>,
    /// The sum of all entries, and then the counts of each key.
    counts: PackedList,
    pub links: Box<[PackedLink]>,
}

#[derive(Debug, Clone, Copy)]
pub struct IntervalEntry<'a> {
    pub key: &'a EntryKey,
    pub counts: PackedCounts<'a>,
}

impl Interval {
    /// `known` has the one copy of each key in a store. `previous` is the gateway's last interval.
    pub fn new(
        report: TrafficReport,
        known: &mut BTreeSet<Arc<TrafficKey>>,
        previous: Option<&Self>,
    ) -> Self {
        let other = (!report.other.is_empty()).then_some(&report.other);
        let keys = report.entries.iter().map(|it| Some(&it.key)).chain(other.map(|_| None));
        let same = previous.filter(|it| {
            let mut pairs = it.keys.iter().zip(keys.clone());
            it.keys.len() == keys.clone().count() && pairs.all(|(old, new)| old.as_deref() == new)
        });
        let keys = match same {
            Some(previous) => Arc::clone(&previous.keys),
            None => keys.map(|key| Some(intern(known, key?))).collect(),
        };
        let mut links = Vec::with_capacity(report.links.len());
        for (at, link) in report.links.into_iter().enumerate() {
            links.push(PackedLink::new(link, previous.and_then(|it| it.links.get(at))));
        }
        Self {
            epoch: report.epoch,
            end: Duration::from_millis(report.end_ms),
            span: Duration::from_millis(report.span_ms),
            keys,
            counts: pack_with_total(report.entries.iter().map(|it| &it.counts).chain(other)),
            links: links.into(),
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = IntervalEntry<'_>> + Clone {
        let entries = self.keys.iter().zip(self.counts.iter().skip(1));
        entries.map(|(key, counts)| IntervalEntry { key, counts })
    }

    /// The sum of the entries, if there are any.
    pub fn total(&self) -> Option<PackedCounts<'_>> {
        self.counts.iter().next().filter(|_| !self.keys.is_empty())
    }

    /// A copy with only the entries and links that are accepted.
    pub fn filtered(
        &self,
        keeps_entry: impl Fn(&TrafficKey) -> bool,
        keeps_link: impl Fn(&LinkPath) -> bool,
    ) -> Self {
        let entries = self.entries().filter(|it| it.key.as_deref().is_some_and(&keeps_entry));
        let (keys, counts): (Vec<_>, Vec<_>) =
            entries.map(|it| (it.key.clone(), it.counts.unpack())).unzip();
        let links = self.links.iter().filter(|link| keeps_link(&link.path)).cloned().collect();
        Self { keys: keys.into(), counts: pack_with_total(counts.iter()), links, ..*self }
    }

    /// Whether both are known to have the same keys in the same order.
    pub(super) fn shares_keys_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.keys, &other.keys)
    }

    /// What counts against the limits of a store.
    pub fn size(&self) -> usize {
        self.keys.len() + self.links.len()
    }

    pub fn to_report(&self) -> TrafficReport {
        let mut report = TrafficReport {
            epoch: self.epoch,
            end_ms: millis(self.end),
            span_ms: millis(self.span),
            links: self.links.iter().map(PackedLink::unpack).collect(),
            ..TrafficReport::default()
        };
        for entry in self.entries() {
            let counts = entry.counts.unpack();
            match entry.key {
                Some(key) => report.entries.push(TrafficRecord { key: (**key).clone(), counts }),
                None => report.other = counts,
            }
        }
        report
    }
}

fn pack_with_total<'a>(all: impl Iterator<Item = &'a TrafficCounts> + Clone) -> PackedList {
    let mut total = TrafficCounts::default();
    all.clone().for_each(|counts| total.merge(counts));
    PackedList::new([Cow::Owned(total)].into_iter().chain(all.map(Cow::Borrowed)))
}

fn intern(known: &mut BTreeSet<Arc<TrafficKey>>, key: &TrafficKey) -> Arc<TrafficKey> {
    if let Some(stored) = known.get(key) {
        return Arc::clone(stored);
    }
    let key = Arc::new(key.clone());
    known.insert(Arc::clone(&key));
    key
}
