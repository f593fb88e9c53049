//! The client for the other control plane nodes: their addresses and the RPCs to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::future::join_all;
use rialto_control::liveness::{self, LivenessReport, MemberReport};
use rialto_control::state::trust::Member;
use rialto_insight::past_callers::PastCallers;
use rialto_insight::tap::TapRound;
use rialto_operations::members::{
    MemberMonitor, awaited_repair, no_response_warning, starvation_warning,
};
use rialto_types::api::MemberStatus;
use rialto_types::api::tap::TapPoll;
use rialto_types::api::upgrade::MemberFormat;
use rialto_types::error::Problem;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Role, ServiceName, SpiffeId};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::grpc::members_client::MembersClient;
use rialto_wire::grpc::{
    AddSealKeyRequest, DismissRequest, ExplainAnswer, ExplainRelay, Json, ObservedReply,
    ObservedRequest, QuotaReply, QuotaRequest, ServedRequest, TrafficReply, TrafficRequest,
    status_to_problem,
};
use rialto_wire::identity::{ExpectedPeer, Identity};
use rialto_wire::starvation;
use rialto_wire::ticks::tick;
use rialto_wire::transport;
use tonic::transport::Channel;

use crate::apis::ApisByCluster;
use crate::authority::SealKey;
use crate::blocking::run_blocking;
use crate::hedge::first_response;
use crate::limits;
use crate::mutex::lock;
use crate::raft::MemberId;
use crate::store::Store;

/// Holds the addresses of the nodes and calls them.
#[derive(Debug)]
pub struct Members {
    own_id: MemberId,
    identity: Identity,
    store: Store,
    /// The node list received at join time, used until the replicated state arrives.
    seeds: Vec<Member>,
    channels: Mutex<BTreeMap<MemberId, (String, Channel)>>,
    unreachable_since: Mutex<BTreeMap<MemberId, Instant>>,
    monitor: Mutex<MemberMonitor>,
    /// Set while the latest reports show that this node is faulty.
    awaited_repair: Mutex<Option<String>>,
    cached_liveness: tokio::sync::Mutex<Option<(Instant, Arc<LivenessReports>)>>,
    /// The last result of [`Self::liveness_coalesced`], and when it was started.
    coalesced_liveness: tokio::sync::Mutex<Option<(Instant, Arc<LivenessReports>)>>,
}

/// The liveness reports of all nodes that responded.
#[derive(Debug, Default)]
pub struct LivenessReports {
    pub merged: LivenessReport,
    pub members: Vec<MemberReport>,
    /// Of every node, also one that did not respond.
    pub statuses: Vec<MemberStatus>,
    /// The nodes that are starved of CPU, whether they responded or not.
    pub starved: Vec<InstanceId>,
    /// Names the nodes that became unreachable or restarted less than a lease ago. Components
    /// connected only to them may be missing.
    pub warnings: Vec<String>,
}

/// Why a node did not store a sealing key.
#[derive(Debug, thiserror::Error)]
pub enum AddKeyError {
    #[error("its address is not known")]
    UnknownAddress,
    #[error("it does not respond")]
    Timeout,
    #[error("{}", .0.detail)]
    Failed(Box<Problem>),
}

