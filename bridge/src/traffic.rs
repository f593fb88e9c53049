//! Gateway traffic statistics: those reported to this node, and replicas of the other nodes' data.
//!
//! ```text
//!  gateway ── report ──▶ own rings ◀── fetch since a position ── other nodes
//!  poller (every 2 s or less) ──▶ a replica of each other node
//!  start ──▶ a copy of another node's replicas, which include this node's earlier reports
//!  query ──▶ own rings and replicas ── merge ──▶ time window
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use rialto_control::state::trust::Member;
use rialto_control::traffic::{
    GatewayKey, MetricsStore, MetricsWindow, ReportPage, ReportRejected, UnreachableNode,
    WindowSources, poll_interval,
};
use rialto_types::id::{InstanceId, SpiffeId};
use rialto_types::traffic::{self, TrafficReport};
use rialto_wire::grpc::{TrafficInterval, TrafficReply, TrafficRequest};
use rialto_wire::identity::now;
use rialto_wire::ticks::next_tick;
use tokio::sync::watch;

use crate::blocking::run_blocking;
use crate::limits;
use crate::members::Members;
use crate::mutex::lock;
use crate::raft::MemberId;
use crate::store::Store;

/// This node's traffic statistics; one per process.
#[derive(Debug)]
pub(crate) struct TrafficStore {
    /// When this node started numbering its reports.
    epoch: u64,
    own: Mutex<MetricsStore>,
    replicas: Mutex<BTreeMap<MemberId, TrafficReplica>>,
    last_poll: watch::Sender<Option<Instant>>,
}

/// The statistics fetched so far from another node.
#[derive(Debug)]
struct TrafficReplica {
    name: InstanceId,
    rings: MetricsStore,
    epoch: u64,
    position: u64,
    last_response: Option<Instant>,
    is_unreachable: bool,
}

/// Why a report was dropped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PushError {
    #[error("it is not valid")]
    Invalid(#[source] traffic::Error),
    #[error("it cannot be stored")]
    Refused(#[source] ReportRejected),
}

impl PushError {
    /// The counter's label.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Invalid(_) => "invalid",
            Self::Refused(ReportRejected::OutOfOrder) => "out_of_order",
            Self::Refused(ReportRejected::TooManyGateways) => "too_many_gateways",
        }
    }
}

impl TrafficStore {
    pub(crate) fn new() -> Self {
        Self {
            epoch: now().unix_ms,
            own: Mutex::new(MetricsStore::new(Instant::now())),
            replicas: Mutex::default(),
            last_poll: watch::Sender::default(),
        }
    }

    /// Stores a gateway's report.
    pub(crate) fn push(
        &self,
        gateway: GatewayKey,
        document: &[u8],
        now: Instant,
    ) -> Result<(), PushError> {
        let report = TrafficReport::parse(document).map_err(PushError::Invalid)?;
        let pushed = lock(&self.own).push_with_document(&gateway, report, document, now);
        pushed.map_err(PushError::Refused)
    }

    /// Stores an edge's report, without the entries of any caller but its own.
    pub(crate) fn push_from_edge(
        &self,
        (edge, caller): (GatewayKey, &SpiffeId),
        document: &[u8],
        now: Instant,
    ) -> Result<(), PushError> {
        let mut report = TrafficReport::parse(document).map_err(PushError::Invalid)?;
        report.entries.retain(|entry| entry.key.caller.as_ref() == Some(caller));
        lock(&self.own).push(edge, report, now).map_err(PushError::Refused)
    }

    /// Returns the next page of reports for another node.
    pub(crate) fn next_page(&self, request: &TrafficRequest, now: Instant) -> TrafficReply {
        if let Some(member) = MemberId::new(request.replica_of) {
            let replicas = lock(&self.replicas);
            let Some(replica) = replicas.get(&member) else { return TrafficReply::default() };
            let page = encode_page(&replica.rings, replica.epoch, request.position, now);
            return TrafficReply { replica_position: Some(replica.position), ..page };
        }
        let position = if request.epoch == self.epoch { request.position } else { 0 };
        encode_page(&lock(&self.own), self.epoch, position, now)
    }

