//! Both carriers' endpoints as one: it dials by either, and accepts by both.

use std::io;
use std::net::SocketAddr;

use super::quic::{BindError, DialError, Tls};
use super::{CarrierKind, Connection, ConnectionLost, quic, tls};
use crate::limits;

/// Which carriers a gateway has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Carriers {
    /// Both, each where it serves better.
    #[default]
    Auto,
    Quic,
    Tcp,
}

/// What may be set about the tunnel.
#[derive(Debug, Clone)]
pub struct Settings {
    pub carriers: Carriers,
    pub quic: quic::Settings,
}

impl Settings {
    pub fn new(listen: SocketAddr) -> Self {
        Self { carriers: Carriers::default(), quic: quic::Settings::new(listen) }
    }

    /// The same for one of several workers.
    pub fn at(&self, seat: quic::Seat) -> Self {
        let quic = quic::Settings { seat: Some(seat), ..self.quic.clone() };
        Self { quic, ..self.clone() }
    }
}

/// The tunnel's sockets: UDP and TCP on one address and port.
#[derive(Debug)]
pub struct Endpoint {
    quic: Option<quic::Endpoint>,
    tls: Option<tls::Endpoint>,
}

impl Endpoint {
    /// Must be called on the runtime that will drive the endpoint. Without the TCP port the gateway
    /// goes on by QUIC alone, as it did before there was another carrier.
    pub fn bind(settings: &Settings, tls: &Tls) -> Result<Self, BindError> {
        let failed = |source| BindError::Socket { address: settings.quic.listen, source };
        let seat = match &settings.quic.seat {
            Some(seat) => seat.clone(),
            None => bind_seats(settings, 1).map_err(failed)?.remove(0),
        };
        let listen = seat.local_address().map_err(failed)?;
        let by_tls = || tls::Endpoint::bind(listen, &settings.quic, tls);
        if settings.carriers == Carriers::Tcp {
            return Ok(Self { quic: None, tls: Some(by_tls().map_err(failed)?) });
        }
        let quic = Some(quic::Endpoint::bind(&settings.at(seat).quic, tls)?);
        if settings.carriers == Carriers::Quic {
            return Ok(Self { quic, tls: None });
        }
        let tls = by_tls().inspect_err(|error| {
            tracing::warn!(
                address = %listen, %error,
                "the tunnel's port is not free for TCP: clusters to which UDP is blocked cannot be \
                 reached; free it, or set tunnel.carriers to `quic`"
            );
        });
        Ok(Self { quic, tls: tls.ok() })
    }

    pub fn local_address(&self) -> io::Result<SocketAddr> {
        match (&self.quic, &self.tls) {
            (Some(quic), _) => quic.local_address(),
            (None, Some(tls)) => tls.local_address(),
            (None, None) => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// How many connections to keep to each peer gateway.
    pub fn peer_connections(&self) -> usize {
        self.quic.as_ref().map_or(limits::PEER_CONNECTIONS, quic::Endpoint::peer_connections)
    }

    pub fn has(&self, carrier: CarrierKind) -> bool {
        match carrier {
            CarrierKind::Quic => self.quic.is_some(),
            CarrierKind::Tcp => self.tls.is_some(),
        }
    }

    pub async fn dial(
        &self,
        carrier: CarrierKind,
        address: SocketAddr,
        server_name: &str,
    ) -> Result<Connection, DialError> {
        let absent = || DialError::Start { address, reason: format!("{carrier} is switched off") };
        match carrier {
            CarrierKind::Quic => {
                self.quic.as_ref().ok_or_else(absent)?.dial(address, server_name).await
            }
            CarrierKind::Tcp => {
                self.tls.as_ref().ok_or_else(absent)?.dial(address, server_name).await
            }
        }
    }

    /// The next peer that dials; `None` once the endpoint is closed.
    pub async fn accept(&self) -> Option<Incoming> {
        let by_quic = async {
            match &self.quic {
                Some(quic) => {
                    quic.accept().await.map(|incoming| Incoming::Quic(Box::new(incoming)))
                }
                None => std::future::pending().await,
            }
        };
        let by_tls = async {
            match &self.tls {
                Some(tls) => Incoming::Tls(tls.accept().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            incoming = by_quic => incoming,
            incoming = by_tls => Some(incoming),
        }
    }

    /// Accepts nobody from here on. Standing connections are untouched.
    pub fn stop_accepting(&self) {
        self.quic.iter().for_each(quic::Endpoint::stop_accepting);
        self.tls.iter().for_each(tls::Endpoint::stop_accepting);
    }

    /// Cuts what is left and waits until the peers have been told.
    pub async fn close(&self, reason: &str) {
        let by_quic = async {
            if let Some(quic) = &self.quic {
                quic.close(reason).await;
            }
        };
        let by_tls = async {
            if let Some(tls) = &self.tls {
                tls.close(reason).await;
            }
        };
        tokio::join!(by_quic, by_tls);
    }
}

/// A place for each worker at the tunnel's address. A port that the system chooses is one that is
/// free for TCP, too.
pub fn bind_seats(settings: &Settings, workers: usize) -> io::Result<Vec<quic::Seat>> {
    let listen = settings.quic.listen;
    let mut attempts = if listen.port() == 0 { limits::TUNNEL_PORT_ATTEMPTS_MAX } else { 1 };
    loop {
        attempts -= 1;
        let seats = quic::bind_seats(listen, workers)?;
        if attempts == 0 || tls::is_free(seats[0].local_address()?) {
            return Ok(seats);
        }
    }
}

/// A peer that knocks and has proved nothing yet.
#[derive(Debug)]
pub enum Incoming {
    Quic(Box<quic::Incoming>),
    Tls(tls::Incoming),
}

impl Incoming {
    pub fn remote_address(&self) -> SocketAddr {
        match self {
            Self::Quic(incoming) => incoming.remote_address(),
            Self::Tls(incoming) => incoming.remote_address(),
        }
    }

    /// Whether the peer has shown that it receives at the address it claims.
    pub fn is_validated(&self) -> bool {
        match self {
            Self::Quic(incoming) => incoming.is_validated(),
            // TCP's own handshake has shown it.
            Self::Tls(_) => true,
        }
    }

    /// Asks the peer to come again with proof of its address; costs us no state.
    pub fn ask_for_validation(self) {
        match self {
            Self::Quic(incoming) => incoming.ask_for_validation(),
            Self::Tls(_) => {}
        }
    }

    pub fn refuse(self) {
        match self {
            Self::Quic(incoming) => incoming.refuse(),
            Self::Tls(incoming) => drop(incoming),
        }
    }

    pub async fn handshake(self) -> Result<Connection, ConnectionLost> {
        match self {
            Self::Quic(incoming) => incoming.handshake().await,
            Self::Tls(incoming) => incoming.handshake().await,
        }
    }
}

#[cfg(test)]
mod tests;
