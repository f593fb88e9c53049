//! Carries a local workload's connection to a gateway.

use std::io;
use std::rc::Rc;
use std::time::Instant;

use rialto_gateway_io::socket::reset_on_drop;
use rialto_gateway_relay::copy::{RelayBytes, RelayMeter, relay_sockets};
use rialto_gateway_relay::machine::MachineHeader;
use rialto_types::id::VipKey;
use tokio::net::TcpStream;

use crate::gateways::{GatewayConnection, OpenCall};
use crate::limits;
use crate::state::HostState;

/// What a listener's virtual IP and port stand for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Destination {
    pub(crate) owner: VipKey,
    pub(crate) port: u16,
    pub(crate) is_http: bool,
}

pub(crate) fn accept(host: &Rc<HostState>, client: TcpStream, destination: &Destination) {
    // At once, because a socket loses its user when the client closes it.
    let ends = client.peer_addr().ok().zip(client.local_addr().ok());
    let user = ends.and_then(|(client, server)| host.users.user_of(client, server));
    let caller = user.and_then(|user| host.workloads.borrow().caller(user));
    let Destination { owner, port, is_http } = destination.clone();
    let call = OpenCall { is_http, user, caller: caller.clone() };
    let header = MachineHeader::Call { destination: owner, port, caller };
    host.connections.spawn_local(proxy(host.clone(), client, header, call));
}

async fn proxy(host: Rc<HostState>, mut client: TcpStream, header: MachineHeader, call: OpenCall) {
    let opened = Box::pin(open(&host, &header)).await;
    let tracked = opened.and_then(|it| Ok((it.0.connections.track(call, &it.1)?, it)));
    let (_tracked, (gateway, mut stream, tls)) = match tracked {
        Ok(tracked) => tracked,
        Err(error) => {
            host.admin.count("outbound", if is_refusal(&error) { "refused" } else { "no_gateway" });
            if host.last_failure.borrow().is_none() {
                tracing::warn!(%error, "no gateway accepts a call");
            }
            host.last_failure.replace(Some((Instant::now(), error)));
            return reset_on_drop(&client);
        }
    };
    host.admin.count("outbound", "ok");
    host.last_failure.take();
    let meter = RelayMeter {
        bytes: &RelayBytes::default(),
        traffic: Some(&*gateway),
        idle_max: None,
        throttle: None,
    };
    if let Err(error) =
        relay_sockets(&host.scratch, (&mut client, None), (&mut stream, Some(&tls)), &meter).await
    {
        tracing::debug!(%error, "an outbound connection broke");
    }
}

async fn open(host: &HostState, header: &MachineHeader) -> io::Result<GatewayConnection> {
    let began = Instant::now();
    loop {
        match host.gateways.open(&host.tls, header).await {
            Err(_) if began.elapsed() < limits::REFUSAL_RETRY_TIME => {
                tokio::time::sleep(limits::GATEWAY_ATTEMPT_DELAY).await
            }
            opened => return opened,
        }
    }
}

pub(crate) fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
}
