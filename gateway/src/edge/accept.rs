//! Accepts a client's connection at an edge: PROXY header, connection limit, server name and TLS
//! handshake. Then it hands the connection to the HTTP or TCP proxy. Also accepts UDP flows.

use std::net::SocketAddr;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::prefetch::boxed;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_io::socket::{peek_until, reset_on_drop};
use rialto_routing::edge;
use rialto_types::edge::{EdgeListener, EdgeSettings, ListenerProtocol};
use rialto_types::finding::Finding;
use rialto_types::resource::service::Transport;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{ClientChain, EdgeClient, EdgeView};
use crate::http::HttpContext;
use crate::ingress::{Downstream, FailedListeners, UdpListener};
use crate::metrics::Side;
use crate::shared::{FlowGuard, Tables, WorkerState};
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

    fn accept_http3(
        &self,
        http: Rc<HttpContext>,
        port: UdpListener,
    ) -> LocalBoxFuture<'static, ()> {
        Box::pin(super::http3::serve(http, port))
    }

    fn findings(&self, tables: &Tables, failed: &FailedListeners) -> Vec<Finding> {
        EdgeView::find(tables).map_or_else(Vec::new, |it| it.findings(tables, failed))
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
    let shared = &http.shared;
    let budget = &shared.metrics.memory;
    let accepted = {
        let tables = shared.tables.current();
        let view = EdgeView::of(&tables);
        // Boxed, so that an open connection does not keep the memory of its handshake.
        Box::pin(timeout(view.state.handshake_time_max, accept(view, &mut client, budget))).await
    };
    match accepted.unwrap_or(Err(AcceptFailure::Refused("handshake_timeout"))) {
        Ok(accepted) if accepted.backend.is_some() => {
            boxed(|| tcp::outbound::serve(shared, client, None, Some(&accepted))).await;
        }
        Ok(accepted) => {
            http::outbound::serve(&http, Box::new(client), Some(Rc::new(accepted))).await;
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

/// Updates `client` with its true source, its TLS state and, unless it carries HTTP, its backend.
async fn accept(
    view: &EdgeView,
    client: &mut Downstream,
    budget: &MemoryBudget,
) -> Result<EdgeClient, AcceptFailure> {
    use AcceptFailure::{Closed, Refused};
    let EdgeView { router, state, .. } = view;
    let port = client.port;
    let is_own = |it: &&EdgeListener| it.port == port && it.protocol != ListenerProtocol::Udp;
    let listeners = || router.table().listeners.iter().filter(is_own);
    if listeners().any(|it| view.settings().expects_proxy_header(&it.name)) {
        client.source = read_source(view.settings(), &mut client.stream, client.source).await?;
    }
    let peer = client.source.ip().to_canonical();
    let mut accepted = view.admit(peer, Transport::Tcp, port).map_err(Refused)?;
    let mut protocol = router.port_protocol(Transport::Tcp, port).ok_or(Refused("no_route"))?;
    if protocol.is_tls() {
        if listeners().any(|it| !it.protocol.is_http()) {
            accepted.is_postgres =
                tcp::accept_ssl_request(&mut client.stream).await.map_err(|_| Closed)?;
        }
        accepted.server_name = tcp::peek_server_name(&client.stream).await.ok_or(Closed)?;
        let listener = router.listener(accepted.connection()).ok_or(Refused("server_name"))?;
        protocol = listener.protocol;
        if protocol.terminates_tls() {
            let config = view.server_config(listener);
            let config = config.ok_or(Refused("no_certificate"))?;
            let tls = SocketTls::accept(config, &client.stream, budget).await.map_err(|error| {
                tracing::debug!(client = %peer, %error, "TLS handshake failed");
                state.handshake_failures.record(port, &error);
                Refused(TLS_HANDSHAKE)
            })?;
            accepted.chain = ClientChain::new(tls.peer_certificates());
            client.tls = Some(Rc::new(tls));
            accepted.is_tls = true;
            // A resumed session may have outlived its certificate.
            accepted.certificate(view).map_err(|_| Refused("client_certificate"))?;
        }
    }
    state.count_connection(port, protocol);
    if !protocol.is_http() {
        (client.service, client.port) = accepted.route(router).map_err(Refused)?;
    }
    Ok(accepted)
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
    let routed = shared.tables.with(|tables| {
        let view = EdgeView::of(tables);
        let mut accepted = view.admit(client.source, Transport::Udp, client.port)?;
        view.state.count_connection(client.port, ListenerProtocol::Udp);
        (client.service, client.port) = accepted.route(&view.router)?;
        Ok(accepted)
    });
    match routed {
        Ok(accepted) => udp::outbound::serve(&shared, client, Some(&accepted)).await,
        Err(reason) => {
            shared.metrics.count_refusal(Side::Near, reason);
            let _ = timeout(limits::UDP_REFUSED_TIME, client.discard_until_closed()).await;
        }
    }
}
