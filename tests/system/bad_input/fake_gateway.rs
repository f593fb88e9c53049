//! A fake gateway of cluster `west`, which a test connects to the real gateway of `east`.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use rialto_gateway_tunnel::header::{self, OpenResponse};
use rialto_gateway_tunnel::message::{self, ControlReader, PeerMessage};
use rialto_gateway_tunnel::quic::{QuicEndpoint, QuicOptions, TunnelTls};
use rialto_gateway_tunnel::{ConnectionLost, RecvStream, SendStream, TunnelConnection};
use rialto_types::id::Role;
use rialto_types::resource::service::AppProtocol;
use rialto_wire::identity::{ClientAuth, ExpectedPeer, Identity, now};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde_json::json;

use super::fixture::{ClusterFixture, LocalService, echo};
use crate::support::process::Process;

/// The service of `east`; its endpoint is an echo server.
pub(super) const SERVICE: &str = "shop/echo";

/// The real gateway of `east`, and what the test knows of it.
pub(super) struct GatewayUnderTest {
    pub(super) gateway: Process,
    pub(super) tunnel: SocketAddr,
    /// The port of [`SERVICE`].
    pub(super) port: u16,
    pub(super) fixture: ClusterFixture,
}

impl GatewayUnderTest {
    pub(super) fn start() -> Self {
        let home = LocalService::of(SERVICE, AppProtocol::Tcp, &echo());
        let port = home.port;
        let fixture = ClusterFixture::new(vec![home]);
        let settings = json!({
            "tunnel": { "listen": "127.0.0.1:0" },
            "capture": "off",
            "accessLog": "off",
        });
        let (gateway, up) = fixture.start(Role::Gateway, &settings, "gateway is up");
        let tunnel = up["address"].as_str().expect("where it listens");
        let tunnel = tunnel.parse().expect("an address");
        gateway.until("its documents", |gateway| gateway.page("/readyz") == "ok\n");
        Self { gateway, tunnel, port, fixture }
    }

    /// The number of rejected connections, by the gateway's reason label.
    pub(super) fn refused(&self, reason: &str) -> u64 {
        let reason = format!("reason=\"{reason}\"");
        let labels = ["event=\"refused\"", reason.as_str()];
        self.gateway.counted("rialto_gateway_peer_events_total", &labels)
    }

    /// Runs a full exchange as a valid gateway of `west`: hello, stream header, and echoed bytes.
    pub(super) async fn check_goes_on(&self) {
        let west = FakeGateway::good(self).await;
        assert_eq!(west.call(&open(self.port, &[])).await, "well");
        assert_eq!(self.gateway.counted("rialto_gateway_panics_total", &[]), 0);
    }
}

/// The certificate that the fake gateway presents in the handshake.
pub(super) enum ClientCertificate {
    Nothing,
    Certificate(CertifiedKey),
}

/// Connects to `east`; the connection is established before the peer verifies the certificate.
pub(super) async fn dial(
    east: &GatewayUnderTest,
    shows: ClientCertificate,
) -> Result<(QuicEndpoint, TunnelConnection), String> {
    let svid = east.fixture.svid(&east.fixture.west, Role::Gateway, "good", now());
    let identity = Identity::new(svid, east.fixture.bundle());
    let mut client = identity.client_config(ExpectedPeer::Role(Role::Gateway), &[]);
    match shows {
        ClientCertificate::Nothing => client.client_auth_cert_resolver = Arc::new(NoCertificate),
        ClientCertificate::Certificate(key) => {
            client.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(key));
        }
    }
    let clients = ClientAuth::Required(ExpectedPeer::Role(Role::Gateway));
    let tls = TunnelTls {
        client: Arc::new(client),
        server: Arc::new(identity.server_config(clients, &[])),
    };
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let endpoint = QuicEndpoint::bind(&QuicOptions::new(any), &tls).expect("a socket");
    let dialled = endpoint.dial(east.tunnel, "east.rialto").await;
    dialled.map(|connection| (endpoint, connection)).map_err(|error| format!("{error:?}"))
}

#[derive(Debug)]
struct NoCertificate;

