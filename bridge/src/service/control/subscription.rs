//! A subscription to a cluster's snapshot, and what else travels on its stream.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use bytes::Bytes;
use rialto_control::liveness::{StreamId, SubscriberKey, is_replaced, subscriber_id};
use rialto_control::traffic::GatewayKey;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, GatewayName, InstanceId, Revision, Role, SpiffeId};
use rialto_types::resource::cluster::trust_domain;
use rialto_wire::grpc::bridge_message::Message as ToSubscriber;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{
    BridgeMessage, ExplainAnswer, ExplainQuestion, SubscriberMessage, problem_to_status,
};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::starvation;
use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use super::tap_targets::{GatewayCall, TapTargets};
use super::{StreamEnded, build_heartbeat, record_heartbeat};
use crate::hedge::first_response;
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;
use crate::publish::{DeltaCursor, Publisher};
use crate::quota::NodeQuotas;
use crate::service::restored::{all_reported, is_recently_restored, reconcile_after_restore};
use crate::traffic::{PushError, TrafficStore};

/// What this node exchanges with its subscribers: snapshots, rate limit shares, traffic
/// statistics, taps and `explain` requests.
#[derive(Debug)]
pub(in crate::service) struct Subscribers {
    pub(in crate::service) publisher: Publisher,
    pub(in crate::service) quotas: NodeQuotas,
    pub(in crate::service) traffic: Arc<TrafficStore>,
    pub(in crate::service) taps: TapTargets,
    /// The gateways that can serve `explain` requests.
    explain_queues: Mutex<BTreeMap<SubscriberKey, mpsc::Sender<GatewayCall>>>,
}

impl Subscribers {
    pub(in crate::service) fn new(publisher: Publisher, traffic: Arc<TrafficStore>) -> Self {
        let (quotas, taps) = (NodeQuotas::default(), TapTargets::default());
        Self { publisher, quotas, traffic, taps, explain_queues: Mutex::default() }
    }

    fn open_explain_queue(&self, key: &SubscriberKey) -> mpsc::Receiver<GatewayCall> {
        let (sender, receiver) = mpsc::channel(limits::EXPLAIN_QUEUE_MAX);
        if matches!(key.role, Role::Gateway | Role::Edge) && !is_replaced(&key.id) {
            lock(&self.explain_queues).insert(key.clone(), sender);
        }
        receiver
    }

    /// Sends an `explain` request to a gateway of the cluster that is subscribed at this node.
    pub(in crate::service) async fn explain(
        &self,
        cluster: &ClusterName,
        gateway: Option<&InstanceId>,
        request: Bytes,
    ) -> Option<ExplainAnswer> {
        let candidates: Vec<mpsc::Sender<GatewayCall>> = {
            let mut open = lock(&self.explain_queues);
            open.retain(|_, sender| !sender.is_closed());
            // An edge responds only if it is named.
            let is_match = |key: &SubscriberKey| {
                key.cluster == *cluster
                    && gateway.map_or(key.role == Role::Gateway, |gateway| *gateway == key.id)
            };
            open.iter()
                .filter(|(name, _)| is_match(name))
                .map(|(_, sender)| sender.clone())
                .collect()
        };
        let attempts = candidates.into_iter().map(|sender| {
            let ((reply, response), request) = (oneshot::channel(), request.clone());
            async move {
                sender.try_send((request, reply)).ok()?;
                starvation::timeout(limits::EXPLAIN_TIMEOUT, response).await.ok()?.ok()
            }
        });
        first_response(attempts.collect()).await
    }
}

/// The requests that one gateway has not responded to.
#[derive(Default)]
struct PendingCalls {
    last_id: u64,
    replies: BTreeMap<u64, oneshot::Sender<ExplainAnswer>>,
}

impl PendingCalls {
    fn add(&mut self, (request, reply): GatewayCall) -> ExplainQuestion {
        self.replies.retain(|_, reply| !reply.is_closed());
        self.last_id += 1;
        self.replies.insert(self.last_id, reply);
        ExplainQuestion { id: self.last_id, request }
    }
}

pub(super) struct Subscription {
    pub(super) node: Arc<Node>,
    pub(super) subscribers: Arc<Subscribers>,
    pub(super) key: SubscriberKey,
    pub(super) edge_gateway: Option<GatewayName>,
    pub(super) replies: mpsc::Sender<Result<BridgeMessage, Status>>,
}

