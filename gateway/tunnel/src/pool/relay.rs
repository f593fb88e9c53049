//! Connects two gateways that have no direct connection through a gateway of a third cluster.
//! An edge may also use a gateway of its own.
//!
//! ```text
//!  source ── stream: RelayHeader ──> relay ── stream: RELAYED_HEADER ──> target
//!     └────────────── the TLS transport, with its usual handshake ──────────┘
//! ```
//!
//! The relay copies TLS records between two streams. It cannot read them, and vouches for nobody.
//! To both ends, the result is one more connection in the pool.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_gateway_io::memory;
use rialto_types::format::Format;
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::trust_domain;
use tokio::time::Instant;

use super::slot::with_timeout;
use super::{Error, PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::header::{self, OpenResponse, RefusalCode, RelayHeader, StreamRefusal};
use crate::limits;
use crate::tls::RelayedStream;
use crate::{CHUNKS_PER_READ, RecvStream, SendStream, StreamError, TunnelConnection};

/// When a worker dials a peer through a relay, and through which.
#[derive(Debug)]
pub(super) struct RelaySchedule {
    /// `None` while a dial is running.
    next_dial: Option<Instant>,
    backoff: Duration,
    /// Selects the relay. It starts at random, which spreads connections over the relays.
    first_relay: u16,
    failures: usize,
}

impl RelaySchedule {
    pub(super) fn new() -> Self {
        let (next_dial, backoff) = (Some(Instant::now()), limits::DIAL_DELAY_MIN);
        Self { next_dial, backoff, first_relay: rand::random(), failures: 0 }
    }

    /// Gives a direct connection the time to come up first.
    pub(super) fn postpone(&mut self) {
        self.dial_after(limits::RELAY_DELAY);
    }

    /// Ends that time early, because the direct dial has failed.
    pub(super) fn hasten(&mut self) {
        if self.failures == 0 {
            self.dial_after(Duration::ZERO);
        }
    }

    fn dial_after(&mut self, delay: Duration) {
        self.next_dial = self.next_dial.map(|_| Instant::now() + delay);
    }

    fn handle_connected(&mut self) {
        *self = Self::new();
        self.dial_after(limits::DIAL_DELAY_MIN);
    }

    /// Backs off only after each of the `relays` was tried, and returns whether that is now.
    fn handle_failed(&mut self, relays: usize) -> bool {
        self.failures += 1;
        self.next_dial = Some(Instant::now());
        let has_tried_all = self.failures.is_multiple_of(relays);
        if has_tried_all {
            self.dial_after(self.backoff);
            self.backoff = (2 * self.backoff).min(limits::DIAL_DELAY_MAX);
        }
        has_tried_all
    }
}

impl TunnelPool {
    /// Sets the clusters that may relay, and whether this gateway's is one. Connections through a
    /// former relay are closed.
    pub fn set_relays(&self, clusters: BTreeSet<ClusterName>, is_relay: bool) {
        self.inner.is_relay.send_if_modified(|was| std::mem::replace(was, is_relay) != is_relay);
        if *self.inner.relays.borrow() == clusters {
            return;
        }
        for entry in self.inner.peers.borrow().values().flat_map(|peer| &peer.connections) {
            if entry.relay.as_ref().is_some_and(|relay| !clusters.contains(&relay.cluster)) {
                entry.connection.close("its relay may no longer relay");
            }
        }
        self.inner.relays.replace(clusters);
        self.inner.upkeep_due.notify_one();
    }

    pub fn is_relayed_by(&self, cluster: &ClusterName) -> bool {
        self.inner.relays.borrow().contains(cluster)
    }

    /// Moves connections away from these relays, wherever another one reaches the peer.
    pub fn avoid_relays(&self, clusters: BTreeSet<ClusterName>) {
        if *self.inner.avoided_relays.borrow() != clusters {
            self.inner.avoided_relays.replace(clusters);
            self.inner.upkeep_due.notify_one();
        }
    }

    /// The clusters through which a new flow to this peer may pass.
    #[inline]
    pub fn relays_to(&self, peer: &PeerId) -> Vec<ClusterName> {
        if self.inner.relays.borrow().is_empty() {
            return Vec::new();
        }
        let peers = self.inner.peers.borrow();
        let all = peers.get(peer).into_iter().flat_map(|peer| &peer.connections);
        all.filter(|it| it.is_usable())
            .filter_map(|it| Some(it.relay.as_ref()?.cluster.clone()))
            .collect()
    }

    /// Dials the peers without a lasting connection through a relay, and retires the relayed
    /// connections that a better one has replaced. A stopping relay stays in use until then.
    pub(super) fn update_relayed(&self) {
        let relays = self.connected_relays();
        let is_open = |relay: &PeerId| relays.iter().any(|(open, _)| open == relay);
        let is_lasting =
            |it: &PeerConnection| it.is_current() && it.relay.as_ref().is_none_or(is_open);
        let avoided = self.inner.avoided_relays.borrow();
        let is_welcome = |relay: &PeerId| !avoided.contains(&relay.cluster);
        let is_final =
            |it: &PeerConnection| is_lasting(it) && it.relay.as_ref().is_none_or(is_welcome);
        let now = Instant::now();
        for (id, peer) in self.inner.peers.borrow_mut().iter_mut() {
            // The peer retires those that it has dialled, when its own workers can do without.
            let is_own = |it: &PeerConnection| {
                it.relay.is_some() && it.is_dialled() && self.may_retire(&it.connection)
            };
            if peer
                .connections
                .iter()
                .any(|it| it.is_direct() && it.is_current() && !it.is_suspect())
            {
                peer.retire_if(is_own);
            } else if peer.connections.iter().any(is_final) {
                peer.retire_if(|it| is_own(it) && !is_final(it));
            } else if peer.address.is_some() && peer.relay.next_dial.is_some_and(|at| at <= now) {
                let mut others: Vec<_> =
                    relays.iter().filter(|(it, _)| it.cluster != id.cluster).collect();
                if peer.connections.iter().any(is_lasting) {
                    peer.retire_if(|it| is_own(it) && !is_lasting(it));
                    others.retain(|(it, _)| is_welcome(it));
                }
                let turn = usize::from(peer.relay.first_relay) + peer.relay.failures;
                let Some(index) = turn.checked_rem(others.len()) else { continue };
                peer.relay.next_dial = None;
                self.spawn(self.clone().dial_through(
                    others[index].clone(),
                    others.len(),
                    id.clone(),
                ));
            }
        }
    }

    /// Whether `relay` may carry new connections.
    pub(super) fn is_open_relay(&self, relay: &PeerId) -> bool {
        let is_listed =
            |peer: &PeerState| peer.address.is_some() && !peer.draining && !peer.is_stopping;
        self.inner.relays.borrow().contains(&relay.cluster)
            && !self.inner.draining.get()
            && self.inner.peers.borrow().get(relay).is_some_and(is_listed)
    }

    /// Handles a failed direct dial. Flows keep waiting if a relay may still connect the peer.
    pub(super) fn handle_dial_failed(&self, peer: &PeerId) {
        if self.inner.relays.borrow().iter().all(|relay| *relay == peer.cluster) {
            return self.end_dial(peer);
        }
        if let Some(state) = self.inner.peers.borrow_mut().get_mut(peer) {
            state.relay.hasten();
        }
        self.inner.upkeep_due.notify_one();
    }

    fn connected_relays(&self) -> Vec<(PeerId, TunnelConnection)> {
        let peers = self.inner.peers.borrow();
        let relays = peers.iter().filter(|(id, _)| self.is_open_relay(id));
        relays.filter_map(|(id, peer)| Some((id.clone(), peer.relay_connection()?))).collect()
    }

    async fn dial_through(
        self,
        (relay, outer): (PeerId, TunnelConnection),
        relays: usize,
        peer: PeerId,
    ) {
        let dialled = with_timeout(limits::HANDSHAKE_TIME_MAX, async {
            let stream = open_relayed(&outer, &relay, &peer).await?;
            let name = trust_domain(&peer.cluster);
            let dialled = self.endpoint().dial_relayed(stream, name.as_str()).await;
            let connection = self.verify_dialled(&peer, dialled)?;
            self.exchange_hello(peer.clone(), connection, Some(Rc::default()), Some(relay)).await
        });
        let dialled = dialled.await;
        let mut is_hopeless = false;
        if let Some(state) = self.inner.peers.borrow_mut().get_mut(&peer) {
            match dialled {
                Ok(_) => state.relay.handle_connected(),
                // An outbound-only peer may just be reconnecting to the relay.
                Err(_) => {
                    is_hopeless = state.relay.handle_failed(relays) && !state.slots.is_empty()
                }
            }
        }
        if is_hopeless {
            self.end_dial(&peer);
        }
        if let Err(reason) = dialled {
            self.emit(PoolEvent::DialFailed { peer, reason });
        }
        self.inner.upkeep_due.notify_one();
    }

    /// Accepts a connection that `relay` carries in this stream.
    pub async fn accept_relayed(&self, relay: &PeerId, send: SendStream, recv: RecvStream) {
        let address = self
            .inner
            .peers
            .borrow()
            .get(relay)
            .and_then(|peer| Some(peer.connections.last()?.connection.remote_address()));
        // Dropping the stream resets it.
        let Some(address) = address.filter(|_| self.is_open_relay(relay)) else { return };
        let stream = RelayedStream { send, recv, relay_address: address };
        let incoming = self.endpoint().accept_relayed(stream);
        if let Err(reason) = self.admit(incoming, Some(relay.clone())).await {
            self.emit(PoolEvent::Refused { address, reason });
        }
    }

    /// Opens the stream to the target of a relayed connection.
    pub async fn open_relay_target(
        &self,
        RelayHeader { cluster, gateway }: RelayHeader,
    ) -> Result<(SendStream, RecvStream), StreamRefusal> {
        if !*self.inner.is_relay.borrow() {
            return Err(StreamRefusal::new(RefusalCode::Denied, "this cluster is not a relay"));
        }
        let target = PeerId::new(cluster, gateway);
        let absent = || {
            let text = format!("the relay has no connection to {target}, or its release is older");
            StreamRefusal::new(RefusalCode::NoEndpoint, text)
        };
        let connection =
            self.inner.peers.borrow().get(&target).and_then(PeerState::relay_connection);
        let connection = connection.ok_or_else(absent)?;
        let (mut send, recv) = connection.open().await.map_err(|_| absent())?;
        send.write_chunk(header::RELAYED_HEADER).await.map_err(|_| absent())?;
        Ok((send, recv))
    }

    /// Copies between two streams until they end, or this cluster stops being a relay. `count` gets
    /// the number of bytes of each read.
    pub async fn relay(
        &self,
        (mut to_source, from_source): (SendStream, RecvStream),
        (to_target, from_target): (SendStream, RecvStream),
        count: impl Fn(usize),
    ) -> Result<(), StreamError> {
        let Ok(_permit) = self.inner.relayed.try_acquire() else {
            let text = "the relay carries too many connections";
            let refusal = StreamRefusal::new(RefusalCode::Overloaded, text);
            to_source.write_chunk(OpenResponse::Refused(refusal).encode()).await?;
            return to_source.finish();
        };
        to_source.write_chunk(OpenResponse::Accepted.encode()).await?;
        let forth = copy(from_source, to_target, &count);
        let back = copy(from_target, to_source, &count);
        let mut is_relay = self.inner.is_relay.subscribe();
        tokio::select! {
            copied = futures::future::try_join(forth, back) => copied.map(drop),
            _ = is_relay.wait_for(|is_relay| !is_relay) => Ok(()),
        }
    }
}

impl PeerState {
    /// The connection on which a relayed one can run. Relays do not form chains.
    fn relay_connection(&self) -> Option<TunnelConnection> {
        let best = self
            .best_connection()
            .filter(|it| it.is_direct() && it.is_current() && it.format >= Format::EIGHTH);
        best.map(|entry| entry.connection.clone())
    }
}

async fn open_relayed(
    outer: &TunnelConnection,
    relay: &PeerId,
    target: &PeerId,
) -> Result<RelayedStream, Error> {
    let failed = |reason: String| Error::Relay { relay: relay.clone(), reason };
    let (mut send, mut recv) = outer.open().await.map_err(|error| failed(error.to_string()))?;
    let request = RelayHeader { cluster: target.cluster.clone(), gateway: target.gateway.clone() };
    send.write_chunk(request.encode()).await.map_err(|error| failed(error.to_string()))?;
    match header::read_response(&mut recv).await.map_err(|error| failed(error.to_string()))? {
        OpenResponse::Accepted | OpenResponse::Reusable => {
            Ok(RelayedStream { send, recv, relay_address: outer.remote_address() })
        }
        OpenResponse::Refused(refusal) => Err(failed(refusal.to_string())),
    }
}

/// A stream's flow control limits what the relay buffers. Dropping a half resets it.
async fn copy(
    mut from: RecvStream,
    mut to: SendStream,
    count: &impl Fn(usize),
) -> Result<(), StreamError> {
    let mut chunks = vec![Bytes::new(); CHUNKS_PER_READ];
    while let Some(read) = from.read_chunks(&mut chunks).await? {
        count(chunks[..read].iter().map(Bytes::len).sum());
        chunks[..read].iter_mut().for_each(|it| *it = memory::detach(std::mem::take(it)));
        to.write_all_chunks(&mut chunks[..read]).await?;
        chunks[..read].fill(Bytes::new());
    }
    to.finish()
}
