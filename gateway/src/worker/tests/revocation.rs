//! Open connections that a new snapshot forbids.

use super::*;

async fn echoes(client: &mut TcpStream) -> std::io::Result<u8> {
    client.write_all(b"1").await?;
    client.read_u8().await
}

#[tokio::test]
async fn only_a_deny_or_a_removed_export_resets_open_connections() {
    local(async {
        let deny: fn(&mut World, &'static str) =
            |world, _| world.allow("spiffe://east.rialto/ns/books/sa/someone-else");
        for (cluster, forbid) in
            [("east", deny), ("west", deny), ("east", World::unserve), ("west", World::unserve)]
        {
            let mut world = World::new(&["east", "west"]);
            let echo = Origin::echo().await;
            world.serve(cluster, &echo);
            world.start().await;
            let mut client = world.connect("east").await;
            echoes(&mut client).await.expect("served");
            world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            world.apply();
            echoes(&mut client).await.expect("still allowed");

            forbid(&mut world, cluster);
            world.apply();
            let error = client.read_u8().await.expect_err("closed without another byte");
            assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{cluster}");
        }
    })
    .await;
}
