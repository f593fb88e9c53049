//! Opens a connection to a local endpoint, for TCP and HTTP. Under a BackendTLSPolicy,
//! there is either TLS or no connection.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rialto_gateway_io::socket::configure;
use rialto_gateway_io::socket::tls::SocketTls;

use rialto_types::backend_tls::{EndpointTls, TlsTable};
use rialto_types::resource::service::AppProtocol;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::EndpointAttempt;
use crate::limits;
use crate::metrics::Metrics;
use crate::shared::WorkerState;

#[derive(Debug)]
pub(crate) struct EndpointSocket {
    pub(crate) stream: TcpStream,
    pub(crate) tls: Option<Rc<SocketTls>>,
    /// Reports a TLS error that comes after the handshake.
    pub(crate) watch: Option<Box<FailureWatch>>,
}

/// The TLS that one attempt needs.
#[derive(Debug, Clone)]
pub(crate) struct TlsDialer {
    pub(crate) policy: Arc<EndpointTls>,
    pub(crate) table: Arc<TlsTable>,
    metrics: Arc<Metrics>,
}

#[derive(Debug)]
pub(crate) struct FailureWatch {
    dialer: TlsDialer,
    address: SocketAddr,
    tls: Rc<SocketTls>,
}

impl TlsDialer {
    /// `None` if the endpoint gets plain text.
    pub(crate) fn of(
        shared: &WorkerState,
        attempt: &EndpointAttempt<'_>,
        is_http: bool,
    ) -> Option<Box<Self>> {
        let table = &attempt.tables.local.tls;
        let policy =
            table.find(attempt.flow.as_call().operation.backend, attempt.port, is_http)?.clone();

        Some(Box::new(Self { policy, table: table.clone(), metrics: shared.metrics.clone() }))
    }

    async fn handshake(&self, stream: &TcpStream, protocol: AppProtocol) -> io::Result<SocketTls> {
        let offer = match protocol {
            AppProtocol::Http => "http/1.1",
            AppProtocol::Http2 => "h2",
            AppProtocol::Tcp | AppProtocol::Udp | AppProtocol::Auto | AppProtocol::Detect => "",
        };
        let prepared = self
            .metrics
            .endpoint_tls
            .prepare(&self.policy, &self.table.client_certificate, offer)
            .await?;
        let handshake = SocketTls::connect(prepared, stream, &self.metrics.memory);
        let late = || Err(io::Error::other("it does not finish the handshake"));
        timeout(limits::ENDPOINT_HANDSHAKE_TIME_MAX, handshake).await.unwrap_or_else(|_| late())
    }

    fn report(&self, address: SocketAddr, error: &io::Error) {
        self.metrics.endpoint_tls.record_failure(&self.policy, address, error);
    }
}

impl EndpointSocket {
    pub(crate) async fn dial(
        address: SocketAddr,
        dialer: Option<&TlsDialer>,
        protocol: AppProtocol,
        connect_time_max: Duration,
    ) -> io::Result<Self> {
        let late = |_| {
            let text = "the endpoint did not accept a connection within `http.connectTimeMax`";
            io::Error::new(io::ErrorKind::TimedOut, text)
        };
        let stream =
            timeout(connect_time_max, TcpStream::connect(address)).await.map_err(late)??;
        configure(&stream);
        let Some(dialer) = dialer else { return Ok(Self { stream, tls: None, watch: None }) };
        let tls = Box::pin(dialer.handshake(&stream, protocol)).await;
        let tls = Rc::new(tls.inspect_err(|error| dialer.report(address, error))?);
        let watch = FailureWatch { dialer: dialer.clone(), address, tls: Rc::clone(&tls) };
        Ok(Self { stream, tls: Some(tls), watch: Some(Box::new(watch)) })
    }

    /// Whether nothing has arrived: neither EOF nor unsolicited bytes. TLS tickets do not count.
    pub(crate) fn is_quiet(&self) -> bool {
        match &self.tls {
            Some(tls) => {
                tokio::task::unconstrained(tls.peek(&self.stream)).now_or_never().is_none()
            }
            None => self
                .stream
                .try_read(&mut [0])
                .is_err_and(|it| it.kind() == io::ErrorKind::WouldBlock),
        }
    }
}

impl Drop for FailureWatch {
    fn drop(&mut self) {
        self.tls.failure().inspect(|error| self.dialer.report(self.address, error));
    }
}
