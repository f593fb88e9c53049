//! Accepts HTTP/3 clients on the UDP port of an HTTPS listener, under the same rules as on TCP.

use std::io;
use std::os::fd::AsFd as _;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use futures::future::select;
use rialto_gateway_http3::{Connection, Endpoint, Incoming};
use rialto_routing::edge::EdgeConnection;
use rialto_types::edge::ListenerProtocol;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::resource::service::Transport;
use rialto_wire::reload;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{ClientChain, EdgeClient, EdgeView};
use crate::http::pipeline::ClientInfo;
use crate::http::{self, HttpContext};
use crate::ingress::UdpListener;
use crate::metrics::Side;
use crate::shared::{DrainPhase, Tables};

pub(super) async fn serve(http: Rc<HttpContext>, listener: UdpListener) {
    reload::owned().await;
    if let Err(error) = accept_clients(&http, &listener).await {
        let text = format!("an edge cannot serve HTTP/3: {error}");
        tracing::error!("{text}");
        let finding = Finding::new("listeners", FindingLevel::Failed, text);
        http.shared.metrics.recent_failures.record("http3".into(), finding);
    }
}

async fn accept_clients(http: &Rc<HttpContext>, listener: &UdpListener) -> io::Result<()> {
    let shared = &http.shared;
    let state = shared.tables.with(|it| Arc::clone(&EdgeView::of(it).state));
    let port = listener.socket.local_addr()?.port();
    let key = state.reset_secret.http3_reset_key(port);
    let socket = listener.socket.as_fd().try_clone_to_owned()?.into();
    let is_replaced = || reload::phase().is_replaced();
    let endpoint =
        Endpoint::new(socket, key, state.http, shared.metrics.memory.clone(), is_replaced)?;
    let closed = CancellationToken::new();
    let _on_abort = closed.drop_guard_ref();
    while let Some(incoming) = endpoint.accept().await {
        let (http, closed) = (Rc::clone(http), closed.clone());
        shared.flows.spawn(async move {
            if let Err(reason) = serve_connection(&http, incoming, port, closed).await {
                http.shared.metrics.count_refusal(Side::Near, reason);
            }
        });
    }
    Ok(())
}

/// The error is the `reason` metric label.
async fn serve_connection(
    http: &Rc<HttpContext>,
    incoming: Incoming,
    port: u16,
    closed: CancellationToken,
) -> Result<(), &'static str> {
    let flows = &http.shared.flows;
    (!flows.is_draining()).then_some(()).ok_or("draining")?;
    incoming.has_memory().then_some(()).ok_or("no_memory_for_http3")?;
    let _guard = flows.track(Side::Near).ok_or("too_many_flows")?;
    let (connection, client) =
        Box::pin(accept(&http.shared.tables.current(), incoming, port)).await?;
    let downstream = ClientInfo {
        address: client.peer,
        identity: None,
        opened: Instant::now(),
        service: &client.state.name,
        endpoint: None,
        port,
        is_http2: false,
        listener: None,
    };
    let draining =
        select(Box::pin(flows.reached(DrainPhase::Redirecting)), Box::pin(closed.cancelled()));
    connection
        .serve(draining, |it| http::http3::serve_request(http, downstream, &client, it))
        .await;
    Ok(())
}

async fn accept(
    tables: &Tables,
    incoming: Incoming,
    port: u16,
) -> Result<(Connection, EdgeClient), &'static str> {
    let view = EdgeView::of(tables);
    let table = view.router.table();
    // All listeners of a port have the same CAs, and QUIC has only TLS 1.3.
    let any =
        table.listeners.iter().find(|it| it.port == port && it.protocol == ListenerProtocol::Https);
    let mut tls =
        any.and_then(|it| view.handshakes.of(table, it)).ok_or("no_route")?.template.clone();
    let certificates = Arc::new(PortCertificates { tables: Some(tables.clone()).into(), port });
    tls.cert_resolver = certificates.clone();
    let connection = timeout(view.state.handshake_time_max, incoming.establish(tls)).await;
    certificates.tables.lock().take();
    let connection = connection.map_err(|_| "handshake_timeout")?.map_err(|_| "tls_handshake")?;

    // Listeners and routes know an HTTPS client by its TCP port.
    let mut client = view.admit(connection.peer().ip().to_canonical(), Transport::Tcp, port)?;
    client.server_name = connection.server_name();
    client.chain = ClientChain::new(connection.peer_certificates());
    client.is_tls = true;
    client.certificate(view).map_err(|_| "client_certificate")?;
    view.state.connections.get_or_create(&super::ListenerLabels { port, protocol: "http3" }).inc();
    Ok((connection, client))
}

/// Selects the listener during the handshake, because QUIC gives no earlier look at the name.
#[derive(Debug)]
struct PortCertificates {
    /// Taken after the handshake, so that a connection does not keep old tables.
    tables: parking_lot::Mutex<Option<Tables>>,
    port: u16,
}

impl ResolvesServerCert for PortCertificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let tables = self.tables.lock();
        let view = EdgeView::of(tables.as_ref()?);
        let connection = EdgeConnection {
            transport: Transport::Tcp,
            port: self.port,
            server_name: hello.server_name(),
            client: None,
        };
        let listener = view.router.listener(connection).filter(|it| it.protocol.is_http())?;
        view.server_config(listener)?.cert_resolver.resolve(hello)
    }
}
