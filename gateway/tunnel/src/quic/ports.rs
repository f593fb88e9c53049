//! The UDP ports of one worker. It accepts on the address that all workers share, and dials from a
//! private port. A single worker uses one port for both.

use std::io;
use std::net::SocketAddr;

use super::endpoint::{self, BindError, DialError, QuicIncoming, TunnelTls};
use super::options::QuicOptions;
use super::secret::ResetSecret;
use super::socket_group::WorkerSocket;
use crate::TunnelConnection;

/// A worker's QUIC endpoint.
#[derive(Debug)]
pub struct QuicEndpoint {
    listener: endpoint::SocketEndpoint,
    /// The private port for dialling. `None` if this is the only worker.
    dialer: Option<endpoint::SocketEndpoint>,
    connections_per_peer: usize,
}

impl QuicEndpoint {
    /// Must be called on the runtime that will drive the endpoint.
    pub fn bind(options: &QuicOptions, tls: &TunnelTls) -> Result<Self, BindError> {
        let failed = |source| BindError::Socket { address: options.listen, source };
        let socket = match &options.socket {
            Some(socket) => socket.clone(),
            None => WorkerSocket::bind_exclusive(options.listen).map_err(failed)?,
        };
        let dialer = match socket.bind_dialer().map_err(failed)? {
            Some(socket) => {
                // With the listener's key, this port would hand out the reset token of any of the
                // listener's connections (RFC 9000 21.11). The port ends with the process anyway.
                let options = QuicOptions { secret: ResetSecret::random(), ..options.clone() };
                let endpoint = endpoint::SocketEndpoint::bind(&options, &socket, tls)?;
                endpoint.stop_accepting();
                Some(endpoint)
            }
            None => None,
        };
        let listener = endpoint::SocketEndpoint::bind(options, &socket, tls)?;
        Ok(Self { listener, dialer, connections_per_peer: socket.connections_per_peer() })
    }

    /// The address that peers dial.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.listener.local_address()
    }

    /// How many connections to keep to each peer gateway.
    pub fn connections_per_peer(&self) -> usize {
        self.connections_per_peer
    }

    pub async fn dial(
        &self,
        address: SocketAddr,
        server_name: &str,
    ) -> Result<TunnelConnection, DialError> {
        self.dialer.as_ref().unwrap_or(&self.listener).dial(address, server_name).await
    }

    /// Waits for the next incoming connection. Returns `None` once the endpoint is closed.
    pub async fn accept(&self) -> Option<QuicIncoming> {
        self.listener.accept().await
    }

    /// Stops accepting connections. Existing ones are unaffected.
    pub fn stop_accepting(&self) {
        self.listener.stop_accepting();
    }

    /// Closes all connections and waits until the peers have been notified.
    pub async fn close(&self, reason: &str) {
        let dialer = async {
            if let Some(dialer) = &self.dialer {
                dialer.close(reason).await;
            }
        };
        tokio::join!(self.listener.close(reason), dialer);
    }
}

#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
