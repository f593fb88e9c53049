//! Shared rate limits: the demands that gateways report to this member, and their shares.
//!
//! ```text
//!  gateway ── demands ──▶ told ──▶ leader: core::quota::Divider
//!  gateway ◀── shares ◀── watch ◀──┘  every half second, as long as there is such a limit
//! ```
//!
//! Nothing of it is stored, and nothing passes through Raft but who leads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use rialto_core::quota::{Divider, Told};
use rialto_core::traffic::Gateway;
use rialto_types::quota::Shares;
use rialto_wire::grpc::{GatewayDemands, GatewayShares, QuotaReply, QuotaRequest};
use tokio::sync::watch;

use crate::limits;
use crate::members::Members;
use crate::raft::{MemberId, Role, Status};

/// What this member knows of the gateways that are subscribed here; one per process.
#[derive(Debug, Default)]
pub(crate) struct Quotas {
    told: Mutex<BTreeMap<Gateway, (Instant, Bytes)>>,
    shares: watch::Sender<Arc<BTreeMap<Gateway, Bytes>>>,
}

/// What the leader does for all.
#[derive(Debug, Default)]
pub(crate) struct Leading {
    divider: Option<Divider>,
    /// The newest division, by the member that reaches the gateways.
    shares: BTreeMap<MemberId, Vec<GatewayShares>>,
}

impl Quotas {
    /// Keeps what a gateway asks for; the JSON is for the leader to read.
    pub(crate) fn hear(&self, gateway: Gateway, demands: Bytes, now: Instant) {
        lock(&self.told).insert(gateway, (now, demands));
    }

    /// The newest shares of all gateways that are subscribed here.
    pub(crate) fn watch(&self) -> watch::Receiver<Arc<BTreeMap<Gateway, Bytes>>> {
        self.shares.subscribe()
    }

    /// Answers the leader, unless a newer one is known.
    pub(crate) fn answer(&self, request: QuotaRequest, term: u64, now: Instant) -> QuotaReply {
        if request.term < term {
            return QuotaReply { term, demands: Vec::new() };
        }
        self.publish(request.shares);
        QuotaReply { term: request.term, demands: self.demands(now) }
    }

    fn demands(&self, now: Instant) -> Vec<GatewayDemands> {
        let mut told = lock(&self.told);
        let age = |heard: Instant| now.saturating_duration_since(heard);
        told.retain(|_, (heard, _)| age(*heard) < limits::LEASE);
        let demands = told.iter().map(|(gateway, (heard, demands))| GatewayDemands {
            cluster: gateway.cluster.to_string(),
            gateway: gateway.id.to_string(),
            age_ms: u64::try_from(age(*heard).as_millis()).unwrap_or(u64::MAX),
            demands: demands.clone(),
        });
        demands.collect()
    }

    fn publish(&self, shares: Vec<GatewayShares>) {
        if shares.is_empty() {
            return;
        }
        let named = shares
            .into_iter()
            .filter_map(|given| Some((gateway(&given.cluster, &given.gateway)?, given.shares)));
        self.shares.send_replace(Arc::new(named.collect()));
    }
}

impl Leading {
    /// Asks all members and divides, as long as most of them follow this one.
    pub(crate) async fn divide(
        &mut self,
        (quotas, members): (&Quotas, &Members),
        status: &Status,
        gateways: u32,
    ) {
        if status.role != Role::Leader {
            *self = Self::default();
            return;
        }
        let term = status.term;
        // Each division is told once: nobody else may divide before it has lost its effect.
        let mut shares = std::mem::take(&mut self.shares);
        let others = members.others().into_iter().map(|(member, _)| {
            let shares = shares.remove(&member).unwrap_or_default();
            let request = QuotaRequest { term, shares };
            async move { Some((member, members.quota(member, request).await?)) }
        });
        let replies = join_all(others).await;
        let now = Instant::now();
        let own = QuotaReply { term, demands: quotas.demands(now) };
        let replies = replies.into_iter().flatten().chain([(status.member, own)]);
        let replies = replies.filter(|(_, reply)| reply.term == term).collect::<Vec<_>>();
        let voters = status.members.iter().filter(|member| member.voter);
        let voters: Vec<MemberId> = voters.map(|member| member.member).collect();
        let follow = replies.iter().filter(|(member, _)| voters.contains(member)).count();
        if follow * 2 <= voters.len() {
            tracing::debug!(follow, "too few members answer to divide the federation's limits");
            return;
        }
        let divider = self.divider.take().filter(|divider| divider.term() == term);
        let divider = self.divider.insert(divider.unwrap_or_else(|| Divider::new(term, now)));
        divider.expect(gateways);
        let reached = hear(divider, replies, now);
        for (gateway, shares) in divider.divide(now) {
            let Some(member) = reached.get(&gateway) else { continue };
            self.shares.entry(*member).or_default().push(written(&gateway, &shares));
        }
        quotas.publish(self.shares.remove(&status.member).unwrap_or_default());
    }
}

/// By which member each gateway was heard last.
fn hear(
    divider: &mut Divider,
    replies: Vec<(MemberId, QuotaReply)>,
    now: Instant,
) -> BTreeMap<Gateway, MemberId> {
    let mut reached: BTreeMap<Gateway, (u64, MemberId)> = BTreeMap::new();
    let told = replies.into_iter().flat_map(|(member, reply)| {
        reply.demands.into_iter().map(move |demands| (member, demands))
    });
    for (member, GatewayDemands { cluster, gateway: id, age_ms, demands }) in told {
        let (Some(gateway), Ok(demands)) =
            (gateway(&cluster, &id), serde_json::from_slice(&demands))
        else {
            tracing::debug!(cluster, id, "a gateway's demands cannot be read");
            continue;
        };
        let heard = now.checked_sub(Duration::from_millis(age_ms)).unwrap_or(now);
        divider.hear(gateway.clone(), Told { heard, demands });
        let last = reached.entry(gateway).or_insert((age_ms, member));
        *last = (*last).min((age_ms, member));
    }
    reached.into_iter().map(|(gateway, (_, member))| (gateway, member)).collect()
}

fn written(gateway: &Gateway, shares: &Shares) -> GatewayShares {
    GatewayShares {
        cluster: gateway.cluster.to_string(),
        gateway: gateway.id.to_string(),
        shares: serde_json::to_vec(shares).expect("text keys only").into(),
    }
}

fn gateway(cluster: &str, id: &str) -> Option<Gateway> {
    Some(Gateway { cluster: cluster.parse().ok()?, id: id.parse().ok()? })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
