use bytes::Bytes;
use rialto_gateway_io::testing::{until, until_async};
use rialto_routing::health::{HealthDelta, HealthReport};
use rialto_types::report::HealthSummary;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::task::LocalSet;

use super::preference::PathSample;
use super::*;
use crate::header::{self, FirstHeader, OpenHeader, OpenResponse, StreamMode};
use crate::tests::{Authority, endpoint};
use crate::{ByTransport, ResetCode, TransportMode, TunnelEndpoint, TunnelOptions, TunnelVersion};

mod idle;
mod outbound_only;
mod unresponsive;

/// A gateway with its pool and the pool's events.
struct Gateway {
    id: PeerId,
    pool: TunnelPool,
    events: Receiver<PoolEvent>,
}

impl Gateway {
    fn start(
        transports: impl Into<TransportMode>,
        authority: &Authority,
        cluster: &str,
        gateway: &str,
    ) -> Self {
        Self::start_with(transports, authority, cluster, gateway, |_| true)
    }

    /// `admits` decides whether to accept the cluster named in a peer's certificate.
    fn start_with(
        transports: impl Into<TransportMode>,
        authority: &Authority,
        cluster: &str,
        gateway: &str,
        admits: fn(&str) -> bool,
    ) -> Self {
        Self::start_worker(transports, authority, (cluster, gateway), admits, None)
    }

    fn start_worker(
        transports: impl Into<TransportMode>,
        authority: &Authority,
        (cluster, gateway): (&str, &str),
        admits: fn(&str) -> bool,
        siblings: Option<SharedConnections>,
    ) -> Self {
        let tls = authority.tls(&format!("{gateway}.{cluster}.rialto"));
        Self::start_on(endpoint(transports, &tls), peer(cluster, gateway), admits, siblings)
    }

    fn start_on(
        endpoint: TunnelEndpoint,
        id: PeerId,
        admits: fn(&str) -> bool,
        siblings: Option<SharedConnections>,
    ) -> Self {
        let (sender, events) = channel(1_024);
        let pool = TunnelPool::start(
            endpoint,
            id.gateway.clone(),
            siblings,
            Box::new(move |certificates| {
                let peer = peer_of(certificates);
                if admits(peer.cluster.as_str()) {
                    Ok(peer)
                } else {
                    Err(IdentityError::NotRunning)
                }
            }),
            Box::new(move |event| {
                let _ = sender.try_send(event);
            }),
        );
        Self { id, pool, events }
    }

    fn address(&self) -> SocketAddr {
        self.pool.endpoint().local_address().expect("bound")
    }

    fn advertised(&self) -> GatewayAddress {
        GatewayAddress {
            id: self.id.gateway.clone(),
            address: self.address(),
            tcp: None,
            tcp_host: None,
            zone: None,
        }
    }

    fn dial(&self, other: &Self) {
        self.pool.set_peers(&BTreeMap::from([(other.id.clone(), other.advertised())]));
    }

    /// Returns the first event that `wanted` matches and discards earlier ones.
    async fn until<T>(&mut self, wanted: impl Fn(PoolEvent) -> Option<T>) -> T {
        loop {
            let event = self.events.recv().await.expect("the pool lives");
            if let Some(found) = wanted(event) {
                return found;
            }
        }
    }

    async fn receives(&mut self, from: &PeerId, expected: &HealthReport) {
        while self.pool.report_of(from).as_deref() != Some(expected) {
            self.until(|event| matches!(event, PoolEvent::Report { .. }).then_some(())).await;
        }
    }

    async fn up(&mut self, count: usize) {
        for _ in 0..count {
            self.until(|event| matches!(event, PoolEvent::Up { .. }).then_some(())).await;
        }
    }
}

fn peer(cluster: &str, gateway: &str) -> PeerId {
    PeerId::new(cluster.parse().expect("valid"), gateway.parse().expect("valid"))
}

