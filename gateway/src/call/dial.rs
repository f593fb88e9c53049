//! Opens a connection to a local endpoint, for TCP and HTTP. Under a BackendTLSPolicy,
//! there is either TLS or no connection.

use std::hash::Hash;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rialto_gateway_io::socket::configure;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_relay::machine::{self, EndpointHeader, MachineHeader};
use rialto_gateway_relay::reset::TrackedConnection;
use rialto_types::id::{InstanceId, ServiceName};
use rialto_types::local::EndpointProxy;

use rialto_types::backend_tls::{EndpointTls, TlsTable};
use rialto_types::resource::service::AppProtocol;
use rialto_wire::starvation::timeout;
use tokio::net::TcpStream;

use super::EndpointAttempt;
use crate::limits;
use crate::shared::{MachineLinks, WorkerState};

#[derive(Debug)]
pub(crate) struct EndpointSocket {
    pub(crate) stream: TcpStream,
    pub(crate) tls: Option<Rc<SocketTls>>,
    /// Reports a TLS error that comes after the handshake.
    pub(crate) watch: Option<Box<FailureWatch>>,
}

/// The TLS that one attempt needs: a policy's, or that to the proxy of the endpoint's machine.
#[derive(Debug, Clone)]
pub(crate) struct TlsDialer {
    policy: Option<Arc<EndpointTls>>,
    proxy: Option<(ServiceName, EndpointProxy)>,
    table: Arc<TlsTable>,
    machines: Rc<MachineLinks>,
}

#[derive(Debug)]
pub(crate) struct FailureWatch {
    dialer: TlsDialer,
    address: SocketAddr,
    tls: Rc<SocketTls>,
    _host: Option<TrackedConnection<InstanceId>>,
}

impl TlsDialer {
    /// `None` if the endpoint gets plain text.
    pub(crate) fn of(
        shared: &WorkerState,
        attempt: &EndpointAttempt<'_>,
        is_http: bool,
    ) -> Option<Box<Self>> {
        let (local, backend) = (&attempt.tables.local, attempt.flow.as_call().operation.backend);
        let policy = local.tls.find(backend, attempt.port, is_http);
        let proxy = local.fleet.proxy_of(backend, attempt.address);
        (policy.is_some() || proxy.is_some()).then(|| {
            // A machine's proxy knows its services, but not their subsets.
            let subset = attempt.tables.snapshot.subsets.get(backend);
            let service = subset.map_or(backend, |it| &it.service);
            Box::new(Self {
                policy: policy.cloned(),
                proxy: proxy.map(|it| (service.clone(), it.clone())),
                table: local.tls.clone(),
                machines: shared.machines.clone(),
            })
        })
    }

    /// Connections are shared only under the same key.
    pub(crate) fn pool_key(&self) -> impl Hash {
        (self.policy.as_ref().map(|it| it.id), &self.table.client_certificate, &self.proxy)
    }

    async fn handshake(&self, stream: &TcpStream, protocol: AppProtocol) -> io::Result<SocketTls> {
        let own = &self.machines.tls;
        if let Some((service, proxy)) = &self.proxy {
            let tls = own.connect(stream, Some(proxy)).await?;
            let mut header = EndpointHeader {
                service: service.clone(),
                target: proxy.target,
                tls: self.policy.clone(),
                protocol,
            };
            header.service.strip_local();
            return machine::request(stream, &tls, &MachineHeader::Endpoint(header))
                .await
                .map(|_| tls);
        }
        let policy = self.policy.as_ref().expect("a dialer has a proxy or a policy");
        let prepared = own.endpoints.prepare(
            policy,
            &self.table.client_certificate,
            machine::alpn_offer(protocol),
        );
        SocketTls::connect(prepared.await?, stream, &own.budget).await
    }

    fn report(&self, address: SocketAddr, error: &io::Error) {
        if let Some(policy) = &self.policy {
            self.machines.tls.endpoints.record_failure(policy, address, error);
        }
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
        let proxy = dialer.and_then(|it| Some(&it.proxy.as_ref()?.1));
        let connecting = TcpStream::connect(proxy.map_or(address, |it| it.address));
        let stream = timeout(connect_time_max, connecting).await.map_err(late)??;
        configure(&stream);
        let Some(dialer) = dialer else { return Ok(Self { stream, tls: None, watch: None }) };
        let tls = Box::pin(timeout(
            limits::ENDPOINT_HANDSHAKE_TIME_MAX,
            dialer.handshake(&stream, protocol),
        ))
        .await;
        let tls = tls.unwrap_or_else(|_| Err(io::Error::other("it does not finish the handshake")));
        let tls = Rc::new(tls.inspect_err(|error| dialer.report(address, error))?);
        let host = proxy.and_then(|it| it.host.clone());
        let _host = host.map(|it| dialer.machines.hosts.track(it, &stream)).transpose()?;
        let watch = FailureWatch { _host, dialer: dialer.clone(), address, tls: Rc::clone(&tls) };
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
