use std::hash::{DefaultHasher, Hasher};
use std::net::{Ipv4Addr, UdpSocket};

use bytes::Bytes;
use futures::FutureExt;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rialto_gateway_io::testing::{until, until_async};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::WebPkiClientVerifier;

use super::header::{
    FirstHeader, OpenHeader, OpenResponse, RefusalCode, StreamMode, StreamRefusal,
};
use super::quic::{DialError, TunnelTls};
use super::*;

mod memory;
mod one_way;

#[tokio::test]
async fn a_half_close_leaves_the_other_direction_open() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let (mut send, mut recv) = outbound.open().await.expect("opens");
        send.write_chunk("question".into()).await.expect("writes");
        send.finish().expect("finishes");
        let (mut inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        assert_eq!(read_all(&mut inbound_recv).await.expect("an end"), b"question");
        inbound_send
            .write_chunk("answer".into())
            .await
            .expect("writes after the end of the other half");
        inbound_send.finish().expect("finishes");
        assert_eq!(read_all(&mut recv).await.expect("an end"), b"answer");

        let (mut send, mut recv) = outbound.open().await.expect("opens");
        send.write_chunk("early".into()).await.expect("writes");
        let (mut inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        inbound_send.finish().expect("the far side may end first");
        assert_eq!(read_all(&mut recv).await.expect("an end"), b"");
        send.write_chunk(" and late".into()).await.expect("writes");
        send.finish().expect("finishes");
        assert_eq!(read_all(&mut inbound_recv).await.expect("an end"), b"early and late");
    })
    .await;
}

#[tokio::test]
async fn a_reset_arrives_as_a_reset_with_its_code() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let (mut send, mut recv) = outbound.open().await.expect("opens");
        send.write_chunk("x".into()).await.expect("writes");
        let (mut inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        send.reset(ResetCode::Reset);
        assert!(is_reset(read_all(&mut inbound_recv).await, ResetCode::Reset));
        // The other direction is untouched.
        inbound_send.write_chunk("still here".into()).await.expect("writes");
        inbound_send.finish().expect("finishes");
        assert_eq!(read_all(&mut recv).await.expect("an end"), b"still here");
    })
    .await;
}

#[tokio::test]
async fn dropping_an_unfinished_stream_sends_a_reset_and_never_a_fin() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let (mut send, recv) = outbound.open().await.expect("opens");
        send.write_chunk("half of it".into()).await.expect("writes");
        let (mut inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        drop((send, recv));
        assert!(is_reset(read_all(&mut inbound_recv).await, ResetCode::Cancelled));
        let mut stopped = None;
        let is_stopped = async || {
            stopped = inbound_send.write_chunk("more".into()).await.err();
            stopped.is_some()
        };
        until_async("a failed write", is_stopped).await;
        let stopped = stopped.expect("an error");
        assert!(matches!(stopped, StreamError::Stopped(ResetCode::Cancelled)), "{stopped:?}");
    })
    .await;
}

#[tokio::test]
async fn a_thousand_streams_run_concurrently() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let echo = tokio::spawn(async move {
            while let Ok((mut send, mut recv)) = inbound.accept().await {
                tokio::spawn(async move {
                    let mut chunks = vec![Bytes::new(); CHUNKS_PER_READ];
                    while let Some(count) = recv.read_chunks(&mut chunks).await.expect("reads") {
                        send.write_all_chunks(&mut chunks[..count]).await.expect("writes");
                    }
                    send.finish().expect("finishes");
                });
            }
        });
        let clients = (0..1_000u32).map(|number| {
            let outbound = outbound.clone();
            async move {
                let (mut send, mut recv) = outbound.open().await.expect("opens");
                let sent = number.to_be_bytes().repeat(500);
                send.write_chunk(sent.clone().into()).await.expect("writes");
                send.finish().expect("finishes");
                assert_eq!(read_all(&mut recv).await.expect("reads"), sent);
            }
        });
        futures::future::join_all(clients).await;
        assert_eq!(outbound.load().halves(), 0);
        assert_eq!(outbound.load().blocked(), 0);
        echo.abort();
    })
    .await;
}