/// The tests' certificates name the gateway as `GATEWAY.CLUSTER.rialto`.
fn peer_of(certificates: &[CertificateDer<'static>]) -> PeerId {
    let text = String::from_utf8_lossy(&certificates[0]).into_owned();
    let end = text.find(".rialto").expect("the name is in the certificate");
    let start = text[..end]
        .rfind(|c: char| !(c.is_ascii_alphanumeric() || c == '-' || c == '.'))
        .map_or(0, |at| at + 1);
    let (gateway, cluster) = text[start..end].split_once('.').expect("two labels");
    peer(cluster, gateway.trim_start_matches(|c: char| c.is_ascii_uppercase()))
}

fn stream(event: PoolEvent) -> Option<(PeerId, SendStream, RecvStream)> {
    let PoolEvent::Stream { peer, send, recv } = event else { return None };
    Some((peer, send, recv))
}

/// A report with these numbers of healthy endpoints for the ports of one service.
fn report(healthy: &[u32]) -> HealthReport {
    let summary = |(port, &healthy)| HealthSummary {
        service: "books/reviews".parse().expect("valid"),
        port,
        healthy,
        total: 3,
        utilization_percent: None,
    };
    HealthReport::new((1..).zip(healthy).map(summary).collect(), Vec::new())
}

fn refused(event: PoolEvent) -> Option<Error> {
    let PoolEvent::Refused { reason, .. } = event else { return None };
    Some(reason)
}

fn dial_failed(event: PoolEvent) -> Option<Error> {
    let PoolEvent::DialFailed { reason, .. } = event else { return None };
    Some(reason)
}

fn down(event: PoolEvent) -> Option<ConnectionLost> {
    let PoolEvent::Down { reason, .. } = event else { return None };
    Some(reason)
}

fn open_header() -> OpenHeader {
    OpenHeader {
        mode: StreamMode::Tcp,
        service: "books/reviews".parse().expect("valid"),
        port: 9080,
        backend: None,
        caller: None,
        has_certificate: false,
        hops: 0,
        flow: 1,
        deadline_ms: None,
        affinity: None,
        hostname: None,
    }
}

/// Runs the test over each transport.
async fn local(test: impl AsyncFn(TransportKind)) {
    for transport in TRANSPORTS {
        let bounded = timeout(Duration::from_secs(60), test(transport));
        LocalSet::new().run_until(bounded).await.expect("the test ends in its time");
    }
}

#[tokio::test]
async fn two_connections_per_peer_and_a_flow_over_them() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        east.up(limits::PEER_CONNECTIONS).await;
        west.up(limits::PEER_CONNECTIONS).await;
        assert!(east.pool.is_connected(&west.id));
        assert!(!east.pool.is_connected(&east.id));

        let OpenedStream { mut send, mut recv, .. } =
            east.pool.open(&west.id).await.expect("opens");
        send.write_chunk(open_header().encode()).await.expect("writes");
        let (from, mut inbound_send, mut inbound_recv) = west.until(stream).await;
        assert_eq!(from, east.id);
        let start = header::read_first(&mut inbound_recv).await.expect("a header");
        assert_eq!(start, FirstHeader::Flow(open_header()));
        inbound_send.write_chunk(OpenResponse::Accepted.encode()).await.expect("writes");
        let answer = header::read_response(&mut recv).await.expect("an answer");
        assert_eq!(answer, OpenResponse::Accepted);

        // A dialled connection carries flows in both directions, and the second flow uses the other
        // connection.
        let second = east.pool.open(&west.id).await.expect("opens");
        let busy: Vec<usize> =
            east.pool.connections().iter().map(|member| member.streams).collect();
        assert_eq!(busy, [1, 1]);
        let back = west.pool.open(&east.id).await.expect("an accepted connection carries ours");
        drop((second, back));
    })
    .await;
}

#[tokio::test]
async fn health_reports_reach_current_and_future_peers() {
    local(async |transport| {
        let authority = Authority::new();
        let west = Gateway::start(transport, &authority, "west", "w1");
        west.pool.publish_report(report(&[2, 2]));
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);

        east.receives(&west.id, &report(&[2, 2])).await;
        west.pool.publish_report(report(&[1]));
        east.receives(&west.id, &report(&[1])).await;
    })
    .await;
}

#[tokio::test]
async fn a_peer_with_a_rejected_identity_cannot_connect() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west =
            Gateway::start_with(transport, &authority, "west", "w1", |cluster| cluster != "evil");
        let mut evil = Gateway::start(transport, &authority, "evil", "x1");
        evil.dial(&west);
        let reason = west.until(refused).await;
        assert!(matches!(reason, Error::Identity(_)), "{reason:?}");
        evil.until(|event| matches!(event, PoolEvent::DialFailed { .. }).then_some(())).await;
        assert_eq!(evil.pool.connections().len(), 0);
        assert!(matches!(evil.pool.open(&west.id).await, Err(OpenError::NotConnected(_))));
    })
    .await;
}