impl rustls::client::ResolvesClientCert for NoCertificate {
    fn resolve(
        &self,
        _: &[&[u8]],
        _: &[rustls::SignatureScheme],
    ) -> Option<Arc<rustls::sign::CertifiedKey>> {
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

/// A gateway of `west` that has completed the hello exchange.
pub(super) struct FakeGateway {
    connection: TunnelConnection,
    _endpoint: QuicEndpoint,
    _control: SendStream,
    _messages: ControlReader,
}

impl FakeGateway {
    /// Uses the certificate that the control plane would have issued.
    pub(super) async fn good(east: &GatewayUnderTest) -> Self {
        let svid = east.fixture.svid(&east.fixture.west, Role::Gateway, "good", now());
        let shows = ClientCertificate::Certificate(super::certificates::certified(&svid));
        let (endpoint, connection) = dial(east, shows).await.expect("a connection");
        // Like a gateway of the first release, which sends no format.
        let hello = r#"{"type":"hello","gateway":"good"}"#;
        let hello: PeerMessage = serde_json::from_str(hello).expect("a greeting");
        let mut control = connection.open_control().await.expect("a stream");
        message::write(&mut control, &hello).await.expect("sent");
        let mut messages = ControlReader::new(connection.accept_control().await.expect("a stream"));
        let greeting = messages.next().await.expect("a message");
        assert!(matches!(greeting, Some(PeerMessage::Hello { .. })), "{greeting:?}");
        Self { connection, _endpoint: endpoint, _control: control, _messages: messages }
    }

    pub(super) async fn open_stream(&self) -> (SendStream, RecvStream) {
        self.connection.open().await.expect("a stream")
    }

    /// Opens a flow, and returns the service's response or the rejection code.
    pub(super) async fn call(&self, header: &[u8]) -> String {
        let (mut send, mut recv) = self.open_stream().await;
        send.write_chunk(Bytes::copy_from_slice(header)).await.expect("sent");
        match header::read_response(&mut recv).await.expect("an answer") {
            OpenResponse::Accepted | OpenResponse::Reusable => {}
            OpenResponse::Refused(refusal) => return refusal.code.label().to_owned(),
        }
        send.write_chunk("well".into()).await.expect("sent");
        send.finish().expect("an end");
        read(&mut recv).await
    }
}

/// Reads until the end of the stream.
async fn read(recv: &mut RecvStream) -> String {
    let mut bytes = Vec::new();
    while let Some(chunk) = recv.read_chunk().await.expect("bytes") {
        bytes.extend_from_slice(&chunk);
    }
    String::from_utf8(bytes).expect("text")
}

/// Waits until the peer closes a connection, and returns its reason.
pub(super) async fn cut(connection: &TunnelConnection) -> ConnectionLost {
    connection.closed().await
}

// Stream headers are encoded here from the specification, so that a change to the product's encoder
// cannot change what the test sends.

pub(super) const MODE: u8 = 0x81;
pub(super) const SERVICE_NAME: u8 = 0x82;
pub(super) const PORT: u8 = 0x83;
pub(super) const BACKEND: u8 = 0x84;
pub(super) const CALLER: u8 = 0x85;
pub(super) const HOPS: u8 = 0x86;
pub(super) const OFFSET: u8 = 0x87;
pub(super) const FLOW: u8 = 8;
pub(super) const TRACE: u8 = 9;
pub(super) const DEADLINE: u8 = 10;
pub(super) const AFFINITY: u8 = 11;

/// A field's number and its bytes.
pub(super) type Field<'a> = (u8, &'a [u8]);

/// An open header for [`SERVICE`] on `port`, with fields added or overridden.
pub(super) fn open(port: u16, fields: &[Field<'_>]) -> Vec<u8> {
    let port = port.to_be_bytes();
    let least: [Field<'_>; 3] = [(MODE, &[1]), (SERVICE_NAME, SERVICE.as_bytes()), (PORT, &port)];
    let replaced = |field: u8| fields.iter().any(|(number, _)| *number == field);
    let kept = least.into_iter().filter(|(field, _)| !replaced(*field));
    frame(1, &kept.chain(fields.iter().copied()).collect::<Vec<_>>())
}

/// A header of any kind with these fields.
pub(super) fn frame(kind: u8, fields: &[Field<'_>]) -> Vec<u8> {
    let mut body = Vec::new();
    for (field, value) in fields {
        let length = u16::try_from(value.len()).expect("short");
        body.push(*field);
        body.extend(length.to_be_bytes());
        body.extend_from_slice(value);
    }
    let length = u16::try_from(body.len()).expect("short");
    [&[kind][..], &length.to_be_bytes(), &body].concat()
}
