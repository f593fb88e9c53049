//! Lets an agent that alone has lost the API server find out that its standby has taken over.
//!
//! It cannot read the Lease, and would go on confirming the identities of pods that are gone. A
//! standby listens only once it holds the Lease, so a connection to it is the evidence.

use std::collections::BTreeMap;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;
use std::time::Instant;

use rialto_types::local::{LocalCaller, LocalTable};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::limits;

/// Returns the address of another agent that serves on `port` while this one's Lease has expired.
pub(crate) async fn wait_for_successor(
    renewed: watch::Receiver<Instant>,
    table: watch::Receiver<Option<Arc<LocalTable>>>,
    namespace: String,
    port: u16,
) -> IpAddr {
    loop {
        sleep(limits::KUBERNETES_LEASE_RENEW).await;
        let has_expired = renewed.borrow().elapsed() > limits::KUBERNETES_LEASE;
        let Some(table) = table.borrow().clone().filter(|_| has_expired) else { continue };
        let is_own = |address: IpAddr| UdpSocket::bind((address, 0)).is_ok();
        for address in other_agents(&table.callers, &namespace, is_own) {
            let connecting = TcpStream::connect((address, port));
            if let Ok(Ok(_)) = timeout(limits::KUBERNETES_LEASE_RENEW, connecting).await {
                return address;
            }
        }
    }
}

/// The addresses of the other pods that have this pod's service account.
fn other_agents(
    callers: &BTreeMap<IpAddr, LocalCaller>,
    namespace: &str,
    is_own: impl Fn(IpAddr) -> bool,
) -> Vec<IpAddr> {
    let pods = callers.iter().filter(|(_, caller)| caller.namespace.as_str() == namespace);
    let (own, others): (Vec<_>, Vec<_>) = pods.partition(|(address, _)| is_own(**address));
    let agents = others.into_iter().filter(|(_, caller)| own.iter().any(|it| it.1 == *caller));
    agents.map(|(address, _)| *address).collect()
}
