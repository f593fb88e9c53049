//! Accepts a client's connection at an edge: PROXY header, connection limit, server name and TLS
//! handshake. Then it hands the connection to the HTTP or TCP proxy. Also accepts UDP flows.

use std::net::SocketAddr;
use std::rc::Rc;

use rialto_core::edge;
use rialto_types::edge::{EdgeSettings, ListenerProtocol};
use rialto_types::finding::Finding;
use rialto_types::service::Transport;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{ClientSlot, EdgeClient, EdgeView, RoutedConnection};
use crate::http::HttpContext;
use crate::ingress::{Downstream, FailedListeners};
use crate::memory::MemoryBudget;
use crate::metrics::Side;
use crate::shared::{FlowGuard, Tables, WorkerState};
use crate::socket::tls::ClientTls;
use crate::socket::{peek_until, reset_on_drop};
use crate::udp::UdpClient;
use crate::worker::Frontend;
use crate::{http, limits, tcp, udp};

pub(crate) const FRONTEND: &dyn Frontend = &EdgeFrontend;

#[derive(Debug)]
struct EdgeFrontend;

impl Frontend for EdgeFrontend {
    fn accept_connection(&self, http: &Rc<HttpContext>, client: Downstream, guard: FlowGuard) {
        http.shared.flows.spawn(serve_connection(Rc::clone(http), client, guard));
    }

    fn accept_flow(&self, shared: &Rc<WorkerState>, client: UdpClient) {
        shared.flows.spawn(serve_flow(Rc::clone(shared), client));
    }

    fn findings(&self, tables: &Tables, failed: &FailedListeners) -> Vec<Finding> {
        EdgeView::find(tables).map_or_else(Vec::new, |it| it.findings(&tables.snapshot, failed))
    }
}

/// Why a connection ends before it is proxied.
enum AcceptFailure {
    /// The client closed it, as a load balancer's TCP health check does.
    Closed,
    /// Holds the `reason` metric label.
    Refused(&'static str),
}

async fn serve_connection(http: Rc<HttpContext>, mut client: Downstream, _guard: FlowGuard) {
    let http = &http;
    let shared = &http.shared;
    let budget = &shared.metrics.memory;
    let accepted = {
        let tables = shared.tables.current();
        let view = EdgeView::of(&tables);
        // Boxed, so that an open connection does not keep the memory of its handshake.
        Box::pin(timeout(view.state.handshake_time_max, accept(view, &mut client, budget))).await
    };
    match accepted.unwrap_or(Err(AcceptFailure::Refused("handshake_timeout"))) {
        Ok((_slot, EdgeProxy::Http(stage))) => {
            http::outbound::serve(http, client, Some(stage)).await
        }
        Ok((_slot, EdgeProxy::Tcp(routed))) => {
            tcp::outbound::serve(shared, client, None, Some(&routed)).await;
        }
        Err(AcceptFailure::Closed) => {}
        Err(AcceptFailure::Refused(reason)) => {
            shared.metrics.count_refusal(Side::Near, reason);
            tracing::debug!(client = %client.source, port = client.port, reason, "client refused");
            // A reset could discard the TLS alert that explains a failed handshake.
            if reason != TLS_HANDSHAKE {
                reset_on_drop(&client.stream);
            }
        }
    }
}

const TLS_HANDSHAKE: &str = "tls_handshake";

/// The proxy that serves an accepted connection.
enum EdgeProxy {
    Http(Rc<EdgeClient>),
    Tcp(RoutedConnection),
}

/// Updates `client` with its true source, its TLS state and, unless it carries HTTP, its backend.
async fn accept(
    view: &EdgeView,
    client: &mut Downstream,
    budget: &MemoryBudget,
) -> Result<(ClientSlot, EdgeProxy), AcceptFailure> {
    use AcceptFailure::{Closed, Refused};
    let EdgeView { router, state } = view;
    let port = client.port;
    if view.settings().proxy_protocol {
        client.source = read_source(view.settings(), &mut client.stream, client.source).await?;
    }
    let peer = client.source.ip().to_canonical();
    let slot = view.admit_connection(peer).ok_or(Refused("client_connections"))?;
    let mut protocol = router.port_protocol(Transport::Tcp, port).ok_or(Refused("no_route"))?;
    let mut accepted = EdgeClient::new(peer, Transport::Tcp, port);
    if protocol.is_tls() {
        accepted.server_name = tcp::peek_server_name(&client.stream).await.ok_or(Closed)?;
        let listener = router.listener(accepted.connection()).ok_or(Refused("server_name"))?;
        protocol = listener.protocol;
        if protocol.terminates_tls() {
            let config = state.certificates.server_config(listener);
            let config = config.ok_or(Refused("no_certificate"))?;
            let tls = ClientTls::accept(config, &client.stream, budget).await.map_err(|error| {
                tracing::debug!(client = %peer, %error, "TLS handshake failed");
                Refused(TLS_HANDSHAKE)
            })?;
            client.tls = Some(Rc::new(tls));
            accepted.is_tls = true;
        }
    }
    state.count_connection(port, protocol);
    if protocol.is_http() {
        return Ok((slot, EdgeProxy::Http(Rc::new(accepted))));
    }
    let routed = RoutedConnection::new(view, accepted).map_err(Refused)?;
    (client.service, client.port) = routed.backend.clone();
    Ok((slot, EdgeProxy::Tcp(routed)))
}

/// Consumes the PROXY protocol header and nothing more, and returns the source that it names.
async fn read_source(
    settings: &EdgeSettings,
    stream: &mut TcpStream,
    peer: SocketAddr,
) -> Result<SocketAddr, AcceptFailure> {
    let refused = |error: edge::ProxyHeaderError| {
        tracing::debug!(%peer, %error, "PROXY protocol header refused");
        AcceptFailure::Refused("proxy_protocol")
    };
    let parse = |first: &[u8]| edge::parse_proxy_header(settings, peer.ip(), first).transpose();
    // An untrusted peer is refused before it has sent anything.
    let parsed = match parse(&[]) {
        Some(parsed) => parsed,
        None => {
            let peeked = peek_until(stream, limits::EDGE_PROXY_HEADER_PEEK_BYTES, parse).await;
            peeked.ok().flatten().ok_or(AcceptFailure::Closed)?
        }
    };
    let header = parsed.map_err(refused)?;
    stream.read_exact(&mut vec![0; header.length]).await.map_err(|_| AcceptFailure::Closed)?;
    Ok(header.source.unwrap_or(peer))
}

async fn serve_flow(shared: Rc<WorkerState>, mut client: UdpClient) {
    match shared.tables.with(|tables| route_flow(EdgeView::of(tables), &mut client)) {
        Ok((_slot, routed)) => udp::outbound::serve(&shared, client, Some(&routed)).await,
        Err(reason) => {
            shared.metrics.count_refusal(Side::Near, reason);
            let _ = timeout(limits::UDP_REFUSED_TIME, client.discard_until_closed()).await;
        }
    }
}

/// Points `client` at its backend. The error is the `reason` metric label.
fn route_flow(
    view: &EdgeView,
    client: &mut UdpClient,
) -> Result<(ClientSlot, RoutedConnection), &'static str> {
    let slot = view.admit_connection(client.source).ok_or("client_connections")?;
    view.state.count_connection(client.port, ListenerProtocol::Udp);
    let accepted = EdgeClient::new(client.source, Transport::Udp, client.port);
    let routed = RoutedConnection::new(view, accepted)?;
    (client.service, client.port) = routed.backend.clone();
    Ok((slot, routed))
}
