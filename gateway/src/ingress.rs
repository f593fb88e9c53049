//! Listeners for local workloads: one per virtual IP and port of a service, or one per gateway
//! port. They are opened and closed as the snapshot changes. A frontend names its own instead.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;
use std::{fmt, io};

use nix::errno::Errno;
use rialto_gateway_io::listen::{bind_udp, listen};
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_routing::choose;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{EndpointName, ServiceName, SpiffeId, VipKey};
use rialto_types::local::LocalTable;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::Snapshot;
use rialto_wire::listener::{back_off, stop_accepting};
use rialto_wire::reload::{self, Phase, sockets};
use socket2::{SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::AbortHandle;

use crate::config::CaptureMode;
use crate::shared::{FrontendTable, LoopTargets, Tables, WorkerState};

mod claim;
mod loops;

use claim::PortClaim;
use loops::OwnAddresses;

/// The `port` of a listener on which a TLS handshake comes first: `callerTls`, or HTTP/3.
pub(crate) const BY_SERVER_NAME: u16 = 0;
/// The stand-in service of the listener for the other machines of a fleet.
const MACHINES: &str = "machines";

/// A connection from a local workload, and the service port that it dialled. With a frontend, they
/// are its name and the listener's port until it selects a service.
#[derive(Debug)]
pub(crate) struct Downstream {
    pub(crate) stream: TcpStream,
    /// The address that identifies the calling workload.
    pub(crate) source: SocketAddr,
    pub(crate) service: ServiceName,
    /// Set if the address is the virtual IP of one endpoint.
    pub(crate) endpoint: Option<EndpointName>,
    pub(crate) port: u16,
    /// Set if this gateway terminates the client's TLS.
    pub(crate) tls: Option<Rc<SocketTls>>,
    /// Set if a workload's certificate identifies it.
    pub(crate) identity: Option<SpiffeId>,
}

impl Downstream {
    pub(crate) fn is_from_machine(&self) -> bool {
        self.port == BY_SERVER_NAME && self.service.name.as_str() == MACHINES
    }

    pub(crate) async fn peek(&self, mut buffer: &mut [u8]) -> io::Result<usize> {
        match &self.tls {
            Some(tls) => io::Write::write(&mut buffer, &Box::pin(tls.peek(&self.stream)).await?),
            None => self.stream.peek(buffer).await,
        }
    }
}

/// The socket to which local workloads send datagrams for a service's port.
#[derive(Debug)]
pub(crate) struct UdpListener {
    pub(crate) socket: Arc<UdpSocket>,
    pub(crate) service: ServiceName,
    /// Set if the address is the virtual IP of one endpoint.
    pub(crate) endpoint: Option<EndpointName>,
    pub(crate) port: u16,
    pub(crate) host_address: HostAddress,
}

pub(crate) struct IngressListeners {
    capture: CaptureMode,
    /// The address of `callerTls`.
    pub(crate) mutual_tls: Option<SocketAddr>,
    workers: usize,
    handlers: ListenerHandlers,
    open: BTreeMap<ListenAddress, IngressListener>,
    pub(crate) failed: FailedListeners,
    /// Addresses that are not bound because no endpoint can serve them.
    unserved: ServicePorts,
}

/// A socket address and its protocol. The same port number can be used for both TCP and UDP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListenAddress {
    transport: Transport,
    address: SocketAddr,
}

impl ListenAddress {
    fn take_inherited(self, part: (usize, usize)) -> Option<Vec<Socket>> {
        let kind = if self.transport == Transport::Tcp { Type::STREAM } else { Type::DGRAM };
        sockets::take_part(kind, self.address, part)
    }

    fn open(self) -> io::Result<Socket> {
        match self.transport {
            Transport::Tcp => listen(self.address),
            Transport::Udp => bind_udp(self.address),
        }
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.transport {
            Transport::Tcp => write!(f, "{}", self.address),
            Transport::Udp => write!(f, "{}/udp", self.address),
        }
    }
}

pub(crate) type FailedListeners = BTreeMap<ListenAddress, io::Error>;

/// The service or endpoint, and the port, behind each listen address.
type ServicePorts = BTreeMap<ListenAddress, (VipKey, u16)>;

/// Callbacks for accepted connections and for UDP sockets.
#[derive(Clone)]
struct ListenerHandlers {
    on_accept: Rc<dyn Fn(Downstream)>,
    /// Spawns the task that reads a UDP socket until it is aborted.
    spawn_udp: Rc<dyn Fn(UdpListener) -> AbortHandle>,
    host_address: HostAddress,
}

/// The address that identifies processes on this host as callers.
#[derive(Debug, Clone, Default)]
pub(crate) struct HostAddress(Rc<Cell<Option<IpAddr>>>);

