//! A connection between two machines of a fleet carries one connection of a workload.
//!
//! ```text
//! client ── mutual TLS, then a MachineHeader ──▶ server
//!        ◀──────────── a MachineReply ───────────
//!        ◀────────── the workload's bytes ──────▶
//! ```
//!
//! The documents are JSON after their length in four bytes. No payload is sent before the server
//! accepts, so the client can still try another one.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::socket::tls::{PlainReader, SocketTls};
use rialto_gateway_io::socket::{UrgentSafeReader, configure};
use rialto_types::backend_tls::EndpointTls;
use rialto_types::id::{Role, ServiceName, SpiffeId, VipKey};
use rialto_types::local::{EndpointProxy, LocalCaller};
use rialto_types::resource::service::AppProtocol;
use rialto_wire::endpoint_tls::{self, CertificateFiles, EndpointConnector};
use rialto_wire::identity::tls::SERVER_NAME;
use rialto_wire::identity::{ClientAuth, ExpectedPeer, Identity, peer};
use rialto_wire::starvation::timeout;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::copy::{RelayBytes, RelayMeter, relay_sockets};
use crate::limits;

const ALPN: &[u8] = b"rialto-fleet/1";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MachineHeader {
    /// From a host proxy to a gateway.
    Call { destination: VipKey, port: u16, caller: Option<LocalCaller> },
    /// From a gateway to the machine of an endpoint.
    Endpoint(EndpointHeader),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointHeader {
    pub service: ServiceName,
    pub target: SocketAddr,
    /// The BackendTLSPolicy, which the endpoint's machine applies.
    pub tls: Option<Arc<EndpointTls>>,
    pub protocol: AppProtocol,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MachineReply {
    Accepted,
    Refused(String),
    /// The gateway has no tunnel or endpoint for this call. The host closes the connection if
    /// another gateway accepts, and otherwise calls [`insist`], so that the workload gets the
    /// gateway's own error.
    CutOff,
}

/// One end of such connections.
#[derive(Debug, Clone)]
pub struct MachineTls {
    pub identity: Identity,
    pub budget: MemoryBudget,
    pub endpoints: EndpointConnector,
}

impl MachineTls {
    /// Expects the host of `proxy`, or else a gateway of this fleet.
    pub async fn connect(
        &self,
        stream: &TcpStream,
        proxy: Option<&EndpointProxy>,
    ) -> io::Result<SocketTls> {
        let domain = self.identity.id().trust_domain();
        let expected = match proxy.and_then(|it| it.host.as_ref()) {
            Some(host) => ExpectedPeer::Exactly(SpiffeId::component(&domain, Role::Host, host)),
            None => ExpectedPeer::Component { domain, role: Role::Gateway },
        };
        let config = Arc::new(self.identity.client_config(expected, &[ALPN]));
        SocketTls::connect(
            (config, SERVER_NAME.try_into().expect("a DNS name")),
            stream,
            &self.budget,
        )
        .await
    }

    /// The peer is authenticated, but may be any component of any cluster.
    pub async fn accept(
        &self,
        stream: &TcpStream,
    ) -> io::Result<(SocketTls, SpiffeId, MachineHeader)> {
        let accepting = async {
            let config =
                self.identity.server_config(ClientAuth::Required(ExpectedPeer::Anyone), &[ALPN]);
            let tls = SocketTls::accept(Arc::new(config), stream, &self.budget).await?;
            let peer = peer::peer_identity(&tls.peer_certificates()).map_err(io::Error::other)?;
            let header = receive(stream, &tls).await?;
            Ok((tls, peer, header))
        };
        Box::pin(timeout(limits::CONNECT_TIMEOUT, accepting)).await?
    }

    /// Connects a gateway to an endpoint on this machine, or on a `host` that the gateway cannot
    /// reach. The header must have been authorized.
    pub async fn serve_endpoint(
        &self,
        scratch: &ScratchBuffer,
        (stream, tls): (&mut TcpStream, &SocketTls),
        (header, host): (&EndpointHeader, Option<&EndpointProxy>),
        certificate: &Option<CertificateFiles>,
    ) -> io::Result<()> {
        let dialing = async {
            let endpoint = TcpStream::connect(host.map_or(header.target, |it| it.address)).await?;
            configure(&endpoint);
            if let Some(proxy) = host {
                let tls = self.connect(&endpoint, host).await?;
                let onward = EndpointHeader { target: proxy.target, ..header.clone() };
                request(&endpoint, &tls, &MachineHeader::Endpoint(onward)).await?;
                return Ok((endpoint, Some(Box::new(tls))));
            }
            let Some(policy) = &header.tls else { return Ok((endpoint, None)) };
            let prepared =
                self.endpoints.prepare(policy, certificate, alpn_offer(header.protocol)).await?;
            let tls = SocketTls::connect(prepared, &endpoint, &self.budget).await?;
            Ok((endpoint, Some(Box::new(tls))))
        };
        let dialled = Box::pin(timeout(limits::CONNECT_TIMEOUT, dialing)).await?;
        let refusal = dialled.as_ref().err().map(endpoint_tls::explain);
        respond(stream, tls, refusal.map_or(MachineReply::Accepted, MachineReply::Refused)).await?;
        let (mut endpoint, endpoint_tls) = dialled?;
        let meter = RelayMeter {
            bytes: &RelayBytes::default(),
            traffic: None,
            idle_max: None,
            throttle: None,
        };
        let relayed = relay_sockets(
            scratch,
            (stream, Some(tls)),
            (&mut endpoint, endpoint_tls.as_deref()),
            &meter,
        );
        relayed.await.map_err(io::Error::other)
    }
}

/// What to offer an endpoint that speaks TLS; empty for nothing.
pub fn alpn_offer(protocol: AppProtocol) -> &'static str {
    match protocol {
        AppProtocol::Http => "http/1.1",
        AppProtocol::Http2 => "h2",
        AppProtocol::Tcp
        | AppProtocol::Udp
        | AppProtocol::Auto
        | AppProtocol::Detect
        | AppProtocol::Dubbo
        | AppProtocol::Thrift => "",
    }
}

/// Sends the header and waits for the reply. A refusal is the error `PermissionDenied`.
pub async fn request(
    stream: &TcpStream,
    tls: &SocketTls,
    header: &MachineHeader,
) -> io::Result<MachineReply> {
    send(stream, tls, header).await?;
    match receive(stream, tls).await? {
        MachineReply::Refused(why) => Err(io::Error::new(io::ErrorKind::PermissionDenied, why)),
        reply @ (MachineReply::Accepted | MachineReply::CutOff) => Ok(reply),
    }
}

/// Uses a connection although its gateway is cut off.
pub async fn insist(stream: &TcpStream, tls: &SocketTls) -> io::Result<()> {
    send(stream, tls, &()).await
}

/// After [`MachineReply::CutOff`], this fails unless the client insists.
pub async fn respond(stream: &TcpStream, tls: &SocketTls, reply: MachineReply) -> io::Result<()> {
    send(stream, tls, &reply).await?;
    if reply == MachineReply::CutOff {
        timeout(limits::INSIST_TIME_MAX, receive::<()>(stream, tls)).await??;
    }
    Ok(())
}

async fn send(stream: &TcpStream, tls: &SocketTls, document: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(document)?;
    let frame = [&(json.len() as u32).to_be_bytes()[..], &json].concat();
    tls.send_all(stream, &mut &frame[..]).await
}

async fn receive<T: DeserializeOwned>(stream: &TcpStream, tls: &SocketTls) -> io::Result<T> {
    let mut reader = PlainReader { socket: UrgentSafeReader(stream), tls: Some(tls) };
    let length = reader.read_u32().await?;
    if length > limits::MACHINE_HEADER_BYTES_MAX {
        return Err(io::Error::other("the header is too long"));
    }
    let mut json = vec![0; length as usize];
    reader.read_exact(&mut json).await?;
    Ok(serde_json::from_slice(&json)?)
}
