//! Chooses QUIC's own stream window, which a handshake fixes before the peer's version is known.
//!
//! One download over a long path needs a large window. A version 1 peer has no other limit for a
//! stream, so it would send that much to every stalled reader, and must get the small one.
//!
//! - A version 2 gateway marks the initial connection ID with which it dials, and only such a
//!   connection is accepted with the large window.
//! - A dial offers the large window. If the peer turns out to speak version 1, the pool dials again
//!   with the small one, and retires the first connection once the second is up.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use quinn_proto::{ClientConfig, ConnectionId, ServerConfig, TransportConfig};

use super::steer::Steering;
use crate::TunnelVersion;
use crate::limits;

/// The end of a marked ID. One in 65,536 random IDs has it too, and then gets the large window.
const MARK: [u8; 2] = *b"r2";

/// The configuration for dialling and accepting with one stream window.
pub(super) struct WindowConfig {
    pub(super) bytes: u32,
    pub(super) client: ClientConfig,
    pub(super) server: Arc<ServerConfig>,
}

pub(super) struct StreamWindows {
    large: WindowConfig,
    small: WindowConfig,
    /// When a dial last found a version 1 peer at each address.
    v1_peers: Mutex<BTreeMap<SocketAddr, Instant>>,
}

impl StreamWindows {
    pub(super) fn new(
        client: &ClientConfig,
        server: &ServerConfig,
        transport: impl Fn() -> TransportConfig,
        version_max: TunnelVersion,
    ) -> Self {
        let with_window = |bytes: u32| {
            let mut transport = transport();
            transport.stream_receive_window(bytes.into());
            let transport = Arc::new(transport);
            let (mut client, mut server) = (client.clone(), server.clone());
            client.transport_config(Arc::clone(&transport));
            server.transport_config(transport);
            WindowConfig { bytes, client, server: Arc::new(server) }
        };
        Self {
            large: with_window(match version_max {
                TunnelVersion::V1 => limits::TUNNEL_V1_STREAM_WINDOW_BYTES,
                TunnelVersion::V2 => limits::TUNNEL_STREAM_WINDOW_BYTES,
            }),
            small: with_window(limits::TUNNEL_V1_STREAM_WINDOW_BYTES),
            v1_peers: Mutex::default(),
        }
    }

    pub(super) fn for_dial(&self, address: SocketAddr, now: Instant) -> &WindowConfig {
        let mut v1_peers = self.v1_peers.lock();
        v1_peers.retain(|_, at| now < *at + limits::TUNNEL_V1_PEER_REMEMBERED);
        if v1_peers.contains_key(&address) { &self.small } else { &self.large }
    }

    pub(super) fn for_incoming(&self, initial_id: &ConnectionId) -> &WindowConfig {
        if initial_id.ends_with(&MARK) { &self.large } else { &self.small }
    }

    pub(super) fn record_v1_peer(&self, address: SocketAddr, now: Instant) {
        self.v1_peers.lock().insert(address, now);
    }
}

/// The initial connection ID for a dial.
pub(super) fn initial_id(steering: Steering, version_max: TunnelVersion) -> ConnectionId {
    let id = steering.initial_id();
    match version_max {
        TunnelVersion::V1 => id,
        TunnelVersion::V2 => ConnectionId::new(&[&id[..id.len() - MARK.len()], &MARK].concat()),
    }
}