impl HostAddress {
    /// Returns the address that identifies the sender. When a local process dials a virtual IP, the
    /// kernel uses that IP as the source too, unless the route specifies another one.
    pub(crate) fn caller_ip(&self, source: IpAddr, dialled: IpAddr) -> IpAddr {
        self.0.get().filter(|_| dialled == source).unwrap_or(source)
    }
}

#[derive(Debug)]
struct IngressListener {
    target: ListenerTarget,
    /// Empty for UDP, where the tasks own the sockets. A worker has several if it has inherited
    /// them from a process with more workers.
    sockets: Vec<Arc<TcpListener>>,
    tasks: Vec<AbortHandle>,
    claim: Option<PortClaim>,
}

/// The original destination of a listener's connections.
#[derive(Debug, Clone)]
struct ListenerTarget {
    address: IpAddr,
    owner: VipKey,
    port: u16,
}

impl IngressListeners {
    /// `on_accept` starts a flow for each TCP connection. `spawn_udp` serves a UDP socket.
    pub(crate) fn new(
        capture: CaptureMode,
        workers: usize,
        on_accept: Rc<dyn Fn(Downstream)>,
        spawn_udp: Rc<dyn Fn(UdpListener) -> AbortHandle>,
    ) -> Self {
        let handlers =
            ListenerHandlers { on_accept, spawn_udp, host_address: HostAddress::default() };
        let (open, failed, unserved) = Default::default();
        Self { capture, mutual_tls: None, workers, handlers, open, failed, unserved }
    }

    pub(crate) fn addresses(&self) -> Vec<ListenAddress> {
        self.open.keys().copied().collect()
    }

    /// Opens missing listeners and closes those of removed services. Open flows continue.
    pub(crate) fn reconcile(&mut self, shared: &WorkerState, worker: usize) {
        if shared.flows.is_draining() {
            return;
        }
        let tables = shared.tables.current();
        let (mut wanted, unserved): (ServicePorts, ServicePorts) = match &tables.frontend {
            Some(frontend) => (frontend_listeners(&**frontend), ServicePorts::new()),
            None if self.capture == CaptureMode::Off => Default::default(),
            None => {
                self.handlers.host_address.0.set(host_address(&tables.local));
                let wanted = desired_listeners(&tables.snapshot, self.capture).into_iter();
                wanted.partition(|(address, target)| is_served(shared, *address, target))
            }
        };
        self.unserved = unserved;
        let machines = tables.local.fleet.listen.filter(|_| tables.frontend.is_none());
        for (address, name) in [(self.mutual_tls, "caller-tls"), (machines, MACHINES)] {
            let Some(address) = address.filter(|_| tables.snapshot.names.is_some()) else {
                continue;
            };
            let unknown = VipKey::service(&format!("rialto/{name}").parse().expect("a name"));
            wanted.insert(
                ListenAddress { transport: Transport::Tcp, address },
                (unknown, BY_SERVER_NAME),
            );
        }
        self.listen_on(wanted, shared, worker);
    }

