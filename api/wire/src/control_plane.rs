//! Where the members of the control plane are: learned when joining, kept up with ever after.
//!
//! Every heartbeat of a member names all members, so that a part that joined when there was one
//! finds the two that came later, after that one is lost, and after its own restart.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use rialto_types::cluster::bridge_trust_domain;
use rialto_types::error::Chain;
use rialto_types::id::Role;
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::enroll::{IdentityDir, PeerAddresses};
use crate::grpc::LeaveRequest;
use crate::grpc::control_client::ControlClient;
use crate::identity::{ExpectedPeer, Identity};
use crate::subscribe::Dial;
use crate::{limits, transport};

/// The way to the control plane; clones share it.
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
    /// `start` spreads parts over the members: the position of the first one to try.
    pub fn new(
        identity: Identity,
        dir: IdentityDir,
        contacts: PeerAddresses,
        start: usize,
    ) -> Self {
        let channel = channel(&identity, &contacts, start);
        let current = Mutex::new(NodeChannel { contacts, channel });
        Self { shared: Arc::new(NodesInner { identity, dir, current }) }
    }

    pub fn identity(&self) -> &Identity {
        &self.shared.identity
    }

    fn current(&self) -> MutexGuard<'_, NodeChannel> {
        self.shared.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Where the control plane is, as far as this component knows.
    pub fn addresses(&self) -> Vec<String> {
        self.current().contacts.bridges.clone()
    }

    /// A channel that connects by itself, to the next member after each loss.
    pub fn channel(&self) -> Channel {
        self.current().channel.clone()
    }

    /// For subscriptions: the channel as it is at each attempt.
    pub fn dial(&self) -> Dial {
        let bridges = self.clone();
        Arc::new(move || std::future::ready(Ok(bridges.channel())).boxed())
    }

    /// Tells the control plane that this part ends in order. If nobody hears it, or an older
    /// release does, the part is missed for a while.
    pub async fn leave(&self) {
        let mut client = ControlClient::new(self.channel());
        let told = timeout(limits::LEAVE_TIMEOUT, client.leave(LeaveRequest {})).await;
        if !matches!(told, Ok(Ok(_))) {
            tracing::debug!(?told, "the control plane was not told that this part ends");
        }
    }

    /// A member named all members. Later attempts go to these; streams that are open stay.
    pub fn set_addresses(&self, addresses: &[String]) {
        let mut current = self.current();
        if addresses.is_empty() || current.contacts.bridges == addresses {
            return;
        }
        current.contacts.bridges = addresses.to_vec();
        let start = rand::random_range(0..addresses.len());
        current.channel = channel(&self.shared.identity, &current.contacts, start);
        match self.shared.dir.store_contacts(&current.contacts) {
            Ok(()) => tracing::info!(?addresses, "the control plane has other members"),
            Err(error) => {
                let error = Chain(&error);
                tracing::warn!(%error, "the members' addresses could not be kept");
            }
        }
    }
}

fn channel(identity: &Identity, contacts: &PeerAddresses, start: usize) -> Channel {
    let mut addresses = contacts.bridges.clone();
    if !addresses.is_empty() {
        let start = start % addresses.len();
        addresses.rotate_left(start);
    }
    let member = ExpectedPeer::Component { domain: bridge_trust_domain(), role: Role::Member };
    transport::connect(addresses, identity, member)
}

impl std::fmt::Debug for ControlPlaneNodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Bridges").field("addresses", &self.current().contacts.bridges).finish()
    }
}

/// By which of its addresses this machine would speak to another one; nothing is sent.
pub fn local_address_for(other: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = match other {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(other).ok()?;
    socket.local_addr().ok().map(|own| own.ip())
}