    /// Returns the last minutes of traffic of all gateways, merged from all nodes.
    pub(crate) async fn fetch_window(&self, store: &Store) -> MetricsWindow {
        self.wait_for_replicas().await;
        let mut expected = BTreeSet::new();
        for cluster in store.read().clusters() {
            let key =
                |id: &InstanceId| GatewayKey { cluster: cluster.name.clone(), id: id.clone() };
            expected.extend(cluster.gateways.iter().map(|gateway| key(&gateway.id)));
        }
        self.merge_window(expected).await
    }

    /// Waits until the replicas are fresh. A node that does not respond in time leaves a gap.
    async fn wait_for_replicas(&self) {
        let mut gathered = self.last_poll.subscribe();
        let is_fresh =
            |at: &Option<Instant>| at.is_some_and(|at| at.elapsed() < 2 * limits::TRAFFIC_INTERVAL);
        let wait = gathered.wait_for(is_fresh);
        if tokio::time::timeout(2 * limits::MEMBER_RPC_TIMEOUT, wait).await.is_err() {
            tracing::debug!("the other nodes' traffic statistics are stale");
        }
    }

    /// Merges the statistics of all nodes. It works on copies, so that reports need not wait.
    async fn merge_window(&self, expected: BTreeSet<GatewayKey>) -> MetricsWindow {
        let mut stores = vec![lock(&self.own).clone()];
        let mut unreachable = Vec::new();
        for replica in lock(&self.replicas).values() {
            stores.push(replica.rings.clone());
            if replica.is_unreachable {
                let silent_for = replica.last_response.map(|at| at.elapsed());
                unreachable.push(UnreachableNode { node: replica.name.clone(), silent_for });
            }
        }
        let now = Instant::now();
        run_blocking(move || {
            let stores: Vec<&MetricsStore> = stores.iter().collect();
            MetricsWindow::merge(&WindowSources { stores: &stores, expected, unreachable }, now)
        })
        .await
    }

    /// Polls the other nodes until dropped. The health levels need their reports even if no user
    /// asks, and a query would have to wait for a backlog.
    pub(crate) async fn run_poller(&self, members: &Members) {
        let mut is_restored = false;
        loop {
            let started = Instant::now();
            self.align_replicas(members.all(), started);
            let others: Vec<MemberId> = members.others().into_iter().map(|(id, _)| id).collect();
            if !is_restored && !others.is_empty() {
                is_restored = true;
                self.restore(members, &others).await;
            }
            join_all(others.iter().map(|member| self.poll_node(members, *member))).await;
            self.last_poll.send_replace(Some(started));
            let gateways = lock(&self.replicas).values().map(|it| it.rings.gateway_count()).sum();
            let interval = poll_interval(gateways);
            tokio::time::sleep_until(next_tick(interval).min((started + interval).into())).await;
        }
    }

    /// Keeps one replica for each node. That of this node has its reports from before its start.
    fn align_replicas(&self, nodes: Vec<Member>, now: Instant) {
        let mut replicas = lock(&self.replicas);
        replicas.retain(|member, _| nodes.iter().any(|node| node.raft_id == member.get()));
        for Member { raft_id, name, .. } in nodes {
            let Some(member) = MemberId::new(raft_id) else { continue };
            let replica = replicas.entry(member).or_insert_with(|| TrafficReplica {
                name,
                rings: MetricsStore::new(now),
                epoch: 0,
                position: 0,
                last_response: None,
                is_unreachable: false,
            });
            replica.rings.evict_expired(now);
        }
    }