#[tokio::test]
async fn each_transport_dials_the_address_that_is_advertised_for_it() {
    local(async |transport| {
        let authority = Authority::new();
        let west = Gateway::start(transport, &authority, "west", "w1");
        let other = Gateway::start(transport, &authority, "west", "w2");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        let advertised = match transport {
            TransportKind::Quic => {
                GatewayAddress { tcp: Some(other.address()), ..west.advertised() }
            }
            TransportKind::Tcp => {
                GatewayAddress { tcp: Some(west.address()), ..other.advertised() }
            }
        };
        east.pool.set_peers(&BTreeMap::from([(west.id.clone(), advertised)]));
        east.up(1).await;
    })
    .await;
}

#[tokio::test]
async fn a_different_gateway_at_the_dialled_address_is_rejected() {
    local(async |transport| {
        let authority = Authority::new();
        let west = Gateway::start(transport, &authority, "west", "w2");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        let wanted = peer("west", "w1");
        east.pool.set_peers(&BTreeMap::from([(wanted.clone(), west.advertised())]));
        let reason = east.until(dial_failed).await;
        let Error::WrongPeer { expected, found } = reason else {
            panic!("{reason:?}");
        };
        assert_eq!((expected, found), (wanted, west.id));
    })
    .await;
}

#[tokio::test]
async fn renewal_opens_new_connections_and_drains_the_old_ones() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        west.up(2).await;
        let old: Vec<_> = east.pool.connections().iter().map(|member| member.connection).collect();
        let OpenedStream { mut send, mut recv, .. } =
            east.pool.open(&west.id).await.expect("opens");
        send.write_chunk("before".into()).await.expect("writes");
        let (_, mut inbound_send, mut inbound_recv) = west.until(stream).await;

        east.pool.renew_connections();
        east.up(2).await;
        // Of the two old connections, the idle one closes and the one with the flow stays open.
        east.until(|event| matches!(event, PoolEvent::Down { .. }).then_some(())).await;
        let fresh = east.pool.open(&west.id).await.expect("opens");
        assert!(!old.contains(&fresh.connection.id()));

        send.write_chunk(" and after".into()).await.expect("the old flow goes on");
        send.finish().expect("finishes");
        inbound_send.finish().expect("finishes");
        let mut all = Vec::new();
        while let Some(chunk) = inbound_recv.read_chunk().await.expect("reads") {
            all.extend_from_slice(&chunk);
        }
        assert_eq!(all, b"before and after");
        assert_eq!(recv.read_chunk().await.expect("an end"), None);
        drop((send, recv, inbound_send, inbound_recv));
        east.until(|event| matches!(event, PoolEvent::Down { .. }).then_some(())).await;
        assert!(east.pool.connections().iter().all(|m| !old.contains(&m.connection)));
    })
    .await;
}

#[tokio::test]
async fn drain_notifies_the_peer_and_waits_for_the_flows() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        west.up(2).await;
        let OpenedStream { mut send, mut recv, .. } =
            east.pool.open(&west.id).await.expect("opens");
        send.write_chunk("x".into()).await.expect("writes");
        let (_, mut inbound_send, inbound_recv) = west.until(stream).await;
        let draining = tokio::task::spawn_local({
            let pool = west.pool.clone();
            async move { pool.drain().await }
        });
        east.until(|event| matches!(event, PoolEvent::Draining { .. }).then_some(())).await;
        assert!(!draining.is_finished());
        inbound_send.write_chunk("the last word".into()).await.expect("writes");
        inbound_send.finish().expect("finishes");
        drop((inbound_send, inbound_recv));
        draining.await.expect("ends");
        west.pool.close("stopped").await;
        let word = recv.read_chunk().await.expect("nothing that was accepted is lost");
        assert_eq!(word, Some("the last word".into()));
    })
    .await;
}

#[tokio::test]
async fn a_gateway_that_comes_back_is_dialled_again() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        west.up(2).await;
        for report in west.pool.connections() {
            assert_eq!(report.peer, east.id);
        }
        let cut: Vec<TunnelConnection> = {
            let peers = west.pool.inner.peers.borrow();
            peers.values().flat_map(|p| &p.connections).map(|m| m.connection.clone()).collect()
        };
        cut.iter().for_each(|connection| connection.close("cut by the test"));
        let reason = east.until(down).await;
        // The pool may close a connection to a departed peer before it reads the peer's close
        // reason.
        let cut = ConnectionLost::ClosedByPeer("cut by the test".into());
        assert!(reason == cut || reason == ConnectionLost::ClosedLocally, "{reason:?}");
        east.up(2).await;
        assert!(east.pool.is_connected(&west.id));
    })
    .await;
}