impl Members {
    pub fn new(own: MemberId, identity: Identity, store: Store, seeds: Vec<Member>) -> Self {
        Self {
            own_id: own,
            identity,
            store,
            seeds,
            channels: Mutex::default(),
            unreachable_since: Mutex::default(),
            monitor: Mutex::default(),
            awaited_repair: Mutex::default(),
            cached_liveness: tokio::sync::Mutex::default(),
            coalesced_liveness: tokio::sync::Mutex::default(),
        }
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Asks every node which format it can read.
    pub async fn fetch_formats(&self) -> Vec<MemberFormat> {
        let calls = self.all().into_iter().map(async |known| {
            let reads = match MemberId::new(known.raft_id) {
                Some(member) if member == self.own_id => Some(Format::CURRENT),
                Some(member) => self.probe(member).await,
                None => None,
            };
            MemberFormat { id: known.name, reads }
        });
        join_all(calls).await
    }

    /// Returns every node from the replicated state, or the seed list until the state arrives.
    pub fn all(&self) -> Vec<Member> {
        let known: Vec<Member> = self.store.read().members().cloned().collect();
        if known.is_empty() { self.seeds.clone() } else { known }
    }

    /// Maps a SPIFFE ID to its Raft member ID.
    pub fn identify(&self, id: &SpiffeId) -> Option<MemberId> {
        let (role, name) = id.as_component()?;
        if role != Role::Member || id.trust_domain() != bridge_trust_domain() {
            return None;
        }
        let known = self.all().into_iter().find(|known| known.name == name)?;
        MemberId::new(known.raft_id)
    }

    /// Returns a channel to the node, or `None` if its address is unknown.
    pub fn dial(&self, member: MemberId) -> Option<Channel> {
        self.channel(self.all().into_iter().find(|known| known.raft_id == member.get())?)
    }

    fn channel(&self, known: Member) -> Option<Channel> {
        let member = MemberId::new(known.raft_id)?;
        let mut channels = lock(&self.channels);
        if let Some((address, channel)) = channels.get(&member)
            && *address == known.address
        {
            return Some(channel.clone());
        }
        let id = SpiffeId::component(&bridge_trust_domain(), Role::Member, &known.name);
        let addresses = vec![known.address.clone()];
        let channel = transport::connect(addresses, &self.identity, ExpectedPeer::Exactly(id));
        channels.insert(member, (known.address, channel.clone()));
        Some(channel)
    }

    fn client(&self, member: MemberId) -> Option<MembersClient<Channel>> {
        let client = MembersClient::new(self.dial(member)?);
        Some(client.max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX))
    }

    /// Fetches the liveness report of every other node and merges them with `own`.
    pub async fn gather_liveness(&self, own: LivenessReport) -> LivenessReports {
        self.gather_from(own, |_| true).await
    }

    /// A node that is not asked counts as one that did not respond.
    async fn gather_from(
        &self,
        own: LivenessReport,
        should_ask: impl Fn(MemberId) -> bool,
    ) -> LivenessReports {
        let others = self.all().into_iter().filter(|known| known.raft_id != self.own_id.get());
        let calls = others.map(async |known| {
            let member = MemberId::new(known.raft_id).filter(|member| should_ask(*member));
            let report = match member {
                Some(member) => self.fetch_report(member).await,
                None => None,
            };
            // Marked at once: while other calls finish, a probe may find a skipped node back.
            let report = report.ok_or_else(|| self.mark_unreachable(&known));
            (known, report)
        });
        let mut gathered = LivenessReports::default();
        let mut reports = vec![own];
        for (known, report) in join_all(calls).await {
            match report {
                Ok(report) => reports.push(report),
                Err(unreachable_for) if unreachable_for <= limits::LEASE => {
                    gathered.warnings.push(no_response_warning(&known.name));
                }
                Err(_) => {}
            }
        }
        gathered.members = reports.iter().filter_map(|report| report.member.clone()).collect();
        gathered.statuses = self.judge(&gathered.members);
        self.add_starved(&mut gathered);
        gathered.warnings.extend(liveness::restart_warnings(&self.all(), &gathered.members));
        let clusters: BTreeSet<ClusterName> =
            self.store.read().clusters().map(|it| it.name.clone()).collect();
        let is_member = move |cluster: &ClusterName| clusters.contains(cluster);
        gathered.merged =
            run_blocking(move || liveness::merge(&reports).filter_clusters(is_member)).await;
        gathered
    }

    fn judge(&self, reports: &[MemberReport]) -> Vec<MemberStatus> {
        let members = self.all();
        let statuses = lock(&self.monitor).observe(&members, reports, Instant::now());
        let own = members.iter().position(|known| known.raft_id == self.own_id.get());
        *lock(&self.awaited_repair) = own.and_then(|at| awaited_repair(&statuses[at]));
        statuses
    }

    /// A node that responds names its starvation itself.
    fn add_starved(&self, gathered: &mut LivenessReports) {
        let all = self.all();
        let monitor = lock(&self.monitor);
        for known in all.into_iter().filter(|known| monitor.is_starved(known)) {
            if gathered.members.iter().all(|report| report.raft_id != known.raft_id) {
                gathered.warnings.push(starvation_warning(&known.name));
            }
            gathered.starved.push(known.name);
        }
    }

