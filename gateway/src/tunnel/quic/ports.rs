//! The UDP ports of one worker: it takes peers at the address that all workers share, and dials
//! them from a port of its own. A worker that is alone does both at one.

use std::io;
use std::net::SocketAddr;

use super::endpoint::{self, BindError, DialError, Incoming, Tls};
use super::secret::Secret;
use super::settings::Settings;
use super::steer::Seat;
use crate::tunnel::Connection;

/// The worker's end of the tunnel.
#[derive(Debug)]
pub struct Endpoint {
    shared: endpoint::Endpoint,
    /// Absent if nobody else is at the address.
    own: Option<endpoint::Endpoint>,
    peer_connections: usize,
}

impl Endpoint {
    /// Must be called on the runtime that will drive the endpoint.
    pub fn bind(settings: &Settings, tls: &Tls) -> Result<Self, BindError> {
        let failed = |source| BindError::Socket { address: settings.listen, source };
        let seat = match &settings.seat {
            Some(seat) => seat.clone(),
            None => Seat::alone(settings.listen).map_err(failed)?,
        };
        let own = match seat.to_dial().map_err(failed)? {
            Some(seat) => {
                // With the listener's key, this port would hand out the reset token of any of the
                // listener's connections (RFC 9000 21.11). The port ends with the process anyway.
                let settings = Settings { secret: Secret::draw(), ..settings.clone() };
                let endpoint = endpoint::Endpoint::bind(&settings, &seat, tls)?;
                endpoint.stop_accepting();
                Some(endpoint)
            }
            None => None,
        };
        let shared = endpoint::Endpoint::bind(settings, &seat, tls)?;
        Ok(Self { shared, own, peer_connections: seat.peer_connections() })
    }

    /// Where peers dial.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.shared.local_address()
    }

    /// How many connections to keep to each peer gateway.
    pub fn peer_connections(&self) -> usize {
        self.peer_connections
    }

    pub async fn dial(
        &self,
        address: SocketAddr,
        server_name: &str,
    ) -> Result<Connection, DialError> {
        self.own.as_ref().unwrap_or(&self.shared).dial(address, server_name).await
    }

    /// The next peer that dials; `None` once the endpoint is closed.
    pub async fn accept(&self) -> Option<Incoming> {
        self.shared.accept().await
    }

    /// Accepts nobody from here on. Standing connections are untouched.
    pub fn stop_accepting(&self) {
        self.shared.stop_accepting();
    }

    /// Cuts what is left and waits until the peers have been told.
    pub async fn close(&self, reason: &str) {
        let own = async {
            if let Some(own) = &self.own {
                own.close(reason).await;
            }
        };
        tokio::join!(self.shared.close(reason), own);
    }
}

#[cfg(test)]
mod tests;
