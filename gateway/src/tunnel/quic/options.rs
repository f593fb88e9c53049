//! What may be set about the carrier.

use std::net::SocketAddr;
use std::sync::Arc;

use super::secret::ResetSecret;
use super::steer::WorkerSocket;
use super::stray::StrayDatagrams;
use crate::limits;
use crate::memory::MemoryBudget;
use crate::tunnel::TunnelVersion;

/// The defaults are the measured ones.
#[derive(Debug, Clone)]
pub struct QuicOptions {
    pub listen: SocketAddr,
    /// The largest UDP payload that is sent, received and probed for: 1,472 on Ethernet, 8,972 with
    /// jumbo frames.
    pub mtu_max: u16,
    pub send_window_bytes: u64,
    /// The worker's place at `listen`; it is alone there if this is absent.
    pub socket: Option<WorkerSocket>,
    /// Where datagrams of nobody are counted.
    pub stray_datagrams: Arc<StrayDatagrams>,
    pub secret: ResetSecret,
    /// What the windows of both transports are taken from.
    pub budget: MemoryBudget,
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
            version_max: TunnelVersion::default(),
        }
    }
}