#[tokio::test]
async fn a_peer_is_suspect_until_it_replies() {
    local(async |transport| {
        let authority = Authority::new();
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        east.dial(&west);
        east.up(2).await;
        west.up(2).await;
        assert_eq!(east.pool.suspects(), []);
        east.pool.mark_suspect(&west.id);
        assert_eq!(east.pool.suspects(), [west.id.clone()]);
        // An acknowledgement or a pong clears the suspicion.
        until("no suspect", || east.pool.suspects().is_empty()).await;
    })
    .await;
}

#[tokio::test]
async fn flows_wait_for_the_redial_while_the_remaining_connections_are_suspect() {
    local(async |transport| {
        for is_suspect in [false, true] {
            let authority = Authority::new();
            let mut east = Gateway::start(transport, &authority, "east", "e1");
            let west = Gateway::start(transport, &authority, "west", "w1");
            east.dial(&west);
            east.up(2).await;
            if is_suspect {
                east.pool.mark_suspect(&west.id);
            }
            let first = east.pool.best_connection(&west.id).expect("connected");
            let reason = ConnectionLost::IdleTimeout(Duration::from_secs(60));
            east.pool.remove_connection(&west.id, &first, Some(&reason));
            assert!(east.pool.is_connected(&west.id));
            assert_eq!(east.pool.reconnect_deadline().is_some(), is_suspect);
        }
    })
    .await;
}

