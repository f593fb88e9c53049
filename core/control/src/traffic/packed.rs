//! The compact forms in which a node retains reports. It holds more than a million of them.

use std::borrow::Borrow;
use std::sync::Arc;

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::traffic::{CallStatus, LinkReport, TrafficCounts, TransportChoice};
use serde::{Deserialize, Serialize};

/// One of the numbers in [`TrafficCounts`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Counter {
    Requests,
    Errors,
    Refused,
    RefusedBy(Code),
    ClientErrors,
    BytesFromClient,
    BytesToClient,
    /// The bucket with this index.
    Latency(usize),
    Unanswered(usize),
    Status(CallStatus),
}

/// Several [`TrafficCounts`] in one allocation, each after its length in two bytes.
#[derive(Debug, Clone, Default)]
pub(super) struct PackedList(Box<[u8]>);

impl PackedList {
    pub(super) fn new(all: impl IntoIterator<Item = impl Borrow<TrafficCounts>>) -> Self {
        let mut bytes = Vec::with_capacity(1024);
        for counts in all {
            let start = bytes.len();
            bytes.extend([0, 0]);
            bytes = PackedCounts::append(counts.borrow(), bytes);
            let length = u16::try_from(bytes.len() - start - 2).expect("a few hundred counters");
            bytes[start..start + 2].copy_from_slice(&length.to_le_bytes());
        }
        // A copy of the exact size leaves no gaps in the heap, as a shrunk vector would.
        Self(bytes.as_slice().into())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = PackedCounts<'_>> + Clone {
        let mut rest: &[u8] = &self.0;
        std::iter::from_fn(move || {
            let (length, after) = rest.split_first_chunk()?;
            let (counts, after) = after.split_at(u16::from_le_bytes(*length).into());
            rest = after;
            Some(PackedCounts(counts))
        })
    }
}

/// The counters that are not zero, as variable-length integers. Most take three bytes.
#[derive(Debug, Clone, Copy)]
pub struct PackedCounts<'a>(&'a [u8]);

impl PackedCounts<'_> {
    fn append(counts: &TrafficCounts, bytes: Vec<u8>) -> Vec<u8> {
        let sums = [
            (Counter::Requests, counts.requests),
            (Counter::Errors, counts.errors),
            (Counter::Refused, counts.refused),
            (Counter::ClientErrors, counts.client_errors),
            (Counter::BytesFromClient, counts.bytes_from_client),
            (Counter::BytesToClient, counts.bytes_to_client),
        ];
        let sums = sums.into_iter().filter(|(_, count)| *count > 0);
        let refusals = counts.refused_by.iter().map(|(code, it)| (Counter::RefusedBy(*code), *it));
        let latency = counts.latency.nonempty_buckets().map(|(at, it)| (Counter::Latency(at), it));
        let unanswered = counts.unanswered.nonempty_buckets();
        let unanswered = unanswered.map(|(at, it)| (Counter::Unanswered(at), it));
        let statuses = counts.statuses.iter().map(|(status, it)| (Counter::Status(status), it));
        let counters = sums.chain(refusals).chain(latency).chain(unanswered).chain(statuses);
        let append = |bytes: Vec<u8>, counter| {
            postcard::to_extend(&counter, bytes).expect("a vector takes every byte")
        };
        counters.fold(bytes, append)
    }

    pub fn counters(self) -> impl Iterator<Item = (Counter, u64)> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (counter, after) = postcard::take_from_bytes(rest).ok()?;
            rest = after;
            Some(counter)
        })
    }

    pub fn add_to(self, sum: &mut TrafficCounts) {
        for (counter, count) in self.counters() {
            let total = match counter {
                Counter::Requests => &mut sum.requests,
                Counter::Errors => &mut sum.errors,
                Counter::Refused => &mut sum.refused,
                Counter::RefusedBy(code) => sum.refused_by.entry(code).or_default(),
                Counter::ClientErrors => &mut sum.client_errors,
                Counter::BytesFromClient => &mut sum.bytes_from_client,
                Counter::BytesToClient => &mut sum.bytes_to_client,
                Counter::Latency(bucket) => &mut sum.latency.counts_mut()[bucket],
                Counter::Unanswered(bucket) => &mut sum.unanswered.counts_mut()[bucket],
                Counter::Status(status) => {
                    sum.statuses.add(status, count);
                    continue;
                }
            };
            *total = total.saturating_add(count);
        }
    }

    pub fn unpack(self) -> TrafficCounts {
        let mut counts = TrafficCounts::default();
        self.add_to(&mut counts);
        counts
    }
}

/// A [`LinkReport`] whose path is shared with the reports before it.
#[derive(Debug, Clone)]
pub struct PackedLink {
    pub path: Arc<LinkPath>,
    pub round_trip_us: u64,
    pub packets_sent: u64,
    pub packets_lost: u64,
}

/// The part of a [`LinkReport`] that rarely changes.
#[derive(Debug, PartialEq, Eq)]
pub struct LinkPath {
    pub cluster: ClusterName,
    pub gateway: InstanceId,
    pub connections: u32,
    pub carried: Option<TransportChoice>,
    pub relay: Option<ClusterName>,
}

impl PackedLink {
    /// `previous` is the link at the same place in the gateway's last report.
    pub fn new(report: LinkReport, previous: Option<&Self>) -> Self {
        let LinkReport {
            cluster,
            gateway,
            connections,
            carried,
            relay,
            round_trip_us,
            packets_sent,
            packets_lost,
        } = report;
        let path = LinkPath { cluster, gateway, connections, carried, relay };
        let path = match previous.filter(|previous| *previous.path == path) {
            Some(previous) => Arc::clone(&previous.path),
            None => Arc::new(path),
        };
        Self { path, round_trip_us, packets_sent, packets_lost }
    }

    pub fn unpack(&self) -> LinkReport {
        LinkReport {
            cluster: self.path.cluster.clone(),
            gateway: self.path.gateway.clone(),
            connections: self.path.connections,
            round_trip_us: self.round_trip_us,
            packets_sent: self.packets_sent,
            packets_lost: self.packets_lost,
            carried: self.path.carried,
            relay: self.path.relay.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
