//! Session persistence with a cookie.

use rialto_types::resource::route::SessionPersistence;
use rialto_types::snapshot::SessionSecret;

use super::*;

/// Sends a request with `cookie`. Returns the endpoint's name and the cookie that the response
/// sets.
async fn ask(world: &World, cookie: Option<&str>) -> (String, Option<String>) {
    let mut client = Client::of(world).await;
    let cookie = cookie.map(|cookie| format!("\r\nCookie: a=b; {cookie}")).unwrap_or_default();
    client.send(&GET.replace("\r\n\r\n", &format!("{cookie}\r\n\r\n"))).await;
    let head = client.head().await;
    assert!(!head.contains("rialto-endpoint"), "{head}");
    let mut content = vec![0; content_length(&head)];
    client.stream.read_exact(&mut content).await.expect("content");
    let reported = head.lines().find_map(|line| line.strip_prefix("set-cookie: "));
    let reported = reported.and_then(|cookie| cookie.split(';').next());
    (String::from_utf8_lossy(&content).into_owned(), reported.map(str::to_owned))
}

#[tokio::test]
async fn session_affinity_holds_in_either_cluster_when_endpoints_are_added() {
    local(async {
        for cluster in ["east", "west"] {
            let mut origins = Vec::new();
            for name in ["0", "1", "2", "3", "4", "5"] {
                origins.push(Server::start(move |_| text(name)).await.origin);
            }
            let mut world = World::with(&[]).await;
            world.serve_all(cluster, &origins[..2]);
            let session = Some(SessionPersistence::default());
            let session_secret = Some(SessionSecret([7; 16]));
            world.rules = vec![RouteRule { session, session_secret, ..route() }];
            world.apply();
            let mut sessions = Vec::new();
            for _ in 0..24 {
                let (endpoint, cookie) = ask(&world, None).await;
                sessions.push((endpoint, cookie.expect("a session begins")));
            }
            assert!(sessions.iter().any(|it| it.0 != sessions[0].0), "all at one endpoint");
            world.serve_all(cluster, &origins);
            world.apply();
            for (endpoint, cookie) in sessions {
                assert_eq!(ask(&world, Some(&cookie)).await, (endpoint, None), "{cluster}");
            }
        }
    })
    .await;
}
