//! Protocol detection on a port whose requests a route or policy needs to see.
//!
//! A client that sends nothing may be waiting for the server to speak first, as in MySQL, or it may
//! be a pooled HTTP connection. The gateway connects to the server and relays nothing until one
//! side sends data, so a delayed request never passes as TCP.

use std::cell::Cell;

use rialto_gateway_io::socket::peek_until;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_tunnel::RecvStream;
use rialto_routing::detect;
use rialto_types::id::ServiceName;
use tokio::net::TcpStream;

use crate::call::dial::EndpointSocket;
use crate::limits;
use crate::shared::WorkerState;

/// What a worker has learned about one port.
#[derive(Debug)]
pub(crate) struct Detection {
    service: ServiceName,
    port: u16,
    server_speaks_first: Cell<bool>,
    has_warned: Cell<bool>,
}

/// Where the server's bytes come from.
pub(super) enum ServerStream<'a> {
    Endpoint(&'a EndpointSocket),
    Peer(&'a mut RecvStream),
}

impl Detection {
    pub(crate) fn new(service: ServiceName, port: u16) -> Self {
        Self { service, port, server_speaks_first: Cell::new(false), has_warned: Cell::new(false) }
    }

    pub(crate) fn server_speaks_first(&self) -> bool {
        self.server_speaks_first.get()
    }

    /// Counts a connection that bypasses the port's request rules, and logs the first one.
    pub(crate) fn report_uninspected(&self, shared: &WorkerState, reason: &'static str) {
        shared.metrics.uninspected_connections.inc();
        if !self.has_warned.replace(true) {
            tracing::warn!(
                service = %self.service,
                port = self.port,
                reason,
                "a connection is proxied as TCP, so HTTP routes and request rate limits do not \
                 apply to it; set the port's protocol to `http` to reject such connections, or \
                 to `tcp`"
            );
        }
    }

    /// Waits until the client or the server speaks, and consumes nothing. `server` is `None` if
    /// the connection was refused as TCP: a request on it may still be allowed.
    pub(super) async fn may_be_http(
        &self,
        shared: &WorkerState,
        (client, tls): (&TcpStream, Option<&SocketTls>),
        server: Option<ServerStream<'_>>,
    ) -> bool {
        let Some(server) = server else { return !self.server_speaks_first() };
        let is_http = tokio::select! {
            biased;
            is_http = client_sends_http(client, tls) => is_http,
            is_http = server.sends_http() => {
                self.server_speaks_first.set(is_http == Some(false));
                is_http
            }
        };
        if is_http == Some(false) {
            self.report_uninspected(shared, NOT_HTTP);
        }
        is_http == Some(true)
    }
}

/// The usual reason for [`Detection::report_uninspected`].
pub(crate) const NOT_HTTP: &str = "it does not start with HTTP in clear text";

/// `None` if the client closes its side before that is known.
pub(crate) async fn client_sends_http(client: &TcpStream, tls: Option<&SocketTls>) -> Option<bool> {
    if let Some(tls) = tls {
        // Only the first record can be seen. If it leaves doubt, the HTTP parser decides.
        let first = Box::pin(tls.peek(client)).await.ok().filter(|it| !it.is_empty())?;
        return detect::is_http(&first).or(Some(true));
    }
    let is_full = |first: &[u8]| (first.len() == limits::DETECT_BYTES_MAX).then_some(true);
    let classify = |first: &[u8]| detect::is_http(first).or(is_full(first));
    peek_until(client, limits::DETECT_BYTES_MAX, classify).await.ok().flatten()
}

impl ServerStream<'_> {
    /// HTTP servers may also speak first, with a 408 response or an HTTP/2 SETTINGS frame. Returns
    /// `None` if the server closes without sending anything.
    async fn sends_http(self) -> Option<bool> {
        let classify = |first: &[u8]| {
            let is_settings = matches!(first, [0, 0, _, 4, 0, 0, 0, 0, 0, ..]);
            (!first.is_empty()).then(|| is_settings || first.starts_with(b"HTTP/"))
        };
        match self {
            Self::Endpoint(EndpointSocket { stream, tls: Some(tls), .. }) => {
                classify(&tls.peek(stream).await.ok()?)
            }
            Self::Endpoint(endpoint) => {
                let mut first = [0; 16];
                let count = endpoint.stream.peek(&mut first).await.ok()?;
                classify(&first[..count])
            }
            Self::Peer(recv) => {
                let first = recv.read_chunk().await.ok()??;
                let is_http = classify(&first);
                recv.unread(first);
                is_http
            }
        }
    }
}
