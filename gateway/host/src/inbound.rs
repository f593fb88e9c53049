//! Connects the fleet's gateways to this host's listed servers, and to nothing else.

use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use rialto_gateway_io::socket::configure;
use rialto_gateway_relay::machine::{EndpointHeader, MachineHeader, MachineReply, respond};
use rialto_routing::authorize::machine::{MachineRefusal, verify_gateway};
use rialto_types::id::SpiffeId;
use rialto_wire::endpoint_tls::CertificateFiles;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits;
use crate::listeners::accept_all;
use crate::state::HostState;

/// Runs until dropped.
pub(crate) async fn serve(host: &Rc<HostState>, listener: TcpListener) {
    let handshakes = Arc::new(Semaphore::new(limits::HANDSHAKES_MAX));
    let accept = |stream| match handshakes.clone().try_acquire_owned() {
        Ok(permit) => drop(host.connections.spawn_local(proxy(host.clone(), stream, permit))),
        Err(_) => host.admin.count("inbound", "overloaded"),
    };
    accept_all(&listener, accept).await;
}

async fn proxy(
    host: Rc<HostState>,
    mut stream: TcpStream,
    handshake: OwnedSemaphorePermit,
) -> io::Result<()> {
    configure(&stream);
    let (tls, peer, header) = host.tls.accept(&stream).await?;
    drop(handshake);
    let header = match authorize(&host, peer, header) {
        Ok(header) => header,
        Err(refusal) => {
            host.admin.count("inbound", "refused");
            return respond(&stream, &tls, MachineReply::Refused(refusal.to_string())).await;
        }
    };
    host.admin.count("inbound", "ok");
    let files = host.config.client_certificate.clone();
    let files = files.map(|it| CertificateFiles { chain: it.certificate_file, key: it.key_file });
    host.tls.serve_endpoint(&host.scratch, (&mut stream, &tls), (&header, None), &files).await
}

fn authorize(
    host: &HostState,
    peer: SpiffeId,
    header: MachineHeader,
) -> Result<EndpointHeader, MachineRefusal> {
    verify_gateway(&host.tls.identity.id(), &peer)?;
    let MachineHeader::Endpoint(header) = header else {
        return Err(MachineRefusal::NotGateway(peer));
    };
    let workloads = host.workloads.borrow();
    let mut ports = workloads.services.get(&header.service).into_iter().flat_map(|it| &it.ports);
    match ports.any(|(_, target)| header.target == (Ipv4Addr::LOCALHOST, target.get()).into()) {
        true => Ok(header),
        false => Err(MachineRefusal::Destination(header.service)),
    }
}
