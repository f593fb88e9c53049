//! Federation-wide rate limits: collects the demand that gateways report and distributes their
//! shares.
//!
//! ```text
//!  gateway ── demands ──▶ node ───▶ leader: divides each limit
//!  gateway ◀── shares ◀── watch ◀──┘  every half second, while such a limit exists
//! ```
//!
//! None of this is persisted. Raft is used only to choose the leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use rialto_control::traffic::GatewayKey;
use rialto_routing::admission::quota::{DemandReport, QuotaAllocator};
use rialto_types::quota::QuotaShares;
use rialto_wire::grpc::{GatewayDemands, GatewayShares, QuotaReply, QuotaRequest};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use crate::limits;
use crate::members::Members;
use crate::mutex::lock;
use crate::node::Node;
use crate::raft::{MemberId, RaftRole, RaftStatus};

/// The demands and shares of the gateways subscribed at this node; one per process.
#[derive(Debug, Default)]
pub(crate) struct NodeQuotas {
    demands: Mutex<BTreeMap<GatewayKey, (Instant, Bytes)>>,
    shares: watch::Sender<Arc<BTreeMap<GatewayKey, Bytes>>>,
}

/// The leader's state for dividing the limits.
#[derive(Debug, Default)]
struct QuotaLeader {
    allocator: Option<QuotaAllocator>,
    /// The latest shares, grouped by the node at which each gateway is subscribed.
    shares: BTreeMap<MemberId, Vec<GatewayShares>>,
}

impl NodeQuotas {
    /// Stores a gateway's demands as raw JSON, which only the leader parses.
    pub(crate) fn record_demands(&self, gateway: GatewayKey, demands: Bytes, now: Instant) {
        lock(&self.demands).insert(gateway, (now, demands));
    }

    /// Watches the latest shares of all gateways subscribed at this node.
    pub(crate) fn watch_shares(&self) -> watch::Receiver<Arc<BTreeMap<GatewayKey, Bytes>>> {
        self.shares.subscribe()
    }

    /// Handles a request from the leader. Ignores a leader with a stale term.
    pub(crate) fn handle_request(
        &self,
        request: QuotaRequest,
        term: u64,
        now: Instant,
    ) -> QuotaReply {
        if request.term < term {
            return QuotaReply { term, demands: Vec::new() };
        }
        self.publish_shares(request.shares);
        QuotaReply { term: request.term, demands: self.live_demands(now) }
    }

    /// Divides the federation-wide rate limits, if there are any, while this node is the leader.
    pub(crate) async fn run_allocator(&self, node: &Node) {
        let mut rounds = tokio::time::interval(limits::QUOTA_INTERVAL);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut leader = QuotaLeader::default();
        let mut checked = None;
        let mut is_used = false;
        let mut gateways = 0;
        let mut changes = node.raft.status();
        loop {
            rounds.tick().await;
            let status = changes.borrow_and_update().clone();
            if status.role == RaftRole::Leader {
                let state = node.store.read();
                if checked != Some(state.revision()) {
                    checked = Some(state.revision());
                    is_used = state.has_rate_limits();
                    let all = state.clusters().map(|cluster| cluster.gateways.len()).sum::<usize>();
                    gateways = u32::try_from(all).unwrap_or(u32::MAX);
                }
            }
            if is_used || status.role != RaftRole::Leader {
                leader.run_round(self, &node.members, &status, gateways).await;
            }
            if !is_used || status.role != RaftRole::Leader {
                // Fails only when the node stops.
                let _ = changes.changed().await;
            }
        }
    }

    fn live_demands(&self, now: Instant) -> Vec<GatewayDemands> {
        let mut reported = lock(&self.demands);
        let age = |last_seen: Instant| now.saturating_duration_since(last_seen);
        reported.retain(|_, (last_seen, _)| age(*last_seen) < limits::LEASE);
        let demands = reported.iter().map(|(gateway, (last_seen, demands))| GatewayDemands {
            cluster: gateway.cluster.to_string(),
            gateway: gateway.id.to_string(),
            age_ms: u64::try_from(age(*last_seen).as_millis()).unwrap_or(u64::MAX),
            demands: demands.clone(),
        });
        demands.collect()
    }

