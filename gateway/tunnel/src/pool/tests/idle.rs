//! Connections that carry no data.

use super::*;
use crate::message::{self, ControlReader};

impl Gateway {
    fn pooled(&self) -> Vec<TunnelConnection> {
        let peers = self.pool.inner.peers.borrow();
        peers.values().flat_map(|peer| &peer.connections).map(|it| it.connection.clone()).collect()
    }

    async fn rests(&self) {
        let is_resting = |it: &TunnelConnection| it.liveness().is_resting();
        until("all connections' rest", || self.pooled().iter().all(is_resting)).await;
    }
}

async fn resting_pair(transport: TransportKind) -> (Gateway, Gateway) {
    let authority = Authority::new();
    let mut east = Gateway::start(transport, &authority, "east", "a");
    let mut west = Gateway::start(transport, &authority, "west", "b");
    east.dial(&west);
    east.up(2).await;
    west.up(2).await;
    east.rests().await;
    west.rests().await;
    (east, west)
}

#[tokio::test]
async fn one_connection_notices_a_failure_for_all_that_rest() {
    local(async |transport| {
        let (east, west) = resting_pair(transport).await;
        west.pool.endpoint().freeze();
        let longest = |has_flows| {
            east.pooled().iter().filter_map(|it| it.liveness().resting_interval(has_flows)).max()
        };
        assert_eq!(longest(true), Some(Duration::from_secs(10)));
        assert!(longest(false) >= Some(Duration::from_secs(25)));
        // Both stall together, although one of them pings only every 25 s or more.
        let pooled = east.pooled();
        let [first, second] = [0, 1].map(|index| Box::pin(pooled[index].stalled()));
        let later = futures::future::select(first, second).await.factor_first().1;
        timeout(Duration::from_secs(5), later).await.expect("the other one has woken");
        until("the peer is avoided", || east.pool.suspects().contains(&west.id)).await;
    })
    .await;
}

#[tokio::test]
async fn a_flow_wakes_both_ends_of_its_connection_and_they_rest_again_while_it_is_open() {
    local(async |transport| {
        let (east, mut west) = resting_pair(transport).await;
        let mut opened = east.pool.open(&west.id).await.expect("opens");
        opened.send.write_chunk("first".into()).await.expect("writes");
        let (_, _send, mut recv) = west.until(stream).await;
        assert_eq!(recv.read_chunk().await.expect("reads").expect("data"), "first");
        let is_awake = |it: &TunnelConnection| !it.liveness().is_resting();
        assert!(is_awake(&opened.connection) && west.pooled().iter().any(is_awake));

        east.rests().await;
        west.rests().await;
        opened.send.write_chunk("second".into()).await.expect("writes");
        assert_eq!(recv.read_chunk().await.expect("reads").expect("data"), "second");
    })
    .await;
}

#[tokio::test]
async fn an_unused_peer_is_confirmed_only_by_a_new_reply() {
    local(async |transport| {
        let (east, west) = resting_pair(transport).await;
        let connection = east.pooled()[1].clone();
        until("the last reply's expiry", || !connection.is_confirmed()).await;
        until_async("a reply", async || connection.confirm().await).await;
        assert!(connection.is_confirmed());

        east.rests().await;
        until("the last reply's expiry", || !connection.is_confirmed()).await;
        west.pool.endpoint().freeze();
        assert!(!connection.confirm().await);
    })
    .await;
}

/// Connects to `gateway` as a peer of this format, and returns what that sends on the connection.
async fn connect_as(
    format: Format,
    peer: &TunnelEndpoint,
    gateway: &Gateway,
) -> (TunnelConnection, SendStream, ControlReader) {
    let name = "west.rialto";
    let dialled = peer.dial(TransportKind::Tcp, gateway.address(), name).await;
    let connection = dialled.expect("connects");
    let gateway = "a".parse().expect("valid");
    let process = (format >= Format::TENTH).then_some(1);
    let hello = PeerMessage::Hello { gateway, format, place: None, start: None, process };
    let mut control = connection.open_control().await.expect("opens");
    message::write(&mut control, &hello).await.expect("sent");
    let mut reader = ControlReader::new(connection.accept_control().await.expect("accepts"));
    assert!(matches!(reader.next().await, Ok(Some(PeerMessage::Hello { .. }))));
    (connection, control, reader)
}