impl Subscription {
    pub(super) async fn run(mut self, mut incoming: Streaming<SubscriberMessage>) {
        let first = tokio::time::timeout(limits::CONNECT_TIMEOUT, incoming.message()).await;
        let Ok(Ok(Some(SubscriberMessage { message: Some(FromSubscriber::Hello(hello)) }))) = first
        else {
            let problem = Problem::new(Code::Unparsable, "the first message must be a hello");
            let _ = self.replies.send(Err(problem_to_status(&problem))).await;
            return;
        };
        self.key.id = subscriber_id(&self.key.id, hello.replaced_generation);
        // Start at the subscriber's revision: it would reject an older snapshot from a lagging
        // node.
        let current = hello.revision.unwrap_or_default().into();
        let mut cursor = DeltaCursor::new(hello.format.into(), current, hello.have);
        if is_recently_restored(&self.node) {
            cursor.keep_lost_services(self.key.cluster.clone());
        }
        let stream = self.node.liveness.lock().subscriber_opened(self.key.clone(), Instant::now());
        let version = hello.version;
        let format = hello.format.into();
        self.node.liveness.lock().set_subscriber_version(&self.key, stream, version, format);
        if let Some(gateway) = self.edge_gateway.clone() {
            self.node.liveness.lock().set_edge_gateway(&self.key, stream, gateway);
        }
        let SubscriberKey { cluster, role, id } = &self.key;
        tracing::info!(%cluster, %role, %id, "subscriber connected");
        if let Some(reason) = self.epoch_conflict(current) {
            self.node.liveness.lock().subscriber_refused(&self.key, stream, reason);
        }
        // An edge runs in a team's namespace, so it must not choose its cluster's virtual IPs.
        let addresses: &[u8] = if *role == Role::Edge { &[] } else { &hello.addresses[..] };
        let ready = reconcile_after_restore(&self.node, cluster, current, addresses);
        let edge = self.edge_gateway.clone();
        let polls = self.subscribers.taps.register(&self.key, edge, hello.takes_taps);
        let Err(reason) = self.serve(incoming, polls, cursor, stream, ready).await;
        self.node.liveness.lock().subscriber_closed(&self.key, stream);
        tracing::info!(%cluster, %role, %id, %reason, "subscriber disconnected");
    }

    /// Returns why the subscriber will reject every snapshot, if it has a revision from a later
    /// restore or recovery.
    fn epoch_conflict(&self, current: Revision) -> Option<String> {
        let own = self.node.store.read().revision();
        (own != Revision::default() && current.epoch > own.epoch).then(|| {
            format!(
                "it has revision {current} of another restore or recovery; stop this control \
                 plane, or restore it again with `--after {current}`"
            )
        })
    }

    /// Serves the subscription. Sends no snapshot until `ready` resolves.
    async fn serve(
        &self,
        mut incoming: Streaming<SubscriberMessage>,
        mut polls: mpsc::Receiver<GatewayCall>,
        mut cursor: DeltaCursor,
        stream: StreamId,
        ready: impl Future<Output = ()>,
    ) -> Result<Infallible, StreamEnded> {
        let (mut ready, mut reported) = (pin!(ready), pin!(all_reported(&self.node)));
        let mut is_ready = false;
        let mut published = self.subscribers.publisher.subscribe(&self.key.cluster);
        published.mark_changed();
        let gateway = self.gateway_key();
        let mut shares = self.subscribers.quotas.watch_shares();
        let mut explains = self.subscribers.open_explain_queue(&self.key);
        let mut pending = PendingCalls::default();
        let mut beat = HeartbeatTimer::server();
        loop {
            tokio::select! {
                message = incoming.message() => {
                    let SubscriberMessage { message } = message?.ok_or(StreamEnded::Closed)?;
                    beat.record_activity();
                    let now = Instant::now();
                    if !self.node.liveness.lock().subscriber_seen(&self.key, stream, now) {
                        return Err(StreamEnded::Replaced);
                    }
                    // `None` is an unknown message from a newer release.
                    if let Some(message) = message {
                        self.handle(message, stream, &mut cursor, &mut pending);
                    }
                }
                () = &mut ready, if !is_ready => is_ready = true,
                () = &mut reported, if is_ready && cursor.keeps_lost_services() => {
                    cursor.drop_lost_services();
                    published.mark_changed();
                }
                changed = published.changed(), if is_ready && cursor.has_room() => {
                    changed.map_err(|_| StreamEnded::Unpublished)?;
                    let current = published.borrow_and_update().clone();
                    // This is `None` until the cluster is compiled for its first subscriber.
                    for delta in current.iter().flat_map(|current| cursor.advance(current)) {
                        self.send(ToSubscriber::Delta(delta))?;
                    }
                }
                Some(call) = explains.recv() => {
                    self.send(ToSubscriber::Explain(pending.add(call)))?;
                }
                Some(call) = polls.recv() => self.send_tap_poll(pending.add(call))?,
                Ok(()) = shares.changed(), if gateway.is_some() => {
                    let given = shares.borrow_and_update().clone();
                    if let Some(shares) = gateway.as_ref().and_then(|name| given.get(name)) {
                        self.send(ToSubscriber::Shares(shares.clone()))?;
                    }
                }
                () = self.node.shutdown.grpc.cancelled() => return Err(StreamEnded::Stopping),
                due = beat.next() => {
                    if due == HeartbeatTick::TimedOut {
                        return Err(StreamEnded::TimedOut);
                    }
                    // The protocol does not oblige a subscriber to acknowledge.
                    cursor.make_room();
                    let heartbeat = build_heartbeat(&self.node, &self.key.cluster);
                    self.send(ToSubscriber::Heartbeat(heartbeat))?;
                }
            }
        }
    }