    /// Why this node is not ready, if it is faulty. The periodic checks keep this current.
    pub fn awaited_repair(&self) -> Option<String> {
        lock(&self.awaited_repair).clone()
    }

    /// Like [`Self::gather_liveness`], but briefly cached, and without waiting for a node that is
    /// known to be unreachable. [`Self::poll_reachability`] notices when that node is back.
    pub async fn liveness_cached(
        &self,
        own: impl FnOnce() -> LivenessReport,
    ) -> Arc<LivenessReports> {
        let mut cached = self.cached_liveness.lock().await;
        match &*cached {
            Some((at, gathered)) if at.elapsed() < limits::LIVENESS_CACHE_TTL => gathered.clone(),
            _ => {
                let gathering = self.gather_from(own(), |member| self.is_reachable(member));
                let gathered = Arc::new(gathering.await);
                *cached = Some((Instant::now(), gathered.clone()));
                gathered
            }
        }
    }

    /// Returns reports gathered after this call began, and their start time. Concurrent callers
    /// share one round, so a thousand agents that start together do not cause a thousand rounds.
    pub async fn liveness_coalesced(
        &self,
        own: impl FnOnce() -> LivenessReport,
    ) -> (Instant, Arc<LivenessReports>) {
        let called_at = Instant::now();
        let mut shared = self.coalesced_liveness.lock().await;
        if let Some(fresh) = shared.as_ref().filter(|(began, _)| *began >= called_at) {
            return fresh.clone();
        }
        let began = Instant::now();
        shared.insert((began, Arc::new(self.gather_liveness(own()).await))).clone()
    }

    async fn observe(&self, member: MemberId, request: ObservedRequest) -> Option<ObservedReply> {
        let mut client = self.client(member)?;
        let reply = reply_within(limits::MEMBER_RPC_TIMEOUT, client.observed(request)).await?;
        lock(&self.unreachable_since).remove(&member);
        Some(reply)
    }

    /// Returns the newest format that the node reads, if it responds.
    async fn probe(&self, member: MemberId) -> Option<Format> {
        let reply = self
            .observe(member, ObservedRequest { omit_report: true, ..Default::default() })
            .await?;
        Some(reply.format.into())
    }

    async fn fetch_report(&self, member: MemberId) -> Option<LivenessReport> {
        let reply = self.observe(member, ObservedRequest::default()).await?;
        run_blocking(move || serde_json::from_slice(&reply.observed).ok()).await
    }

    /// What agents have told the other reachable nodes about a service's API.
    pub(crate) async fn fetch_apis(&self, service: &ServiceName) -> Vec<ApisByCluster> {
        let reachable = self.others().into_iter().filter(|(member, _)| self.is_reachable(*member));
        let calls = reachable.map(async |(member, _)| {
            let api_of = service.to_string();
            let request = ObservedRequest { omit_report: true, api_of, callers_after: None };
            let reply = self.observe(member, request).await?;
            run_blocking(move || serde_json::from_slice::<ApisByCluster>(&reply.observed).ok())
                .await
        });
        join_all(calls).await.into_iter().flatten().collect()
    }

    /// A page of the callers that a node remembers. Earlier releases have none.
    pub(crate) async fn fetch_callers(
        &self,
        member: MemberId,
        after: String,
    ) -> Option<PastCallers> {
        let callers_after = Some(after);
        let request = ObservedRequest { omit_report: true, callers_after, ..Default::default() };
        let reply = self.observe(member, request).await?;
        run_blocking(move || serde_json::from_slice(&reply.observed).ok()).await
    }

    fn is_reachable(&self, member: MemberId) -> bool {
        !lock(&self.unreachable_since).contains_key(&member)
    }

    /// Returns how long the node has been unreachable.
    fn mark_unreachable(&self, known: &Member) -> Duration {
        let Some(member) = MemberId::new(known.raft_id) else { return Duration::ZERO };
        lock(&self.unreachable_since).entry(member).or_insert_with(Instant::now).elapsed()
    }