#[tokio::test]
async fn a_peer_can_open_the_full_limit_of_streams() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let count = crate::limits::TUNNEL_STREAMS_MAX;
        let open = async {
            let mut streams = Vec::new();
            for _ in 0..count {
                let (send, _) = streams.push_mut(outbound.open().await.expect("opens"));
                send.write_chunk("x".into()).await.expect("writes");
            }
            streams
        };
        let accept = async {
            let mut streams = Vec::new();
            for _ in 0..count {
                streams.push(inbound.accept().await.expect("accepts"));
            }
            streams
        };
        let _streams = tokio::join!(open, accept);
        assert!(outbound.open().now_or_never().is_none());
    })
    .await;
}

#[tokio::test]
async fn bulk_data_arrives_intact_and_in_order() {
    on_each_transport(async |transport| {
        const CHUNK: usize = 61_441;
        const COUNT: usize = 300;
        let (outbound, inbound) = connected(transport).await;
        let (mut send, recv) = outbound.open().await.expect("opens");
        let sender = tokio::spawn(async move {
            let mut hasher = DefaultHasher::new();
            for number in 0..COUNT {
                let byte = u8::try_from(number % 251).expect("below 256");
                let chunk = Bytes::from(vec![byte; CHUNK]);
                hasher.write(&chunk);
                send.write_chunk(chunk).await.expect("writes");
            }
            send.finish().expect("finishes");
            (hasher.finish(), recv)
        });
        let (_inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        let mut hasher = DefaultHasher::new();
        let mut total = 0;
        let mut chunks = vec![Bytes::new(); CHUNKS_PER_READ];
        while let Some(count) = inbound_recv.read_chunks(&mut chunks).await.expect("reads") {
            for chunk in &chunks[..count] {
                hasher.write(chunk);
                total += chunk.len();
            }
        }
        assert_eq!(total, CHUNK * COUNT);
        assert_eq!(hasher.finish(), sender.await.expect("sends").0);
    })
    .await;
}

#[tokio::test]
async fn payload_read_with_the_header_is_kept_and_a_refusal_precedes_payload() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let open = OpenHeader {
            mode: StreamMode::Tcp,
            service: "books/ratings".parse().expect("valid"),
            port: 9080,
            backend: None,
            caller: None,
            has_certificate: false,
            hops: 0,
            flow: 1,
            deadline_ms: None,
            affinity: None,
            hostname: None,
        };
        let (mut send, mut recv) = outbound.open().await.expect("opens");
        // Header and payload in one packet.
        let mut chunks = [open.encode(), Bytes::from_static(b"payload")];
        send.write_all_chunks(&mut chunks).await.expect("writes");
        let (mut inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        assert_eq!(
            header::read_first(&mut inbound_recv).await.expect("a header"),
            FirstHeader::Flow(open)
        );
        assert_eq!(inbound_recv.read_chunk().await.expect("reads"), Some("payload".into()));
        let refused = OpenResponse::Refused(StreamRefusal::new(RefusalCode::Denied, "rule 3"));
        inbound_send.write_chunk(refused.encode()).await.expect("writes");
        inbound_send.finish().expect("finishes");
        assert_eq!(header::read_response(&mut recv).await.expect("an answer"), refused);
        assert_eq!(recv.read_chunk().await.expect("an end"), None);
    })
    .await;
}

#[tokio::test]
async fn reading_a_fragmented_header_is_cancel_safe() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let (mut send, _recv) = outbound.open().await.expect("opens");
        let answer =
            OpenResponse::Refused(StreamRefusal::new(RefusalCode::Denied, "rule 3")).encode();
        send.write_chunk(answer.slice(..5)).await.expect("writes");
        let (_inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
        // The first bytes arrived with the stream, so one poll reads them.
        let given_up = header::read_response(&mut inbound_recv).now_or_never();
        assert!(given_up.is_none());
        send.write_all_chunks(&mut [answer.slice(5..), "rest".into()]).await.expect("writes");
        let read = header::read_response(&mut inbound_recv).await.expect("whole");
        assert!(matches!(read, OpenResponse::Refused(refusal) if refusal.reason == "rule 3"));
        assert_eq!(inbound_recv.read_chunk().await.expect("reads"), Some("rest".into()));
    })
    .await;
}