    /// Disconnects a subscriber whose queue is full. It resumes from its revision when it
    /// reconnects.
    fn send(&self, message: ToSubscriber) -> Result<(), StreamEnded> {
        let message = BridgeMessage { message: Some(message) };
        Ok(self.replies.try_send(Ok(message))?)
    }

    /// Skips a subscriber that is behind, because a tap must not get it disconnected.
    fn send_tap_poll(&self, poll: ExplainQuestion) -> Result<(), StreamEnded> {
        let has_room = self.replies.capacity() > limits::SUBSCRIBER_QUEUE / 2;
        if has_room { self.send(ToSubscriber::Tap(poll)) } else { Ok(()) }
    }

    fn handle(
        &self,
        message: FromSubscriber,
        stream: StreamId,
        cursor: &mut DeltaCursor,
        pending: &mut PendingCalls,
    ) {
        match message {
            FromSubscriber::Ack(revision) => {
                let revision = revision.into();
                cursor.ack(revision);
                self.node.liveness.lock().subscriber_acked(&self.key, stream, revision);
            }
            FromSubscriber::Refused(refused) => {
                cursor.nack();
                let SubscriberKey { cluster, id, .. } = &self.key;
                let reason = refused.reason;
                tracing::warn!(%cluster, %id, %reason, "a subscriber refused a snapshot");
                self.node.liveness.lock().subscriber_refused(&self.key, stream, reason);
            }
            FromSubscriber::Explained(response) => {
                if let Some(reply) = pending.replies.remove(&response.id) {
                    // The caller may have given up.
                    let _ = reply.send(response);
                }
            }
            FromSubscriber::Traffic(document) => self.record_traffic(&document),
            FromSubscriber::Demands(demands) => {
                if let Some(gateway) = self.gateway_key() {
                    self.subscribers.quotas.record_demands(gateway, demands, Instant::now());
                }
            }
            FromSubscriber::Heartbeat(heartbeat) => {
                record_heartbeat(&self.node, self.key.clone(), heartbeat);
            }
            FromSubscriber::Hello(_) => {}
        }
    }

    fn gateway_key(&self) -> Option<GatewayKey> {
        let SubscriberKey { cluster, role, id } = &self.key;
        let gateway = || GatewayKey { cluster: cluster.clone(), id: id.clone() };
        matches!(role, Role::Gateway | Role::Edge).then(gateway)
    }

    /// Stores a gateway's traffic report. A rejected report leaves a gap but does not end the
    /// stream.
    fn record_traffic(&self, document: &[u8]) {
        let SubscriberKey { cluster, id, .. } = &self.key;
        let Some(gateway) = self.gateway_key() else {
            tracing::debug!(%cluster, role = %self.key.role, %id, "ignored a traffic report from \
                 a component that is not a gateway");
            return;
        };
        let (traffic, now) = (&self.subscribers.traffic, Instant::now());
        let pushed = match &self.edge_gateway {
            Some(name) => {
                let caller = SpiffeId::edge_caller(&trust_domain(cluster), name);
                traffic.push_from_edge((gateway, &caller), document, now)
            }
            None => traffic.push(gateway, document, now),
        };
        let result = pushed.as_ref().map_or_else(PushError::label, |()| "kept");
        self.node.metrics.record_traffic_report(result);
        if let Err(refused) = pushed {
            let error: &dyn std::error::Error = &refused;
            tracing::debug!(%cluster, %id, error, "dropped a traffic report");
        }
    }
}
