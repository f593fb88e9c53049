//! Chooses QUIC's own stream window, which a handshake fixes before the peer's version is known.
//!
//! One download over a long path needs a large window. A version 1 peer has no other limit for a
//! stream, so it would send that much to every stalled reader. An endpoint therefore offers the
//! small window while it meets such peers, and the pool replaces the connections that came first.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use quinn_proto::{ClientConfig, ServerConfig, TransportConfig};

use crate::limits;
use crate::tunnel::TunnelVersion;

/// The configuration for dialling and accepting with one stream window.
pub(super) struct WindowConfig {
    pub(super) bytes: u32,
    pub(super) client: ClientConfig,
    pub(super) server: Arc<ServerConfig>,
}

pub(super) struct StreamWindows {
    large: WindowConfig,
    small: WindowConfig,
    last_v1_handshake: Mutex<Option<Instant>>,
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
            last_v1_handshake: Mutex::default(),
        }
    }

    /// The configuration for a handshake that starts now.
    pub(super) fn choose(&self, now: Instant) -> &WindowConfig {
        match *self.last_v1_handshake.lock() {
            Some(at) if now < at + limits::TUNNEL_V1_PEER_REMEMBERED => &self.small,
            _ => &self.large,
        }
    }

    pub(super) fn record_v1_handshake(&self, now: Instant) {
        *self.last_v1_handshake.lock() = Some(now);
    }
}