    /// Copies the replicas of the first node that has them, so that a restart loses no reports.
    async fn restore(&self, members: &Members, others: &[MemberId]) {
        let mut missing: Vec<MemberId> = lock(&self.replicas).keys().copied().collect();
        for source in others {
            while let Some(&member) = missing.last()
                && self.copy_replica(members, *source, member).await.is_some()
            {
                missing.pop();
            }
        }
    }

    /// `None` if `source` does not respond, or is of a release that does not serve its replicas.
    async fn copy_replica(&self, members: &Members, source: MemberId, of: MemberId) -> Option<()> {
        let mut request = TrafficRequest { replica_of: of.get(), ..TrafficRequest::default() };
        loop {
            let reply = members.fetch_traffic(source, request).await?;
            let position = reply.replica_position?;
            self.store_reports(of, &reply.intervals, Instant::now()).await;
            if !reply.more {
                self.update_replica(of, |it| (it.epoch, it.position) = (reply.epoch, position));
                return Some(());
            }
            request.position = reply.position;
        }
    }

    /// Fetches the reports that a node has received since the last poll.
    async fn poll_node(&self, members: &Members, member: MemberId) {
        for _ in 0..limits::TRAFFIC_PAGES_MAX {
            let request = {
                let replicas = lock(&self.replicas);
                let Some(replica) = replicas.get(&member) else { return };
                TrafficRequest { epoch: replica.epoch, position: replica.position, replica_of: 0 }
            };
            let Some(reply) = members.fetch_traffic(member, request).await else {
                return self.update_replica(member, |replica| replica.is_unreachable = true);
            };
            self.store_page(member, &reply, Instant::now()).await;
            if !reply.more {
                return;
            }
        }
    }

    async fn store_page(&self, member: MemberId, reply: &TrafficReply, now: Instant) {
        self.update_replica(member, |replica| {
            (replica.last_response, replica.is_unreachable) = (Some(now), false);
        });
        self.store_reports(member, &reply.intervals, now).await;
        self.update_replica(member, |replica| {
            (replica.epoch, replica.position) = (reply.epoch, reply.position);
        });
    }

    /// Yields after each report, because a whole page would hold up its thread for too long.
    async fn store_reports(&self, member: MemberId, intervals: &[TrafficInterval], now: Instant) {
        for interval in intervals {
            let Some((gateway, report)) = decode_interval(interval) else {
                tracing::debug!(%member, "a node sent an unreadable traffic report");
                continue;
            };
            let age = Duration::from_millis(interval.age_ms);
            self.update_replica(member, |replica| {
                // A node that restarted its numbering resends known reports; ignore them.
                let _ = replica.rings.push_forwarded(gateway, report, age, now);
            });
            tokio::task::yield_now().await;
        }
    }

    fn update_replica(&self, member: MemberId, update: impl FnOnce(&mut TrafficReplica)) {
        if let Some(replica) = lock(&self.replicas).get_mut(&member) {
            update(replica);
        }
    }
}

fn encode_page(rings: &MetricsStore, epoch: u64, position: u64, now: Instant) -> TrafficReply {
    let ReportPage { reports, position, more } =
        rings.reports_since(position, limits::TRAFFIC_PAGE_BYTES, now);
    let intervals = reports.into_iter().map(|item| TrafficInterval {
        cluster: item.gateway.cluster.to_string(),
        gateway: item.gateway.id.to_string(),
        age_ms: u64::try_from(item.age.as_millis()).unwrap_or(u64::MAX),
        report: Bytes::from_owner(item.document),
    });
    TrafficReply { epoch, position, more, intervals: intervals.collect(), replica_position: None }
}

fn decode_interval(interval: &TrafficInterval) -> Option<(GatewayKey, TrafficReport)> {
    let (cluster, id) = (interval.cluster.parse().ok()?, interval.gateway.parse().ok()?);
    Some((GatewayKey { cluster, id }, TrafficReport::parse(&interval.report).ok()?))
}

#[cfg(test)]
mod tests;