#[tokio::test]
async fn a_stream_that_does_not_start_with_a_header_is_an_error() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        for (bytes, expect) in [
            (&b"GET / HTTP/1.1\r\n\r\n"[..], header::Error::TooLong(0x4554)),
            (&[1, 0][..], header::Error::Truncated),
            (&[1, 0, 0][..], header::Error::Missing("mode")),
            (&[2, 0, 0][..], header::Error::Kind(2)),
        ] {
            let (mut send, _recv) = outbound.open().await.expect("opens");
            send.write_chunk(bytes.into()).await.expect("writes");
            send.finish().expect("finishes");
            let (_inbound_send, mut inbound_recv) = inbound.accept().await.expect("accepts");
            let Err(header::HeaderReadError::Header(error)) =
                header::read_first(&mut inbound_recv).await
            else {
                panic!("no header was sent");
            };
            assert_eq!(error, expect);
        }
    })
    .await;
}

#[tokio::test]
async fn garbage_datagrams_are_harmless() {
    let authority = Authority::new();
    let inbound = endpoint(TransportKind::Quic, &authority.tls("west.rialto"));
    let address = inbound.local_address().expect("bound");
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("binds");
    let mut seed = 1u32;
    for length in (1..1_400).step_by(7) {
        let garbage: Vec<u8> = std::iter::repeat_with(|| {
            seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            seed.to_be_bytes()[0]
        })
        .take(length)
        .collect();
        socket.send_to(&garbage, address).expect("sends");
    }
    let outbound = endpoint(TransportKind::Quic, &authority.tls("east.rialto"));
    let (outbound, inbound) = connect(&outbound, &inbound).await;
    let (mut send, _recv) = outbound.open().await.expect("opens");
    send.write_chunk("well".into()).await.expect("writes");
    send.finish().expect("finishes");
    let (_send, mut recv) = inbound.accept().await.expect("accepts");
    assert_eq!(read_all(&mut recv).await.expect("an end"), b"well");
}

#[tokio::test]
async fn a_peer_without_a_trusted_certificate_is_rejected() {
    on_each_transport(async |transport| {
        let authority = Authority::new();
        let outsider = Authority::new();
        let inbound = endpoint(transport, &authority.tls("west.rialto"));
        let without = TunnelTls {
            client: Arc::new(authority.client_builder().with_no_client_auth()),
            server: authority.tls("east.rialto").server,
        };
        let foreign = TunnelTls {
            client: Arc::new(outsider.client_of(&authority, "east.rialto")),
            server: authority.tls("east.rialto").server,
        };
        for tls in [without, foreign] {
            let outbound = endpoint(transport, &tls);
            let address = inbound.local_address().expect("bound");
            let (dialled, incoming) =
                tokio::join!(outbound.dial(transport, address, "west.rialto"), async {
                    inbound.accept().await.expect("somebody knocks").handshake().await
                });
            assert!(matches!(incoming, Err(ConnectionLost::Transport(_))), "{incoming:?}");
            // The client finishes its handshake before the server has verified it, and learns of
            // the rejection right afterwards.
            if let Ok(connection) = dialled {
                assert!(matches!(connection.closed().await, ConnectionLost::Transport(_)));
            }
        }
        // The reverse case: a server with an untrusted certificate.
        let impostor = endpoint(transport, &outsider.tls("west.rialto"));
        let outbound = endpoint(transport, &authority.tls("east.rialto"));
        let address = impostor.local_address().expect("bound");
        let (dialled, _) = tokio::join!(outbound.dial(transport, address, "west.rialto"), async {
            impostor.accept().await.expect("somebody knocks").handshake().await
        });
        assert!(matches!(dialled, Err(DialError::Handshake { .. })), "{dialled:?}");
    })
    .await;
}

#[tokio::test]
async fn both_sides_see_the_others_certificate() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        assert_eq!(outbound.peer_certificates().len(), 2);
        assert_eq!(inbound.peer_certificates().len(), 2);
        assert_ne!(outbound.peer_certificates()[0], inbound.peer_certificates()[0]);
    })
    .await;
}

#[tokio::test]
async fn an_unresponsive_peer_is_disconnected_after_the_idle_timeout() {
    on_each_transport(async |transport| {
        let authority = Authority::new();
        let inbound = endpoint(transport, &authority.tls("west.rialto"));
        let mut options = TunnelOptions::new(([127, 0, 0, 1], 0).into());
        options.transports = transport.into();
        options.quic.outage_max = 2 * limits::PEER_SILENCE_MIN;
        let outbound =
            TunnelEndpoint::bind(&options, &authority.tls("east.rialto")).expect("binds");
        let (dialled, _accepted) = connect(&outbound, &inbound).await;
        let (send, recv) = dialled.open().await.expect("opens");
        inbound.freeze();
        // The gateway's idle timeout fires before QUIC's own timer.
        let lost = dialled.closed().await;
        let ConnectionLost::IdleTimeout(idle_time) = lost else { panic!("{lost:?}") };
        assert!(idle_time >= options.quic.outage_max, "{idle_time:?}");
        assert_eq!(dialled.open().await.expect_err("it is closed"), lost);
        drop((send, recv));
    })
    .await;
}