    fn publish_shares(&self, shares: Vec<GatewayShares>) {
        if shares.is_empty() {
            return;
        }
        let named = shares.into_iter().filter_map(|given| {
            Some((parse_gateway_key(&given.cluster, &given.gateway)?, given.shares))
        });
        self.shares.send_replace(Arc::new(named.collect()));
    }
}

impl QuotaLeader {
    /// Runs one round: polls all nodes, and divides the limits if a quorum is in this leader's
    /// term.
    async fn run_round(
        &mut self,
        quotas: &NodeQuotas,
        members: &Members,
        status: &RaftStatus,
        gateways: u32,
    ) {
        if status.role != RaftRole::Leader {
            *self = Self::default();
            return;
        }
        let term = status.term;
        // Send each division only once: it must expire before another leader can divide.
        let mut shares = std::mem::take(&mut self.shares);
        let others = members.others().into_iter().map(|(member, _)| {
            let shares = shares.remove(&member).unwrap_or_default();
            let request = QuotaRequest { term, shares };
            async move { Some((member, members.exchange_quota(member, request).await?)) }
        });
        let replies = join_all(others).await;
        let now = Instant::now();
        let own = QuotaReply { term, demands: quotas.live_demands(now) };
        let replies = replies.into_iter().flatten().chain([(status.member, own)]);
        let replies = replies.filter(|(_, reply)| reply.term == term).collect::<Vec<_>>();
        let voters = status.members.iter().filter(|member| member.voter);
        let voters: Vec<MemberId> = voters.map(|member| member.member).collect();
        let follow = replies.iter().filter(|(member, _)| voters.contains(member)).count();
        if follow * 2 <= voters.len() {
            tracing::debug!(follow, "no quorum to divide the federation's rate limits");
            return;
        }
        let divider = self.allocator.take().filter(|divider| divider.term() == term);
        let divider =
            self.allocator.insert(divider.unwrap_or_else(|| QuotaAllocator::new(term, now)));
        divider.set_gateway_count(gateways);
        let reached = collect_demands(divider, replies, now);
        for (gateway, shares) in divider.allocate(now) {
            let Some(member) = reached.get(&gateway) else { continue };
            self.shares.entry(*member).or_default().push(encode_shares(&gateway, &shares));
        }
        quotas.publish_shares(self.shares.remove(&status.member).unwrap_or_default());
    }
}

/// Passes the demands to `divider`. Returns the node that last saw each gateway.
fn collect_demands(
    divider: &mut QuotaAllocator,
    replies: Vec<(MemberId, QuotaReply)>,
    now: Instant,
) -> BTreeMap<GatewayKey, MemberId> {
    let mut reached: BTreeMap<GatewayKey, (u64, MemberId)> = BTreeMap::new();
    let reported = replies.into_iter().flat_map(|(member, reply)| {
        reply.demands.into_iter().map(move |demands| (member, demands))
    });
    for (member, GatewayDemands { cluster, gateway: id, age_ms, demands }) in reported {
        let (Some(gateway), Ok(demands)) =
            (parse_gateway_key(&cluster, &id), serde_json::from_slice(&demands))
        else {
            tracing::debug!(cluster, id, "a gateway's demands cannot be read");
            continue;
        };
        let last_seen = now.checked_sub(Duration::from_millis(age_ms)).unwrap_or(now);
        divider.handle_report(gateway.clone(), DemandReport { received_at: last_seen, demands });
        let last = reached.entry(gateway).or_insert((age_ms, member));
        *last = (*last).min((age_ms, member));
    }
    reached.into_iter().map(|(gateway, (_, member))| (gateway, member)).collect()
}

fn encode_shares(gateway: &GatewayKey, shares: &QuotaShares) -> GatewayShares {
    GatewayShares {
        cluster: gateway.cluster.to_string(),
        gateway: gateway.id.to_string(),
        shares: serde_json::to_vec(shares).expect("text keys only").into(),
    }
}

fn parse_gateway_key(cluster: &str, id: &str) -> Option<GatewayKey> {
    Some(GatewayKey { cluster: cluster.parse().ok()?, id: id.parse().ok()? })
}