    fn listen_on(&mut self, wanted: ServicePorts, shared: &WorkerState, worker: usize) {
        let tables = shared.tables.current();
        let may_share = tables.snapshot.is_upgrading();
        self.open.retain(|address, listener| {
            if listener.is_contested()
                && let Ok(claim) =
                    PortClaim::acquire(*address, &listener.target.owner.service, false)
            {
                listener.claim = claim;
            }
            let is_wanted = wanted.get(address).is_some_and(|(owner, port)| {
                *owner == listener.target.owner && *port == listener.target.port
            }) && (may_share || !listener.is_contested());
            if !is_wanted {
                listener.close(&self.handlers);
            }
            is_wanted
        });
        self.failed.retain(|address, _| wanted.contains_key(address));
        for (listening, (owner, port)) in wanted {
            if self.open.contains_key(&listening) {
                continue;
            }
            let inherited = listening.take_inherited((worker, self.workers));
            // A socket of its own would get clients before this process has taken over.
            if inherited.as_ref().is_some_and(Vec::is_empty) {
                continue;
            }
            let claim = match tables.frontend {
                Some(_) => PortClaim::acquire(listening, &owner.service, may_share),
                None => Ok(None),
            };
            let target = ListenerTarget { address: listening.address.ip(), owner, port };
            let start = |claim| {
                IngressListener::start((listening, inherited), target, claim, &self.handlers)
            };
            match claim.and_then(start) {
                Ok(listener) => {
                    self.failed.remove(&listening);
                    self.open.insert(listening, listener);
                }
                // The host does not support this address family, so no client can use it.
                Err(error) if error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) => {}
                Err(error) => {
                    shared.metrics.listener_failures.inc();
                    if worker == 0 && !self.failed.contains_key(&listening) {
                        tracing::warn!(address = %listening, %error, "cannot open a listener; \
                             `rialto check` says what to do");
                    }
                    self.failed.insert(listening, error);
                }
            }
        }
        shared.metrics.workers.update(worker, |stats| stats.listeners = self.open.len());
        shared.loops.targets.replace(self.find_loops(&tables));
    }

    fn find_loops(&self, Tables { snapshot, local, .. }: &Tables) -> LoopTargets {
        let forwarded = snapshot.services.values().filter(|_| self.capture == CaptureMode::Ports);
        let forwarded = forwarded.flat_map(|it| it.addresses()).flat_map(|(_, ips, _)| ips);
        let own = OwnAddresses {
            listeners: self.open.keys().copied().collect(),
            interfaces: interface_addresses().collect(),
            forwarded: forwarded.copied().collect(),
        };
        let callable = local.services.iter().filter(|it| snapshot.services.contains_key(it.0));
        own.find_loops(callable.map(|(name, endpoints)| (name, &**endpoints)))
    }

    pub(crate) fn contested_ports(&self) -> impl Iterator<Item = Finding> {
        let contested = self.open.iter().filter(|(_, listener)| listener.is_contested());
        contested
            .map(|(address, listener)| claim::warning(*address, &listener.target.owner.service))
    }

    pub(crate) fn failed_ports(&self) -> BTreeSet<(Transport, u16)> {
        self.failed.keys().map(|it| (it.transport, it.address.port())).collect()
    }

    /// Opens the listeners of services that have become available again.
    pub(crate) fn reopen_recovered(&mut self, shared: &WorkerState, worker: usize) {
        if self.unserved.iter().any(|(address, target)| is_served(shared, *address, target)) {
            self.reconcile(shared, worker);
        }
    }

    /// Whether a listener is missing, or shares its port.
    pub(crate) fn has_problems(&self) -> bool {
        !self.failed.is_empty() || self.open.values().any(IngressListener::is_contested)
    }

    /// Closes the TCP listeners, after accepting the connections in their backlog. UDP sockets stay
    /// open, because their datagrams cannot go to another gateway while this process runs.
    pub(crate) fn close_tcp(&mut self) {
        self.open.retain(|listen_address, listener| {
            let is_udp = listen_address.transport == Transport::Udp;
            if !is_udp {
                listener.close(&self.handlers);
            }
            is_udp
        });
    }

    /// Closes all listeners, which also ends the UDP flows.
    pub(crate) fn close_all(&mut self) {
        for listener in std::mem::take(&mut self.open).into_values() {
            listener.close(&self.handlers);
        }
    }
}

impl IngressListener {
    fn is_contested(&self) -> bool {
        self.claim.as_ref().is_some_and(|claim| claim.is_contested)
    }

    fn start(
        (address, inherited): (ListenAddress, Option<Vec<Socket>>),
        target: ListenerTarget,
        claim: Option<PortClaim>,
        handlers: &ListenerHandlers,
    ) -> io::Result<Self> {
        let mut listener = Self { target, sockets: Vec::new(), tasks: Vec::new(), claim };
        for socket in inherited.map_or_else(|| address.open().map(|it| vec![it]), Ok)? {
            let target = listener.target.clone();
            listener.tasks.push(match address.transport {
                Transport::Tcp => {
                    let socket = sockets::share(TcpListener::from_std(socket.into())?);
                    listener.sockets.push(Arc::clone(&socket));
                    tokio::task::spawn_local(accept_loop(handlers.clone(), socket, target))
                        .abort_handle()
                }
                Transport::Udp => {
                    let socket = sockets::share(UdpSocket::from_std(socket.into())?);
                    let ListenerTarget { owner: VipKey { service, endpoint }, port, .. } = target;
                    let host_address = handlers.host_address.clone();
                    (handlers.spawn_udp)(UdpListener {
                        socket,
                        service,
                        endpoint,
                        port,
                        host_address,
                    })
                }
            });
        }
        Ok(listener)
    }

    /// Accepts the connections in the backlog and stops listening. In a reload, they are left to
    /// the other process.
    fn close(&self, handlers: &ListenerHandlers) {
        self.tasks.iter().for_each(AbortHandle::abort);
        for socket in self.sockets.iter().filter(|_| reload::phase() == Phase::Serving) {
            stop_accepting(socket);
            while let Ok((stream, source)) = accept_queued(socket) {
                handlers.accept(stream, source, &self.target);
            }
        }
    }
}

impl ListenerHandlers {
    fn accept(&self, stream: TcpStream, source: SocketAddr, target: &ListenerTarget) {
        let ListenerTarget { address, owner: VipKey { service, endpoint }, port } = target.clone();
        let source =
            SocketAddr::new(self.host_address.caller_ip(source.ip(), address), source.port());
        (self.on_accept)(Downstream {
            stream,
            source,
            service,
            endpoint,
            port,
            tls: None,
            identity: None,
        });
    }
}