#[tokio::test]
async fn a_restarted_gateway_resets_its_old_connections_immediately() {
    let authority = Authority::new();
    let tls = authority.tls("west.rialto");
    let mut settings = quic::QuicOptions::new((Ipv4Addr::LOCALHOST, 0).into());
    let mut process = tokio::runtime::Builder::new_multi_thread();
    let process = process.worker_threads(1).enable_all().build().expect("a runtime");
    let inbound = {
        let _entered = process.enter();
        quic::QuicEndpoint::bind(&settings, &tls).expect("binds")
    };
    settings.listen = inbound.local_address().expect("bound");
    process.spawn(async move {
        let accepted = inbound.accept().await.expect("somebody knocks").handshake().await;
        std::future::pending::<()>().await;
        drop((inbound, accepted));
    });
    let outbound = endpoint(TransportKind::Quic, &authority.tls("east.rialto"));
    let dialled = outbound.dial(TransportKind::Quic, settings.listen, "west.rialto").await;
    let dialled = dialled.expect("dials");
    process.shutdown_background();
    // The old process keeps the port for a moment.
    let mut restarted = None;
    let is_bound = || {
        restarted = quic::QuicEndpoint::bind(&settings, &tls).ok();
        restarted.is_some()
    };
    until("a free port", is_bound).await;
    let lost = dialled.closed().await;
    assert_eq!(lost, ConnectionLost::Transport("reset by peer".into()));
}

#[tokio::test]
async fn drain_waits_until_the_peer_has_received_everything() {
    let (outbound, inbound) = connected(TransportKind::Quic).await;
    let (mut send, recv) = outbound.open().await.expect("opens");
    let sent = Bytes::from(vec![7; 32 * 1024]);
    send.write_chunk(sent.clone()).await.expect("fits the window");
    send.finish().expect("finishes");
    drop((send, recv));
    outbound.load().retire();
    // Two tasks wait for the drain, as in the pool while a gateway stops, and neither returns
    // early.
    let first = tokio::spawn({
        let outbound = outbound.clone();
        async move { outbound.drained().await }
    });
    outbound.drained().await;
    outbound.close("retired");
    first.await.expect("ends");
    let (_send, mut recv) = inbound.accept().await.expect("accepts");
    assert_eq!(read_all(&mut recv).await.expect("all of it"), sent);
}

#[tokio::test]
async fn a_stream_abandoned_by_the_peer_does_not_block_the_drain() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let (mut send, recv) = outbound.open().await.expect("opens");
        send.write_chunk(Bytes::from_static(b"a request")).await.expect("fits the window");
        let (mut answer, mut request) = inbound.accept().await.expect("accepts");
        // Close the stream the way an idle reusable stream is closed.
        send.finish().expect("finishes");
        drop((send, recv));
        read_all(&mut request).await.expect("all of it");
        let is_stopped = async || answer.write_chunks(&mut [Bytes::new()]).await.is_err();
        until_async("a failed write", is_stopped).await;
        // This may fail because the peer has stopped reading.
        let _ = answer.finish();
        drop((answer, request));
        tokio::time::timeout(limits::PEER_SILENCE_MIN, inbound.drained())
            .await
            .expect("nothing left");
        outbound.close("done");
    })
    .await;
}

#[tokio::test]
async fn a_stream_that_arrives_while_a_connection_drains_is_waited_for() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let mut drained = std::pin::pin!(outbound.drained());
        assert!(futures::poll!(&mut drained).is_pending());
        let (mut send, mut recv) = inbound.open().await.expect("opens");
        send.write_chunk("ping".into()).await.expect("writes");
        let echoes = async {
            let (mut echo, mut request) = outbound.accept().await.expect("accepts");
            for _ in 0..20 {
                let ping = request.read_chunk().await.expect("reads").expect("is open");
                echo.write_chunk(ping).await.expect("writes");
                let ping = recv.read_chunk().await.expect("reads").expect("is open");
                send.write_chunk(ping).await.expect("writes");
            }
        };
        tokio::select! {
            () = &mut drained => panic!("drained with an open flow"),
            () = echoes => {}
        }
        drop((send, recv));
        drained.await;
    })
    .await;
}

