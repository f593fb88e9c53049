//! A client's first bytes arrive exactly once or not at all, unless they are a TLS ClientHello.

use super::*;

/// The shortest record that looks like a ClientHello.
const CLIENT_HELLO: &[u8] = &[22, 3, 1, 0, 6, 1, 0, 0, 2, 3, 3];

#[tokio::test]
async fn early_bytes_arrive_once_also_after_a_refusal() {
    local(async {
        let (west, vms) = (Origin::echo().await, Origin::echo().await);
        let world = start(&west, &vms).await;
        for size in [0, 1, limits::EARLY_DATA_BYTES_MAX, limits::EARLY_DATA_BYTES_MAX + 1] {
            let sent: Vec<u8> = (0..251).cycle().take(size).collect();
            assert_eq!(exchange(&world, &sent).await.expect("served"), sent);
        }
        west.task.abort();
        until("a closed listener", || west.task.is_finished()).await;
        assert_eq!(exchange(&world, b"once").await.expect("served"), b"once");
        let reason = ReasonLabel { reason: "connect_failed" };
        assert_eq!(world.gateways["east"].metrics.retries.get_or_create(&reason).get(), 1);
    })
    .await;
}

#[tokio::test]
async fn only_a_connection_that_has_sent_nothing_fails_over_from_a_dead_gateway() {
    local(async {
        let (west, vms) = (Origin::saying("west").await, Origin::saying("vms").await);
        let mut world = start(&west, &vms).await;
        world.gateways.get_mut("west").expect("there").halt();
        let (early, silent) = tokio::join!(exchange(&world, b"at most once"), world.ask("east"));
        assert_eq!(early.expect_err("not retried").kind(), std::io::ErrorKind::ConnectionReset);
        assert_eq!(silent.expect("served"), b"vms");
    })
    .await;
}

#[tokio::test]
async fn by_default_application_data_is_not_sent_early_and_fails_over() {
    local(async {
        let ((west, mut received), vms) = (recorder().await, Origin::echo().await);
        let world = start_without_replies_from_west(&west, &vms).await;
        assert_eq!(exchange(&world, b"once").await.expect("served"), b"once");
        assert_eq!(received.recv().await.expect("connected"), b"");
    })
    .await;
}

#[tokio::test]
async fn a_client_hello_is_sent_early_without_what_follows_and_still_fails_over() {
    local(async {
        let ((west, mut received), vms) = (recorder().await, Origin::echo().await);
        let world = start_without_replies_from_west(&west, &vms).await;
        let sent = [CLIENT_HELLO, b"0-RTT data"].concat();
        assert_eq!(exchange(&world, &sent).await.expect("served"), sent);
        assert_eq!(received.recv().await.expect("connected"), CLIENT_HELLO);
    })
    .await;
}

/// Reports what each connection has delivered when it ends.
async fn recorder() -> (Origin, mpsc::Receiver<Vec<u8>>) {
    let (report, received) = mpsc::channel(1);
    let origin = Origin::start(move |mut stream| {
        let report = report.clone();
        async move {
            let mut bytes = Vec::new();
            // The connection ends with a reset.
            let _ = stream.read_to_end(&mut bytes).await;
            let _ = report.send(bytes).await;
        }
    });
    (origin.await, received)
}

async fn start_without_replies_from_west(west: &Origin, vms: &Origin) -> World {
    let mut world = World::new(&["east", "west", "vms"]);
    let blocked = long_path::BlockedDirection::default();
    (world.long_path, world.transports) = (Some(Rc::clone(&blocked)), TransportMode::Quic);
    world.serve("west", west);
    world.serve("vms", vms);
    world.order = vec![name("west"), name("vms")];
    world.start().await;
    let bound = |cluster| world.gateways[cluster].worker.shared.pool.endpoint().local_address();
    blocked.set(Some((bound("west").expect("bound"), bound("east").expect("bound"))));
    world
}

async fn start(west: &Origin, vms: &Origin) -> World {
    let mut world = World::new(&["east", "west", "vms"]);
    world.sends_early_data = true;
    world.serve("west", west);
    world.serve("vms", vms);
    world.order = vec![name("west"), name("vms")];
    world.start().await;
    world
}

async fn exchange(world: &World, bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut client = world.connect("east").await;
    client.write_all(bytes).await?;
    client.shutdown().await?;
    read_all(&mut client).await
}