    /// Relays an `explain` request to gateways subscribed at other nodes. The first response wins.
    pub async fn relay_explain(&self, relay: ExplainRelay) -> Option<ExplainAnswer> {
        let clients = self.others().into_iter().filter_map(|(member, _)| self.client(member));
        let attempts = clients.map(|mut client| {
            let relay = relay.clone();
            async move { reply_within(limits::EXPLAIN_RELAY_TIMEOUT, client.explain(relay)).await }
        });
        first_response(attempts.collect()).await
    }

    /// Has a node poll its gateways for a tap. Returns `None` if it does not respond in time.
    pub(crate) async fn relay_tap(&self, member: MemberId, poll: &TapPoll) -> Option<TapRound> {
        let mut client = self.client(member).filter(|_| self.is_reachable(member))?;
        let reply = reply_within(limits::TAP_RELAY_TIMEOUT, client.tap(Json::of(poll))).await?;
        reply.parse().ok()?
    }

    /// Returns all nodes except this one.
    pub fn others(&self) -> Vec<(MemberId, Member)> {
        let numbered = |known: Member| Some((MemberId::new(known.raft_id)?, known));
        self.all().into_iter().filter_map(numbered).filter(|(id, _)| *id != self.own_id).collect()
    }

    /// Fetches a node's traffic statistics. Returns `None` if it does not respond in time.
    pub async fn fetch_traffic(
        &self,
        member: MemberId,
        request: TrafficRequest,
    ) -> Option<TrafficReply> {
        let mut client = self.client(member)?;
        reply_within(limits::MEMBER_RPC_TIMEOUT, client.traffic(request)).await
    }

    /// Waits until a cluster's gateways at that node serve a revision, if the node is reachable.
    pub async fn wait_until_served(&self, member: MemberId, request: ServedRequest) {
        if let Some(mut client) = self.client(member).filter(|_| self.is_reachable(member)) {
            reply_within(limits::MEMBER_RPC_TIMEOUT, client.served(request)).await;
        }
    }

    /// Sends a node the rate limit shares of its gateways and fetches their demands. Times out when
    /// the next round is due.
    pub async fn exchange_quota(
        &self,
        member: MemberId,
        request: QuotaRequest,
    ) -> Option<QuotaReply> {
        let mut client = self.client(member)?;
        // Shares expire by the clock, so a pause must not extend this.
        let reply = tokio::time::timeout(limits::QUOTA_INTERVAL, client.quota(request)).await;
        Some(reply.ok()?.ok()?.into_inner())
    }

    /// Tells a node, if it is running, that a recovery excluded it.
    pub async fn notify_removed(&self, lost: &Member, epoch: u64) {
        let Some(channel) = self.channel(lost.clone()) else { return };
        let mut client = MembersClient::new(channel);
        let call = client.dismiss(DismissRequest { member_id: lost.raft_id, epoch });
        if let Ok(Ok(_)) = tokio::time::timeout(limits::DISMISSAL_INTERVAL * 2, call).await {
            tracing::warn!(member = %lost.name, "a lost node came back, and was told to stop");
        }
    }

    /// Asks another node to store the next sealing key.
    pub async fn add_seal_key(&self, member: MemberId, key: &SealKey) -> Result<(), AddKeyError> {
        let mut client = self.client(member).ok_or(AddKeyError::UnknownAddress)?;
        let call = client.add_seal_key(AddSealKeyRequest { key: key.as_bytes().to_vec().into() });
        let response = tokio::time::timeout(limits::CONNECT_TIMEOUT, call).await;
        let response = response.map_err(|_| AddKeyError::Timeout)?;
        response.map(drop).map_err(|status| AddKeyError::Failed(status_to_problem(&status).into()))
    }

    /// Polls the other nodes, so that a write does not wait a lease for one that has long been
    /// down.
    pub async fn poll_reachability(self: Arc<Self>) {
        loop {
            tick(limits::HEARTBEAT_INTERVAL).await;
            let probes = self.others().into_iter().map(async |(member, known)| {
                if self.probe(member).await.is_none() {
                    self.mark_unreachable(&known);
                }
            });
            join_all(probes).await;
        }
    }
}

/// Returns `None` if the call fails or times out.
async fn reply_within<T>(
    limit: Duration,
    call: impl Future<Output = tonic::Result<tonic::Response<T>>>,
) -> Option<T> {
    Some(starvation::timeout(limit, call).await.ok()?.ok()?.into_inner())
}

#[cfg(test)]
mod tests;
