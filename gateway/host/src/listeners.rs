//! One listener for each virtual IP and TCP port.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use nix::errno::Errno;
use rialto_gateway_io::listen::listen;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::resource::service::AppProtocol;
use rialto_types::snapshot::Snapshot;
use rialto_wire::listener::back_off;
use rialto_wire::reload::{self, sockets};
use socket2::Type;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

use crate::outbound::{self, Destination};
use crate::state::HostState;

#[derive(Default)]
pub(crate) struct Listeners(BTreeMap<SocketAddr, (Destination, AbortOnDropHandle<()>)>);

impl Listeners {
    pub(crate) fn reconcile(&mut self, host: &Rc<HostState>, names: &Snapshot) {
        let mut wanted = destinations(names);
        self.0.retain(|address, (destination, _)| wanted.get(address) == Some(destination));
        wanted.retain(|address, _| !self.0.contains_key(address));
        host.listener_finding.take();
        for (address, destination) in wanted {
            match open(address) {
                Ok(listener) => {
                    let (host, own) = (host.clone(), destination.clone());
                    let task = tokio::task::spawn_local(async move {
                        accept_all(&listener, |client| outbound::accept(&host, client, &own)).await
                    });
                    self.0.insert(address, (destination, AbortOnDropHandle::new(task)));
                }
                Err(error) if error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) => {}
                Err(error) => {
                    host.listener_finding.replace(Some(finding(host, address, &error)));
                }
            }
        }
    }
}

fn destinations(names: &Snapshot) -> BTreeMap<SocketAddr, Destination> {
    let mut all = BTreeMap::new();
    for service in names.services.values() {
        for (owner, virtual_ips, _) in service.addresses() {
            for port in &service.ports {
                let is_http = matches!(
                    port.app_protocol,
                    AppProtocol::Http | AppProtocol::Http2 | AppProtocol::Auto
                );
                let (owner, port) = (owner.clone(), port.port.get());
                let destination = Destination { owner, port, is_http };
                all.extend(
                    virtual_ips.iter().map(|ip| (SocketAddr::new(*ip, port), destination.clone())),
                );
            }
        }
    }
    all
}

fn open(address: SocketAddr) -> io::Result<Arc<TcpListener>> {
    let inherited = sockets::take_all(Type::STREAM, address).pop();
    Ok(sockets::share(TcpListener::from_std(
        inherited.map_or_else(|| listen(address), Ok)?.into(),
    )?))
}

fn finding(host: &HostState, address: SocketAddr, error: &io::Error) -> Finding {
    let text = format!("calls to {address} fail or reach a local server: {error}");
    let fix = match error.kind() == io::ErrorKind::AddrInUse {
        true if address.port() == host.config.listen.port() => {
            "give the proxy's `listen` another port"
        }
        true => "make the server on that port listen on 127.0.0.1, and not on all addresses",
        false => "give the proxy CAP_NET_BIND_SERVICE, and check its limit on open files",
    };
    Finding::new("listeners", FindingLevel::Failed, text).with_fix(fix)
}

/// Runs until dropped.
pub(crate) async fn accept_all(listener: &TcpListener, serve: impl Fn(TcpStream)) {
    reload::owned().await;
    loop {
        match listener.accept().await {
            Ok((stream, _)) => serve(stream),
            Err(error) => back_off(&error).await,
        }
    }
}
