//! An HTTP/1.1 client that disconnects releases its request immediately. A client that half-closes
//! is still served.

use tokio::sync::mpsc;

use super::*;

#[tokio::test]
async fn a_client_disconnect_reaches_the_service_and_is_not_retried() {
    local(async {
        for cluster in ["east", "west"] {
            let (events, mut seen) = mpsc::channel(4);
            let silent = Origin::start(move |mut stream| {
                let events = events.clone();
                async move {
                    read_request(&mut stream).await.expect("a request");
                    events.try_send("asked").expect("the test waits");
                    let _ = read_all(&mut stream).await;
                    events.try_send("closed").expect("the test waits");
                }
            });
            let mut world = World::of(&[]);
            world.serve(cluster, &silent.await);
            world.start().await;
            for _ in 0..6 {
                let mut client = Client::of(&world).await;
                client.send(GET).await;
                assert_eq!(seen.recv().await, Some("asked"));
                drop(client);
                assert_eq!(seen.recv().await, Some("closed"));
            }
            assert_eq!(world.gateways[cluster].metrics.ejections.get(), 0, "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_that_half_closes_gets_all_its_responses() {
    local(async {
        for cluster in ["east", "west"] {
            let server = Server::start(|request| text(&request)).await;
            let world = World::with(&[(cluster, &server)]).await;
            let mut client = Client::of(&world).await;
            client.send(&format!("{GET}{POST}")).await;
            client.stream.shutdown().await.expect("half-closes");
            let all = read_all(&mut client.stream).await.expect("an end");
            assert_eq!(String::from_utf8_lossy(&all), text(GET) + &text(POST), "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_that_sends_more_after_its_last_request_is_not_reset() {
    local(async {
        let server = Server::start(|_| text("done")).await;
        let world = World::with(&[("west", &server)]).await;
        let mut client = Client::of(&world).await;
        client.send(&format!("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n{GET}")).await;
        assert!(read_all(&mut client.stream).await.expect("an end").ends_with(b"done"));
        // More than the socket buffers hold, so the gateway must still be reading.
        client.stream.write_all(&vec![0; 16 << 20]).await.expect("no reset");
    })
    .await;
}

#[tokio::test]
async fn a_close_delimited_response_that_outlasts_the_drain_is_reset() {
    local(async {
        for cluster in ["east", "west"] {
            let (origin, _) = super::policies::stalling("HTTP/1.0 200 OK\r\n\r\nbegun").await;
            let mut world = World::of(&[]);
            world.serve(cluster, &origin);
            world.start().await;
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            client.head().await;
            let gateway = world.gateways.get_mut("east").expect("there");
            gateway.stop_within(Duration::ZERO).await.expect("stops");
            assert!(read_all(&mut client.stream).await.is_err(), "a FIN: {cluster}");
        }
    })
    .await;
}
