//! With `tunnel.earlyData`, a client's first bytes arrive exactly once or not at all.

use super::*;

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
