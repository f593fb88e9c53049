//! Periodically resolves load balancers that have a host name instead of an address. Gateways are
//! reported by address, so no other component has to resolve names. Of several addresses, one
//! through which the gateway responds is reported.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use crate::limits;
use futures::future::join_all;
use rialto_types::resource::service::Transport;
use rialto_wire::limits::TUNNEL_PROBE_VERSION;
use rialto_wire::starvation::timeout;
use tokio::net::{TcpStream, UdpSocket, lookup_host};
use tokio::sync::{mpsc, watch};

use super::registry::{ResolvedHosts, WantedHosts};
use super::store::CacheUpdate;

/// Resolves the `wanted` names until the cache is dropped.
pub(super) async fn resolve(
    mut wanted: watch::Receiver<WantedHosts>,
    updates: mpsc::Sender<CacheUpdate>,
) {
    let mut known = ResolvedHosts::new();
    loop {
        let hosts = wanted.borrow_and_update().clone();
        let picks = hosts.into_iter().map(|(host, port)| {
            let known = known.get(&host).copied();
            async move {
                let found = responding(lookup(&host).await, port).await;
                Some((host, pick_address(known, &found)?))
            }
        });
        let next: ResolvedHosts = join_all(picks).await.into_iter().flatten().collect();
        if next != known {
            known = next;
            if updates.send(CacheUpdate::Hosts(known.clone())).await.is_err() {
                return;
            }
        }
        // Without names to resolve, only wait for a change.
        let idle = wanted.borrow().is_empty();
        tokio::select! {
            () = tokio::time::sleep(limits::HOST_LOOKUP_INTERVAL), if !idle => {}
            changed = wanted.changed() => if changed.is_err() { return },
        }
    }
}

async fn lookup(host: &str) -> BTreeSet<IpAddr> {
    let found = timeout(limits::HOST_LOOKUP_TIMEOUT, lookup_host((host, 0))).await;
    match found {
        Ok(Ok(found)) => found.map(|address| address.ip()).collect(),
        Ok(Err(error)) => {
            tracing::warn!(%error, "a load balancer's host name has no address");
            BTreeSet::new()
        }
        Err(_) => {
            tracing::warn!("a load balancer's host name was not looked up in time");
            BTreeSet::new()
        }
    }
}

/// The addresses that respond over UDP, or else over TCP. If none does, the agent may be unable to
/// reach its own load balancer, so all remain.
async fn responding(found: BTreeSet<IpAddr>, port: u16) -> BTreeSet<IpAddr> {
    if found.len() < 2 {
        return found;
    }
    for transport in [Transport::Udp, Transport::Tcp] {
        let probes = found.iter().copied().map(|ip| async move {
            for _ in 0..limits::HOST_PROBE_ATTEMPTS {
                let probed =
                    timeout(limits::HOST_PROBE_TIMEOUT, probe(transport, (ip, port).into()));
                if let Ok(Ok(())) = probed.await {
                    return Some(ip);
                }
            }
            None
        });
        let alive: BTreeSet<IpAddr> = join_all(probes).await.into_iter().flatten().collect();
        if !alive.is_empty() {
            return alive;
        }
    }
    found
}

async fn probe(transport: Transport, address: SocketAddr) -> std::io::Result<()> {
    if transport == Transport::Tcp {
        return TcpStream::connect(address).await.map(drop);
    }
    let any = if address.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0_u8; 16]) };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(address).await?;
    // A long header with empty connection IDs, in the smallest first datagram (RFC 9000 5.2.2).
    let mut packet = [0; 1_200];
    packet[0] = 0xc0;
    packet[1..5].copy_from_slice(&TUNNEL_PROBE_VERSION.to_be_bytes());
    socket.send(&packet).await?;
    socket.recv(&mut packet).await.map(drop)
}

/// Keeps the known address while the name still has it or resolves to nothing. DNS answers come in
/// any order.
fn pick_address(known: Option<IpAddr>, found: &BTreeSet<IpAddr>) -> Option<IpAddr> {
    match known {
        Some(known) if found.is_empty() || found.contains(&known) => Some(known),
        _ => found.first().copied(),
    }
}

#[cfg(test)]
mod tests;