#[tokio::test]
async fn a_bulk_flow_migrates_away_from_small_flows_without_loss_or_duplication() {
    local(async |transport| {
        let (mut east, mut west, _small, mut flow) = crowded_flow(transport).await;
        let OpenedStream { send, recv, connection } = &mut flow.outbound;
        for (send, recv) in [(&mut flow.inbound.0, recv), (send, &mut flow.inbound.1)] {
            let both = async { tokio::join!(send_until_moved(send), read_numbers(recv)) };
            let (sent, received) = tokio::select! {
                both = both => both,
                () = take_rests(&mut east) => unreachable!("they go on coming"),
                () = take_rests(&mut west) => unreachable!("they go on coming"),
            };
            assert_eq!(received, sent);
            assert!(recv.has_migrated());
        }
        assert_eq!(connection.load().bulk(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_reset_after_a_migration_reaches_a_reader_that_has_stalled_before_it() {
    local(async |transport| {
        let (_east, mut west, _small, mut flow) = crowded_flow(transport).await;
        let (send, recv) = (&mut flow.outbound.send, &mut flow.inbound.1);
        let sending = async {
            while !send.has_migrated() {
                send.write_chunk(vec![0; 32_768].into()).await.expect("writes");
            }
        };
        let reading = async { while recv.read_chunk().await.expect("reads").is_some() {} };
        tokio::select! {
            () = sending => {}
            () = reading => unreachable!("the flow has no end"),
            () = take_rests(&mut west) => unreachable!("they go on coming"),
        }
        send.reset(ResetCode::Reset);
        assert!(matches!(recv.reset_by_peer().await, StreamError::Reset(ResetCode::Reset)));
        assert!(!recv.has_migrated());
    })
    .await;
}

#[tokio::test]
async fn a_lone_bulk_flow_does_not_migrate_and_new_flows_avoid_its_connection() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        west.up(2).await;
        let mut flow = open_flow(&east, &mut west).await;
        let OpenedStream { recv, connection, .. } = &mut flow.outbound;
        let chunk = Bytes::from(vec![0; 64 * 1024]);
        let writes = async { while flow.inbound.0.write_chunk(chunk.clone()).await.is_ok() {} };
        let reads = async {
            while connection.load().bulk() == 0 {
                recv.read_chunk().await.expect("reads");
            }
        };
        tokio::select! {
            () = reads => {}
            () = writes => unreachable!("nobody stops it"),
        }
        for _ in 0..3 {
            let next = open_flow(&east, &mut west).await;
            assert_ne!(next.outbound.connection.id(), connection.id());
        }
        assert!(!flow.inbound.0.has_migrated());
    })
    .await;
}

#[tokio::test]
async fn a_cancelled_dial_keeps_the_flows_that_the_peer_has_opened() {
    local(async |transport| {
        let authority = Authority::new();
        let mut west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        // The accepting side receives the hello first and uses the connection immediately.
        west.up(1).await;
        east.pool.set_peers(&BTreeMap::new());
        let mut opened = west.pool.open(&east.id).await.expect("connected");
        opened.send.write_chunk("POST".into()).await.expect("writes");
        let (_, mut send, recv) = east.until(stream).await;
        send.write_chunk("done".into()).await.expect("writes");
        assert_eq!(opened.recv.read_chunk().await.expect("reads"), Some("done".into()));
        let OpenedStream { send: inbound_send, recv: inbound_recv, connection } = opened;
        drop((send, recv, inbound_send, inbound_recv));
        connection.closed().await;
    })
    .await;
}

#[tokio::test]
async fn all_connections_of_a_peer_end_together_unless_one_has_a_valid_certificate() {
    local(async |transport| {
        let authority = Authority::new();
        let west = Gateway::start(transport, &authority, "west", "w1");
        let mut east = Gateway::start(transport, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        let open = || {
            let peers = east.pool.inner.peers.borrow();
            peers[&west.id].connections.iter().filter(|member| member.is_usable()).count()
        };
        let is_first = Cell::new(true);
        east.pool.close_expired(|_| is_first.replace(false));
        assert_eq!(open(), 2);
        east.pool.close_expired(|_| true);
        assert_eq!(open(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_quic_connection_that_had_many_streams_is_replaced_when_it_is_idle() {
    once(async {
        let authority = Authority::new();
        let west = Gateway::start(TransportMode::Quic, &authority, "west", "w1");
        let mut east = Gateway::start(TransportMode::Quic, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        let connection = east.pool.open(&west.id).await.expect("connected").connection;
        let halves = (0..limits::TUNNEL_REPLACE_HALVES_MIN).map(|_| connection.open());
        drop(futures::future::join_all(halves).await);
        east.up(1).await;
        connection.load().retired().await;
        assert!(east.pool.is_connected(&west.id));
    })
    .await;
}

#[tokio::test]
async fn only_a_peer_of_version_2_keeps_the_large_stream_window() {
    once(async {
        let versions = [(TunnelVersion::V1, 4 << 20), (TunnelVersion::V2, 16 << 20)];
        for ((version, window), is_dialled) in versions.iter().flat_map(|it| [(it, true), (it, false)]) {
            let authority = Authority::new();
            let east = Gateway::start(TransportMode::Quic, &authority, "east", "e1");
            let mut options = TunnelOptions::new(([127, 0, 0, 1], 0).into());
            (options.transports, options.quic.version_max) = (TransportMode::Quic, *version);
            let west = TunnelEndpoint::bind(&options, &authority.tls("w1.west.rialto"));
            let west = Gateway::start_on(west.expect("binds"), peer("west", "w1"), |_| true, None);
            match is_dialled {
                true => east.dial(&west),
                false => west.dial(&east),
            }
            let has_window = |pooled: &PeerConnection| {
                matches!(&pooled.connection.0, ByTransport::Quic(it) if it.stream_window() == *window)
            };
            until("two connections with the expected window", || {
                let peers = east.pool.inner.peers.borrow();
                let all = peers.get(&west.id).map_or(&[][..], |it| &it.connections);
                all.len() == 2 && all.iter().all(has_window)
            })
            .await;
        }
    })
    .await;
}

/// Both ends of a flow.
struct Both {
    outbound: OpenedStream,
    inbound: (SendStream, RecvStream),
}

async fn open_flow(outbound: &Gateway, inbound: &mut Gateway) -> Both {
    let mut opened = outbound.pool.open(&inbound.id).await.expect("connected");
    opened.send.write_chunk(open_header().encode()).await.expect("writes");
    let (_, send, mut recv) = inbound.until(stream).await;
    header::read_first(&mut recv).await.expect("a header");
    Both { outbound: opened, inbound: (send, recv) }
}

/// East, west, and two flows that share a connection while another one is empty.
async fn crowded_flow(transport: TransportKind) -> (Gateway, Gateway, Both, Both) {
    let authority = Authority::new();
    let mut west = Gateway::start(transport, &authority, "west", "w1");
    let mut east = Gateway::start(transport, &authority, "east", "e1");
    east.dial(&west);
    east.up(2).await;
    west.up(2).await;
    let small = open_flow(&east, &mut west).await;
    let elsewhere = open_flow(&east, &mut west).await;
    let flow = open_flow(&east, &mut west).await;
    assert_eq!(flow.outbound.connection.id(), small.outbound.connection.id());
    let empty = elsewhere.outbound.connection.clone();
    drop(elsewhere);
    empty.load().idle().await;
    (east, west, small, flow)
}

/// Accepts migrated flows, as the owner of a pool does.
async fn take_rests(gateway: &mut Gateway) {
    loop {
        let (peer, send, mut recv) = gateway.until(stream).await;
        let start = header::read_first(&mut recv).await.expect("a header");
        let FirstHeader::Migration(rest) = start else { panic!("no flow was opened: {start:?}") };
        gateway.pool.accept_migration(&peer, rest, send, recv).await;
    }
}

/// Sends numbers until some have gone over another connection. Returns how many it sent.
async fn send_until_moved(send: &mut SendStream) -> u64 {
    let mut count = 0;
    let mut left = 10;
    while left > 0 {
        let numbers: Vec<u8> = (count..count + 4_096).flat_map(u64::to_be_bytes).collect();
        send.write_chunk(numbers.into()).await.expect("writes");
        count += 4_096;
        left -= u32::from(send.has_migrated());
    }
    send.finish().expect("finishes");
    count
}

/// Counts the numbers, which must come in order.
async fn read_numbers(recv: &mut RecvStream) -> u64 {
    let mut bytes = bytes::BytesMut::new();
    let mut count = 0;
    while let Some(chunk) = recv.read_chunk().await.expect("reads") {
        bytes.extend_from_slice(&chunk);
        while let Some((number, _)) = bytes.split_first_chunk::<8>() {
            assert_eq!(u64::from_be_bytes(*number), count);
            bytes::Buf::advance(&mut bytes, 8);
            count += 1;
        }
    }
    assert!(bytes.is_empty());
    count
}

/// Runs a test in which the transports are not the same for all.
async fn once(test: impl Future<Output = ()>) {
    let bounded = timeout(Duration::from_secs(60), test);
    LocalSet::new().run_until(bounded).await.expect("the test ends in its time");
}

/// Simulates a short round trip to every peer, because loopback is not fast enough on a busy
/// machine.
fn be_outbound(gateway: &Gateway) {
    let path = PathSample { round_trip: Duration::from_micros(100), sent: 1_000, lost: 0 };
    let now = std::time::Instant::now();
    for peer in gateway.pool.inner.peers.borrow_mut().values_mut() {
        while peer.preference.transport() == TransportKind::Quic {
            peer.preference.evaluate(path, now);
        }
    }
}

fn carried(gateway: &Gateway) -> Vec<(TransportKind, String)> {
    let members = gateway.pool.connections();
    members.iter().map(|member| (member.transport, member.preferred.to_string())).collect()
}

/// Exchanges one request and response on a new flow. Returns the transport that was used.
async fn ask(outbound: &Gateway, inbound: &mut Gateway) -> TransportKind {
    let OpenedStream { mut send, mut recv, connection } =
        outbound.pool.open(&inbound.id).await.expect("connected");
    send.write_chunk("question".into()).await.expect("writes");
    let (_, mut inbound_send, mut inbound_recv) = inbound.until(stream).await;
    assert_eq!(inbound_recv.read_chunk().await.expect("reads"), Some("question".into()));
    inbound_send.write_chunk("answer".into()).await.expect("writes");
    inbound_send.finish().expect("finishes");
    assert_eq!(recv.read_chunk().await.expect("reads"), Some("answer".into()));
    connection.transport()
}

#[tokio::test]
async fn tcp_is_used_when_udp_gets_no_response() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportMode::Tcp, &authority, "west", "w1");
        let mut east = Gateway::start(TransportMode::Auto, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        assert_eq!(ask(&east, &mut west).await, TransportKind::Tcp);
        let blocked = (TransportKind::Tcp, "tcp (udp blocked)".to_owned());
        assert_eq!(carried(&east), [blocked.clone(), blocked]);
    })
    .await;
}

#[tokio::test]
async fn small_flows_share_one_connection_only_on_a_short_path() {
    once(async {
        for (mode, shares) in [(TransportMode::Auto, true), (TransportKind::Tcp.into(), false)] {
            let authority = Authority::new();
            let west = Gateway::start(mode, &authority, "west", "w1");
            let mut east = Gateway::start(mode, &authority, "east", "e1");
            east.dial(&west);
            east.up(2).await;
            if shares {
                be_outbound(&east);
            }
            let has_both = || {
                let peers = east.pool.inner.peers.borrow();
                let usable = peers[&west.id].connections.iter().filter(|it| it.is_usable());
                usable.filter(|it| it.connection.transport() == TransportKind::Tcp).count() == 2
            };
            until("two TCP connections", has_both).await;
            let first = east.pool.open(&west.id).await.expect("opens");
            let second = east.pool.open(&west.id).await.expect("opens");
            assert_eq!(first.connection.id() == second.connection.id(), shares);
        }
    })
    .await;
}

#[tokio::test]
async fn on_a_short_path_new_flows_use_tcp_and_existing_flows_continue() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportMode::Auto, &authority, "west", "w1");
        let mut east = Gateway::start(TransportMode::Auto, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        let OpenedStream { mut send, recv, connection } =
            east.pool.open(&west.id).await.expect("opens");
        send.write_chunk("before".into()).await.expect("writes");
        let (_, inbound_send, mut inbound_recv) = west.until(stream).await;
        be_outbound(&east);
        until_async("TCP", async || ask(&east, &mut west).await == TransportKind::Tcp).await;
        send.write_chunk(" and after".into()).await.expect("the old flow goes on");
        send.finish().expect("finishes");
        let mut all = Vec::new();
        while let Some(chunk) = inbound_recv.read_chunk().await.expect("reads") {
            all.extend_from_slice(&chunk);
        }
        assert_eq!(all, b"before and after");
        let text = format!("w1 at {}: Up", west.address());
        let mut steps = [ExplainStep { stage: "gateway".into(), text }];
        east.pool.explain_transports(&mut steps);
        assert!(steps[0].text.contains(": Up, by tcp ("), "{steps:?}");
        drop((send, recv, inbound_send, inbound_recv));
        // Connections that are no longer needed are closed.
        connection.closed().await;
        while carried(&east).iter().any(|(transport, _)| *transport == TransportKind::Quic) {
            east.until(down).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_busy_flow_follows_a_switch_to_tcp_without_loss_or_duplication() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportMode::Auto, &authority, "west", "w1");
        let mut east = Gateway::start(TransportMode::Auto, &authority, "east", "e1");
        east.dial(&west);
        east.up(1).await;
        let mut flow = open_flow(&east, &mut west).await;
        let OpenedStream { send, recv, connection } = &mut flow.outbound;
        assert_eq!(connection.transport(), TransportKind::Quic);
        be_outbound(&east);
        until_async("only TCP for new flows", async || {
            [&east, &west].iter().all(|gateway| {
                let peers = gateway.pool.inner.peers.borrow();
                let mut all = peers.values().flat_map(|peer| &peer.connections);
                all.all(|it| !it.is_usable() || it.connection.transport() == TransportKind::Tcp)
            })
        })
        .await;
        for (send, recv) in [(&mut flow.inbound.0, recv), (send, &mut flow.inbound.1)] {
            let both = async { tokio::join!(send_until_moved(send), read_numbers(recv)) };
            let (sent, received) = tokio::select! {
                both = both => both,
                () = take_rests(&mut east) => unreachable!("they go on coming"),
                () = take_rests(&mut west) => unreachable!("they go on coming"),
            };
            assert_eq!(received, sent);
        }
        connection.closed().await;
    })
    .await;
}

#[tokio::test]
async fn a_failed_tcp_dial_to_an_older_gateway_keeps_its_quic_connections() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportMode::Quic, &authority, "west", "w1");
        let mut east = Gateway::start(TransportMode::Auto, &authority, "east", "e1");
        east.dial(&west);
        east.up(2).await;
        let before: Vec<_> =
            east.pool.connections().iter().map(|member| member.connection).collect();
        be_outbound(&east);
        let reason = east.until(dial_failed).await;
        assert!(matches!(reason, Error::Dial(_)), "{reason:?}");
        assert_eq!(ask(&east, &mut west).await, TransportKind::Quic);
        let after: Vec<_> =
            east.pool.connections().iter().map(|member| member.connection).collect();
        assert_eq!(before, after);
        assert!(carried(&east)[0].1.starts_with("quic "), "{:?}", carried(&east));
    })
    .await;
}
