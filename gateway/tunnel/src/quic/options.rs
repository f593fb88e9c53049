//! Options of the QUIC transport. The TCP transport uses some of them too.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rialto_gateway_io::memory::MemoryBudget;

use super::secret::ResetSecret;
use super::socket_group::WorkerSocket;
use super::stray::StrayDatagrams;
use crate::TunnelVersion;
use crate::limits;

/// The defaults are based on benchmarks.
#[derive(Debug, Clone)]
pub struct QuicOptions {
    pub listen: SocketAddr,
    /// The largest UDP payload that is sent, received and probed for: 1,472 on Ethernet, 8,972 with
    /// jumbo frames.
    pub mtu_max: u16,
    pub send_window_bytes: u64,
    /// The worker's socket on `listen`. If `None`, the endpoint binds the address alone.
    pub socket: Option<WorkerSocket>,
    /// Counters for datagrams that belong to no connection.
    pub stray_datagrams: Arc<StrayDatagrams>,
    pub secret: ResetSecret,
    /// The memory budget for the windows of both transports.
    pub budget: MemoryBudget,
    /// How long the flows of an unresponsive connection wait.
    pub outage_max: Duration,
    /// The newest version of the tunnel protocol that both transports offer.
    pub version_max: TunnelVersion,
}

impl QuicOptions {
    pub fn new(listen: SocketAddr) -> Self {
        Self {
            listen,
            mtu_max: limits::TUNNEL_MTU_MAX,
            send_window_bytes: limits::TUNNEL_SEND_WINDOW_BYTES,
            socket: None,
            stray_datagrams: Arc::default(),
            secret: ResetSecret::random(),
            budget: MemoryBudget::default(),
            outage_max: limits::OUTAGE_MAX_DEFAULT,
            version_max: TunnelVersion::default(),
        }
    }
}
