//! Callers share connections to an endpoint, and none of them can harm the others' calls.

use std::cell::Cell;

use futures::future::join_all;

use super::*;

/// Sends response headers immediately, and the path as the body once the request has ended. `/drip`
/// gets a full window of single bytes instead. Also returns the number of accepted connections.
async fn watching() -> (Origin, Rc<Cell<usize>>) {
    let connections = Rc::new(Cell::new(0));
    let counted = Rc::clone(&connections);
    let serve = async |mut request: Request<RecvStream>, mut respond: SendResponse<Bytes>| {
        let Ok(mut stream) = respond.send_response(Response::new(()), false) else { return };
        let path = request.uri().path().to_owned();
        if path == "/drip" {
            (0..70_000).for_each(|_| stream.send_data("x".into(), false).expect("open"));
        }
        while let Some(Ok(_)) = request.body_mut().data().await {}
        let _ = stream.send_data(path.into(), true);
    };
    let origin = Origin::start(move |stream| {
        counted.update(|count| count + 1);
        async move {
            tokio::task::spawn_local(async move {
                let mut connection = h2::server::handshake(stream).await.expect("HTTP/2");
                while let Some(Ok((request, respond))) = connection.accept().await {
                    tokio::task::spawn_local(serve(request, respond));
                }
            });
        }
    });
    (origin.await, connections)
}

async fn watch(caller: &Caller, path: &str) -> (RecvStream, SendStream<Bytes>) {
    let (response, stream) = caller.begin(grpc(path)).await;
    (response.await.expect("a head").into_body(), stream)
}

async fn finish((mut body, mut stream): (RecvStream, SendStream<Bytes>)) -> String {
    stream.send_data(Bytes::new(), true).expect("open");
    read_content(&mut body).await
}

#[tokio::test]
async fn a_thousand_streams_share_a_few_connections_and_are_cancelled_together() {
    local(async {
        let (origin, connections) = watching().await;
        let world = world(AppProtocol::Http2, "east", &[origin]).await;
        let caller = Caller::of(&world).await;
        let other = Caller::of(&world).await;
        let bystander = watch(&other, "/bystander").await;
        let watches = join_all((0..1_000).map(|_| watch(&caller, "/watch"))).await;
        assert!(connections.get() <= 20, "{}", connections.get());
        drop(watches);
        assert_eq!(finish(watch(&caller, "/next").await).await, "/next");
        assert_eq!(finish(bystander).await, "/bystander");
    })
    .await;
}

#[tokio::test]
async fn a_connection_with_many_cancelled_streams_takes_no_new_ones() {
    local(async {
        let (origin, connections) = watching().await;
        let world = world(AppProtocol::Http2, "east", &[origin]).await;
        let caller = Caller::of(&world).await;
        let bystander = watch(&caller, "/bystander").await;
        for _ in 0..crate::limits::HTTP2_UPSTREAM_CANCELS_MAX + 10 {
            drop(watch(&caller, "/cancelled").await);
        }
        assert_eq!(connections.get(), 2);
        assert_eq!(finish(bystander).await, "/bystander");
    })
    .await;
}

#[tokio::test]
async fn tiny_unread_messages_close_no_connection_and_all_arrive() {
    local(async {
        let (origin, connections) = watching().await;
        let world = world(AppProtocol::Http2, "east", &[origin]).await;
        let caller = Caller::of(&world).await;
        let other = Caller::of(&world).await;
        let stalled = watch(&caller, "/drip").await;
        for _ in 0..20 {
            assert_eq!(finish(watch(&other, "/other").await).await, "/other");
        }
        assert_eq!(finish(stalled).await.len(), 70_005);
        assert_eq!(connections.get(), 1);
    })
    .await;
}

#[tokio::test]
async fn calls_continue_both_ways_while_the_memory_budget_resizes_windows() {
    local(async {
        let world = world(AppProtocol::Http2, "east", &[saying("one").await]).await;
        let budget = &world.gateways["east"].metrics.memory;
        let caller = Caller::of(&world).await;
        let content = &*"x".repeat(300_000).leak();
        for used in [0, budget.usage().limit, 0] {
            let (response, mut stream) = caller.begin(grpc("/upload")).await;
            // Just below the threshold at which the gateway sends a window update.
            stream.send_data(content[..21_000].into(), false).expect("open");
            caller.call(grpc("/sync"), "").await;
            let _others = budget.reserve(used);
            caller.call(grpc("/sync"), "").await;
            stream.send_data(content.into(), true).expect("open");
            let echo = read_content(response.await.expect("a response").body_mut()).await;
            assert_eq!(echo.len(), "one: POST /upload ".len() + 321_000);
        }
    })
    .await;
}

#[tokio::test]
async fn an_upload_or_large_headers_get_a_connection_of_their_own() {
    local(async {
        let (origin, connections) = watching().await;
        let world = world(AppProtocol::Http2, "east", &[origin]).await;
        let caller = Caller::of(&world).await;
        let (mut upload, mut large) = (grpc("/upload"), grpc("/large"));
        upload.headers_mut().remove("content-type");
        large.headers_mut().insert("cookie", "c".repeat(9_000).parse().expect("a value"));
        let mut open = Vec::new();
        for (request, expected) in [(grpc("/a"), 1), (upload, 2), (large, 3), (grpc("/b"), 3)] {
            let (response, stream) = caller.begin(request).await;
            open.push((response.await.expect("a head"), stream));
            assert_eq!(connections.get(), expected);
        }
    })
    .await;
}