/// The addresses to listen on. Services cannot collide, because virtual IPs and gateway ports are
/// unique.
fn desired_listeners(snapshot: &Snapshot, capture: CaptureMode) -> ServicePorts {
    let mut wanted = BTreeMap::new();
    for service in snapshot.services.values() {
        let tcp = service.ports.iter().map(|port| (Transport::Tcp, port.port.get()));
        let udp = service.udp_ports.iter().map(|port| (Transport::Udp, port.port.get()));
        let ports = tcp.chain(udp);
        for (owner, virtual_ips, gateway_ports) in service.addresses() {
            // Clients dial the endpoints of a headless service, never the service.
            if service.headless.is_some() && owner.endpoint.is_none() {
                continue;
            }
            for (transport, port) in ports.clone() {
                let mut want = |ip, listen_port| {
                    let address = SocketAddr::new(ip, listen_port);
                    wanted.insert(ListenAddress { transport, address }, (owner.clone(), port));
                };
                if capture != CaptureMode::Ports {
                    virtual_ips.iter().for_each(|ip| want(*ip, port));
                } else if let Some(listen_port) = gateway_ports.get(&port) {
                    // Pods have addresses of one family or of both.
                    want(Ipv4Addr::UNSPECIFIED.into(), *listen_port);
                    want(Ipv6Addr::UNSPECIFIED.into(), *listen_port);
                }
            }
        }
    }
    wanted
}

fn frontend_listeners(frontend: &dyn FrontendTable) -> ServicePorts {
    let (name, addresses) = frontend.listeners();
    let listener = |(transport, address): (Transport, SocketAddr)| {
        let is_http3 = transport == Transport::Udp && frontend.has_http3(address.port());
        let port = if is_http3 { BY_SERVER_NAME } else { address.port() };
        (ListenAddress { transport, address }, (VipKey::service(name), port))
    };
    addresses.into_iter().map(listener).collect()
}

/// The failures of listeners for local workloads, which an operator must fix.
pub(crate) fn findings(failed: &FailedListeners) -> Vec<Finding> {
    let Some((listen_address, error)) = failed.first_key_value() else { return Vec::new() };
    let address = listen_address.address;
    let others = match failed.len() - 1 {
        0 => String::new(),
        count => format!(" (and on {count} other addresses)"),
    };
    let text = format!(
        "calls to {listen_address} cannot reach other clusters: the gateway cannot listen \
         there{others}: {error}"
    );
    let port = address.port();
    let fix = if error.kind() == io::ErrorKind::PermissionDenied {
        "let the gateway bind privileged ports: run it as root or with CAP_NET_BIND_SERVICE"
            .to_owned()
    } else if error.kind() == io::ErrorKind::AddrInUse {
        let of = if listen_address.transport == Transport::Udp { 'u' } else { 't' };
        format!(
            "`ss -l{of}np 'sport = :{port}'` shows the process that has bound the port on all \
             addresses; configure it to listen on a specific address"
        )
    } else {
        "check the gateway's limit on open files, and that the range of the virtual IPs is routed \
         to this host (`ip route add local RANGE dev lo`)"
            .to_owned()
    };
    vec![Finding::new("listeners", FindingLevel::Failed, text).with_fix(fix)]
}

/// Whether any endpoint can serve the port. UDP sockets always stay open, and so do the
/// listeners of named endpoints, whose health only their own cluster knows.
fn is_served(
    shared: &WorkerState,
    at: ListenAddress,
    (VipKey { service, endpoint }, port): &(VipKey, u16),
) -> bool {
    let health = shared.health.state.borrow();
    at.transport == Transport::Udp
        || endpoint.is_some()
        || shared.tables.with(|Tables { snapshot, local, .. }| {
            choose::should_accept(snapshot, local, &health, (service, *port), Instant::now())
        })
}

async fn accept_loop(handlers: ListenerHandlers, socket: Arc<TcpListener>, target: ListenerTarget) {
    reload::owned().await;
    loop {
        match socket.accept().await {
            Ok((stream, source)) => handlers.accept(stream, source, &target),
            Err(error) => back_off(&error).await,
        }
    }
}

/// Asks the kernel directly. Tokio accepts only what it has been told of, and 128 times in a row.
fn accept_queued(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (socket, source) = SockRef::from(listener).accept()?;
    socket.set_nonblocking(true)?;
    let source = source.as_socket().ok_or(io::ErrorKind::InvalidData)?;
    Ok((TcpStream::from_std(socket.into())?, source))
}

/// The first address of this host that the local table lists as a caller.
fn host_address(table: &LocalTable) -> Option<IpAddr> {
    interface_addresses().find(|address| table.callers.contains_key(address))
}

fn interface_addresses() -> impl Iterator<Item = IpAddr> {
    nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))
    })
}

#[cfg(test)]
mod tests;
