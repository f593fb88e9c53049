use super::*;
use crate::limits;

#[tokio::test(start_paused = true)]
async fn an_unresponsive_peer_is_detected_while_requests_are_pending() {
    let (outbound, inbound) = tokio::io::duplex(4_096);
    let (client, server) =
        tokio::join!(h2::client::handshake(outbound), h2::server::handshake(inbound));
    let (_requests, mut client) = client.expect("begun");
    let mut server = server.expect("begun");
    let busy = Cell::new(1);
    let long = 3 * limits::HTTP2_PING_INTERVAL + limits::HTTP2_PING_TIME_MAX;
    let config = Http2Config::default();
    let is_reading = Cell::new(true);
    let reads = Cell::new(0);
    let signs_of_life = || reads.replace(reads.get() + u64::from(is_reading.get()));
    let mut unanswered = Box::pin(timed_out(client.ping_pong(), &config, &busy, signs_of_life));
    tokio::spawn(client);
    tokio::select! {
        _ = server.accept() => panic!("nothing is asked"),
        found = timeout(long, &mut unanswered) => found.expect_err("it answers"),
    };
    busy.set(0);
    timeout(long, &mut unanswered).await.expect_err("nobody waits for it");
    busy.set(1);
    timeout(long, &mut unanswered).await.expect_err("the ping waits behind data that is read");
    is_reading.set(false);
    timeout(long, unanswered).await.expect("found");
}
