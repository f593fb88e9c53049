//! TCP probes, by which an agent compares what it reaches with what its gateways reach.

use std::collections::BTreeSet;
use std::io;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;

use crate::grpc::ProbeRound;
use crate::limits;
use crate::starvation::timeout;

/// An address is in neither set if the attempt failed locally, for example for lack of sockets.
#[derive(Debug, Default)]
pub struct Probed {
    pub reached: BTreeSet<SocketAddr>,
    pub blocked: BTreeSet<SocketAddr>,
}

/// Connects to each address, and sends nothing.
pub async fn connect_all(addresses: Vec<SocketAddr>) -> Probed {
    let attempts = stream::iter(addresses).take(limits::PROBE_ADDRESSES_MAX).map(|it| async move {
        (it, timeout(limits::PROBE_CONNECT_TIMEOUT, TcpStream::connect(it)).await)
    });
    let mut attempts = attempts.buffer_unordered(limits::PROBE_CONCURRENCY);
    let rejections =
        [ErrorKind::ConnectionRefused, ErrorKind::HostUnreachable, ErrorKind::PermissionDenied];
    let mut probed = Probed::default();
    while let Some((address, result)) = attempts.next().await {
        match result {
            Ok(Ok(_)) => probed.reached.insert(address),
            Ok(Err(error)) if !rejections.contains(&error.kind()) => continue,
            Ok(Err(_)) | Err(_) => probed.blocked.insert(address),
        };
    }
    probed
}

/// A gateway's response to a round.
pub(crate) async fn respond(round: ProbeRound) -> ProbeRound {
    let reached = connect_all(parse(&round)).await.reached;
    ProbeRound { id: round.id, addresses: reached.iter().map(ToString::to_string).collect() }
}

fn parse(round: &ProbeRound) -> Vec<SocketAddr> {
    round.addresses.iter().filter_map(|text| text.parse().ok()).collect()
}

/// Passes an agent's rounds to the streams of its gateways, one round at a time.
#[derive(Debug, Clone, Default)]
pub struct GatewayProbes {
    round: watch::Sender<ProbeRound>,
    /// The current round's id, and the addresses that no gateway has reached in it.
    unreached: watch::Sender<(u64, BTreeSet<SocketAddr>)>,
}

impl GatewayProbes {
    /// The addresses that at least one gateway reaches.
    pub async fn reached(&self, addresses: &[SocketAddr]) -> BTreeSet<SocketAddr> {
        let asked: BTreeSet<_> =
            addresses.iter().take(limits::PROBE_ADDRESSES_MAX).copied().collect();
        if asked.is_empty() {
            return asked;
        }
        let id = rand::random();
        self.unreached.send_replace((id, asked.clone()));
        let addresses = asked.iter().map(ToString::to_string).collect();
        self.round.send_replace(ProbeRound { id, addresses });
        let mut unreached = self.unreached.subscribe();
        let all_reached = unreached.wait_for(|(_, rest)| rest.is_empty());
        drop(timeout(2 * limits::PROBE_CONNECT_TIMEOUT, all_reached).await);
        &asked - &self.unreached.borrow().1
    }

    pub fn rounds(&self) -> watch::Receiver<ProbeRound> {
        self.round.subscribe()
    }

    /// Ignores a response to an earlier round.
    pub fn handle_response(&self, response: &ProbeRound) {
        self.unreached.send_modify(|(id, rest)| {
            for address in parse(response).iter().filter(|_| *id == response.id) {
                rest.remove(address);
            }
        });
    }
}

/// Checks that the port is open without involving the application: the connection is reset before
/// the handshake's final ACK is sent. Some applications treat clients that connect and send nothing
/// as attackers; MySQL blocks an address after a hundred such connections.
pub async fn probe_tcp(address: SocketAddr) -> io::Result<()> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket2::SockRef::from(&socket).set_tcp_quickack(false)?;
    let stream = socket.connect(address).await?;
    socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO))
}