async fn next_health(reader: &mut ControlReader) -> HealthDelta {
    loop {
        let message = reader.next().await.expect("valid").expect("open");
        if let PeerMessage::Health { delta, .. } = message {
            return delta;
        }
        assert_eq!(message, PeerMessage::Wake);
    }
}

#[tokio::test]
async fn one_connection_carries_the_changes_of_a_report_and_the_next_takes_over() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportKind::Tcp, &authority, "west", "b");
        let east = endpoint(TransportKind::Tcp, &authority.tls("a.east.rialto"));
        let reports = [[1, 1], [1, 2], [0, 2]].map(|it| report(&it));
        let empty = HealthReport::default();
        west.pool.publish_report(reports[0].clone());
        let (first, _control, mut on_first) = connect_as(Format::TENTH, &east, &west).await;
        assert_eq!(next_health(&mut on_first).await, reports[0].delta_from(&empty));
        let (_second, _control, mut on_second) = connect_as(Format::TENTH, &east, &west).await;
        west.up(2).await;

        west.pool.publish_report(reports[1].clone());
        assert_eq!(next_health(&mut on_first).await, reports[1].delta_from(&reports[0]));
        west.pool.publish_report(reports[2].clone());
        assert_eq!(next_health(&mut on_first).await, reports[2].delta_from(&reports[1]));
        first.close("test");
        assert_eq!(next_health(&mut on_second).await, reports[2].delta_from(&empty));
    })
    .await;
}

#[tokio::test]
async fn a_missed_reply_is_reported_to_the_peer_on_every_connection() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportKind::Tcp, &authority, "west", "b");
        let tls = authority.tls("a.east.rialto");
        let [working, failing] = [(); 2].map(|()| endpoint(TransportKind::Tcp, &tls));
        let (_working, _control, mut reader) = connect_as(Format::TENTH, &working, &west).await;
        let _failing = connect_as(Format::TENTH, &failing, &west).await;
        west.up(2).await;
        failing.freeze();
        west.pool.mark_suspect(&peer("east", "a"));
        assert_eq!(reader.next().await.expect("valid"), Some(PeerMessage::Wake));
    })
    .await;
}

#[tokio::test]
async fn a_peer_of_format_9_exchanges_whole_summaries_on_a_connection_that_never_rests() {
    once(async {
        let authority = Authority::new();
        let mut west = Gateway::start(TransportKind::Tcp, &authority, "west", "b");
        let east = endpoint(TransportKind::Tcp, &authority.tls("a.east.rialto"));
        let services: Vec<_> = report(&[1, 2]).summaries().cloned().collect();
        west.pool.publish_report(report(&[1, 2]));
        let (_connection, mut control, mut reader) = connect_as(Format::NINTH, &east, &west).await;
        let summary = PeerMessage::Summary { services };
        let repeated = std::iter::repeat_n(PeerMessage::SameSummary, 4);
        let first = [summary.clone(), PeerMessage::Dead { ports: Vec::new() }];
        for expected in first.into_iter().chain(repeated) {
            assert_eq!(reader.next().await.expect("valid"), Some(expected));
        }
        assert!(!west.pooled()[0].liveness().is_resting());

        message::write(&mut control, &summary).await.expect("sent");
        west.receives(&peer("east", "a"), &report(&[1, 2])).await;
    })
    .await;
}

#[tokio::test]
async fn the_process_that_serves_speaks_for_a_gateway_during_a_reload() {
    once(async {
        let authority = Authority::new();
        let [old, new] =
            [(); 2].map(|()| Gateway::start(TransportKind::Tcp, &authority, "west", "b"));
        let mut east = Gateway::start(TransportKind::Tcp, &authority, "east", "a");
        new.pool.publish_report(report(&[2]));
        new.dial(&east);
        east.receives(&new.id, &report(&[2])).await;
        let published = rialto_wire::identity::now().unix_ms;
        until("a later version", || rialto_wire::identity::now().unix_ms > published).await;
        old.pool.publish_report(report(&[0]));
        old.dial(&east);
        east.receives(&old.id, &report(&[0])).await;

        old.pool.announce_replaced();
        east.receives(&new.id, &report(&[2])).await;
    })
    .await;
}