/// A certificate authority for one test.
pub(crate) struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("valid");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        Self { issuer: CertifiedIssuer::self_signed(params, key).expect("signs") }
    }

    /// A certificate for `GATEWAY.TRUST-DOMAIN` that is also valid for the trust domain.
    pub(crate) fn issue(
        &self,
        name: &str,
    ) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let key = KeyPair::generate().expect("a key");
        let parent = name.split_once('.').map(|(_, parent)| parent.to_owned());
        let names: Vec<String> = [name.to_owned()].into_iter().chain(parent).collect();
        let params = CertificateParams::new(names).expect("valid");
        let certificate = params.signed_by(&key, &self.issuer).expect("signs");
        let key = PrivatePkcs8KeyDer::from(key.serialize_der());
        (vec![certificate.der().clone(), self.issuer.der().clone()], key.into())
    }

    /// The client and server TLS configuration for a gateway called `name`.
    pub(crate) fn tls(&self, name: &str) -> TunnelTls {
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(self.roots()), provider())
                .build()
                .expect("a verifier");
        let (chain, key) = self.issue(name);
        let server = rustls::ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("TLS 1.3")
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key.clone_key())
            .expect("a certificate");
        let client = self.client_builder().with_client_auth_cert(chain, key).expect("matches");
        TunnelTls { client: Arc::new(client), server: Arc::new(server) }
    }

    /// A client that trusts `other` and presents a certificate from this CA.
    fn client_of(&self, other: &Self, name: &str) -> rustls::ClientConfig {
        let (chain, key) = self.issue(name);
        other.client_builder().with_client_auth_cert(chain, key).expect("matches")
    }

    fn client_builder(
        &self,
    ) -> rustls::ConfigBuilder<rustls::ClientConfig, rustls::client::WantsClientCert> {
        rustls::ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("TLS 1.3")
            .with_root_certificates(self.roots())
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).expect("a certificate");
        roots
    }
}

pub(crate) fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// Runs the test over each transport, because streams must behave the same on all of them.
async fn on_each_transport(test: impl AsyncFn(TransportKind)) {
    test(TransportKind::Quic).await;
    test(TransportKind::Tcp).await;
}

/// The mode that uses only this transport.
impl From<TransportKind> for TransportMode {
    fn from(transport: TransportKind) -> Self {
        match transport {
            TransportKind::Quic => Self::Quic,
            TransportKind::Tcp => Self::Tcp,
        }
    }
}

pub(crate) fn endpoint(transports: impl Into<TransportMode>, tls: &TunnelTls) -> TunnelEndpoint {
    let listen = (Ipv4Addr::LOCALHOST, 0).into();
    let settings = TunnelOptions { transports: transports.into(), ..TunnelOptions::new(listen) };
    TunnelEndpoint::bind(&settings, tls).expect("binds")
}

async fn connect(
    outbound: &TunnelEndpoint,
    inbound: &TunnelEndpoint,
) -> (TunnelConnection, TunnelConnection) {
    let address = inbound.local_address().expect("bound");
    let quic = outbound.supports(TransportKind::Quic);
    let transport = if quic { TransportKind::Quic } else { TransportKind::Tcp };
    let (dialled, accepted) =
        tokio::join!(outbound.dial(transport, address, "west.rialto"), async {
            inbound.accept().await.expect("somebody knocks").handshake().await
        });
    (dialled.expect("dials"), accepted.expect("accepts"))
}

/// Two ends of one connection. Their endpoints live as long as they do.
pub(crate) async fn connected(transport: TransportKind) -> (TunnelConnection, TunnelConnection) {
    let authority = Authority::new();
    let inbound = endpoint(transport, &authority.tls("west.rialto"));
    let outbound = endpoint(transport, &authority.tls("east.rialto"));
    connect(&outbound, &inbound).await
}

pub(crate) async fn read_all(recv: &mut RecvStream) -> Result<Vec<u8>, StreamError> {
    let mut all = Vec::new();
    while let Some(chunk) = recv.read_chunk().await? {
        all.extend_from_slice(&chunk);
    }
    Ok(all)
}

fn is_reset(result: Result<Vec<u8>, StreamError>, expect: ResetCode) -> bool {
    matches!(result, Err(StreamError::Reset(code)) if code == expect)
}
