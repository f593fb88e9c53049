//! Accepts QUIC connections on one socket.

use std::io;
use std::net::UdpSocket;
use std::rc::Rc;
use std::sync::Arc;

use quinn::crypto::HmacKey;
use quinn::crypto::rustls::QuicServerConfig;
use quinn::{EndpointConfig, ServerConfig, TokioRuntime, TransportConfig};
use rialto_gateway_http::config::HttpConfig;
use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_transport::memory::Priority;
use rustls::server::ResolvesServerCertUsingSni;

use crate::connection::Connection;
use crate::limits;
use crate::socket::SharedPort;

/// Its connections outlive it.
#[derive(Debug)]
pub struct Endpoint {
    quic: quinn::Endpoint,
    /// Each handshake holds a clone.
    settings: Rc<(ServerConfig, HttpConfig, MemoryBudget)>,
}

/// A connection attempt. Dropping it refuses the client, which then uses TCP.
#[derive(Debug)]
pub struct Incoming {
    quic: quinn::Incoming,
    settings: Rc<(ServerConfig, HttpConfig, MemoryBudget)>,
    _windows: Reservation,
}

impl Endpoint {
    /// Once it `is_replaced`, it leaves the reading of the socket to another process.
    pub fn new(
        socket: UdpSocket,
        reset_key: Arc<dyn HmacKey>,
        config: HttpConfig,
        budget: MemoryBudget,
        is_replaced: fn() -> bool,
    ) -> io::Result<Self> {
        let mut transport = TransportConfig::default();
        transport
            .max_concurrent_bidi_streams(config.http2.streams_max.into())
            .max_concurrent_uni_streams(limits::UNIDIRECTIONAL_STREAMS_MAX.into())
            .max_idle_timeout(limits::IDLE_TIME_MAX.try_into().ok())
            .keep_alive_interval(Some(limits::KEEP_ALIVE_INTERVAL))
            .stream_receive_window(limits::STREAM_WINDOW_BYTES.into())
            .receive_window(limits::WINDOW_BYTES_MIN.into())
            .send_window(limits::WINDOW_BYTES_MIN.into())
            .datagram_receive_buffer_size(None);
        let placeholder = rustls::ServerConfig::builder()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()));
        let mut server = ServerConfig::with_crypto(crypto(placeholder)?);
        // Rules have admitted the client by its address, so it must keep that.
        server
            .migration(false)
            .transport_config(Arc::new(transport))
            .max_incoming(limits::INCOMING_MAX)
            .incoming_buffer_size(limits::WINDOW_BYTES_MIN.into());

        let port = Arc::new(SharedPort::new(socket, is_replaced)?);
        let (mut ids, id) = (EndpointConfig::new(reset_key), port.id);
        ids.cid_generator(move || Box::new(id));
        let quic = quinn::Endpoint::new_with_abstract_socket(
            ids,
            Some(server.clone()),
            port,
            Arc::new(TokioRuntime),
        )?;
        Ok(Self { quic, settings: Rc::new((server, config, budget)) })
    }

    pub async fn accept(&self) -> Option<Incoming> {
        loop {
            let quic = self.quic.accept().await?;
            let is_busy = Rc::strong_count(&self.settings) > limits::UNPROVEN_HANDSHAKES_MAX;
            if is_busy && !quic.remote_address_validated() {
                // It fails only for a validated address.
                let _ = quic.retry();
                continue;
            }
            let _windows = self.settings.2.reserve(2 * limits::WINDOW_BYTES_MIN as usize);
            return Some(Incoming { quic, settings: Rc::clone(&self.settings), _windows });
        }
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.quic.set_server_config(None);
    }
}

impl Incoming {
    pub fn has_memory(&self) -> bool {
        self.settings.2.usage().free(Priority::Normal) > 0
    }

    pub async fn establish(self, tls: rustls::ServerConfig) -> io::Result<Connection> {
        let (server, config, budget) = &*self.settings;
        let mut server = server.clone();
        server.crypto = crypto(tls)?;
        Connection::new(self.quic.accept_with(Arc::new(server))?.await?, config, budget).await
    }
}

fn crypto(mut tls: rustls::ServerConfig) -> io::Result<Arc<QuicServerConfig>> {
    tls.alpn_protocols = vec![b"h3".into()];
    QuicServerConfig::try_from(tls).map(Arc::new).map_err(io::Error::other)
}
