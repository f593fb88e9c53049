//! Tracks the addresses of the control plane nodes and keeps a channel to them.
//!
//! Every heartbeat from a node lists all nodes. A component that joined through one node therefore
//! finds those added later, even after that node is lost or the component restarts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::Rng;
use rand::seq::SliceRandom as _;
use rialto_types::error::Chain;
use rialto_types::id::Role;
use rialto_types::resource::cluster::bridge_trust_domain;
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::enroll::{IdentityDir, PeerAddresses};
use crate::grpc::LeaveRequest;
use crate::grpc::control_client::ControlClient;
use crate::identity::{ExpectedPeer, Identity};
use crate::{limits, reload, transport};

/// The control plane's addresses and a channel to them, shared by clones.
#[derive(Clone)]
pub struct ControlPlaneNodes {
    shared: Arc<NodesInner>,
}

struct NodesInner {
    identity: Identity,
    dir: IdentityDir,
    current: Mutex<NodeChannel>,
}

struct NodeChannel {
    contacts: PeerAddresses,
    channel: Channel,
}

impl ControlPlaneNodes {
    pub fn new(identity: Identity, dir: IdentityDir, contacts: PeerAddresses) -> Self {
        let channel = channel(&identity, &contacts);
        let current = Mutex::new(NodeChannel { contacts, channel });
        Self { shared: Arc::new(NodesInner { identity, dir, current }) }
    }

    pub fn identity(&self) -> &Identity {
        &self.shared.identity
    }

    fn current(&self) -> MutexGuard<'_, NodeChannel> {
        self.shared.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The known addresses of the control plane nodes.
    pub fn addresses(&self) -> Vec<String> {
        self.current().contacts.bridges.clone()
    }

    /// A channel that connects lazily and moves to the next node after each failure.
    pub fn channel(&self) -> Channel {
        self.current().channel.clone()
    }

    /// The generation of a replaced gateway or edge, which subscribes beside the new one; else 0.
    pub(crate) fn replaced_generation(&self) -> u32 {
        let has_calls =
            || matches!(self.identity().id().as_component(), Some((Role::Gateway | Role::Edge, _)));
        let replaced =
            reload::generation().filter(|_| reload::phase().is_replaced() && has_calls());
        replaced.map_or(0, |generation| generation.number)
    }

    /// Notifies the control plane of a graceful shutdown. If the message is lost or reaches an
    /// older release, the component shows as unreachable for a while.
    pub async fn notify_shutdown(&self) {
        let replaced_generation = self.replaced_generation();
        // Another process still runs under this identity.
        if replaced_generation == 0 && !reload::phase().is_owner() {
            return;
        }
        let mut client = ControlClient::new(self.channel());
        let request = LeaveRequest { replaced_generation };
        let told = timeout(limits::LEAVE_TIMEOUT, client.leave(request)).await;
        if !matches!(told, Ok(Ok(_))) {
            tracing::debug!(?told, "could not notify the control plane of the shutdown");
        }
    }

    /// Replaces the node addresses. New connections use them; open streams are not affected.
    pub fn set_addresses(&self, addresses: &[String]) {
        let mut current = self.current();
        if addresses.is_empty() || current.contacts.bridges == addresses {
            return;
        }
        current.contacts.bridges = addresses.to_vec();
        current.channel = channel(&self.shared.identity, &current.contacts);
        match self.shared.dir.store_contacts(&current.contacts) {
            Ok(()) => tracing::info!(?addresses, "the control plane's nodes have changed"),
            Err(error) => {
                let error = Chain(&error);
                tracing::warn!(%error, "cannot persist the control plane's addresses");
            }
        }
    }
}

fn channel(identity: &Identity, contacts: &PeerAddresses) -> Channel {
    let member = ExpectedPeer::Component { domain: bridge_trust_domain(), role: Role::Member };
    transport::connect(dial_order(&contacts.bridges, &mut rand::rng()), identity, member)
}

/// Each component tries the nodes in its own order. With a common order, all components of a
/// stopped node would move to the same one, and a rolling restart would gather all on one node.
fn dial_order(addresses: &[String], random: &mut impl Rng) -> Vec<String> {
    let mut order = addresses.to_vec();
    order.shuffle(random);
    order
}

impl std::fmt::Debug for ControlPlaneNodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControlPlaneNodes")
            .field("addresses", &self.current().contacts.bridges)
            .finish()
    }
}

/// Returns the local address that this machine would use to reach `other`. Sends nothing.
pub fn local_address_for(other: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = match other {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(other).ok()?;
    socket.local_addr().ok().map(|own| own.ip())
}

#[cfg(test)]
mod tests;
