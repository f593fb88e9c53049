//! Route filters on requests and responses.

use serde_json::json;

use super::*;

async fn world(cluster: &'static str, server: &Server, filters: serde_json::Value) -> World {
    let mut world = World::with(&[(cluster, server)]).await;
    let filters = serde_json::from_value(filters).expect("filters");
    world.rules = vec![RouteRule { filters, ..route() }];
    world.apply();
    world
}

#[tokio::test]
async fn route_filters_modify_the_request_and_the_response() {
    local(async {
        for cluster in ["east", "west"] {
            let server = Server::start(|request| {
                let length = request.len();
                format!(
                    "HTTP/1.1 200 OK\r\nX-Inner: 1\r\nContent-Length: {length}\r\n\r\n{request}"
                )
            })
            .await;
            let rewrite = json!({ "hostname": "inner", "path": {
                "type": "ReplacePrefixMatch", "replacePrefixMatch": "/v2",
            }});
            let set = [json!({ "name": "x-team", "value": "books" })];
            let filters = json!([
                { "type": "URLRewrite", "urlRewrite": rewrite },
                { "type": "RequestHeaderModifier", "requestHeaderModifier": { "set": set } },
                { "type": "ResponseHeaderModifier", "responseHeaderModifier": {
                    "remove": ["x-inner"], "add": [{ "name": "x-seen", "value": "yes" }],
                }},
            ]);
            let mut world = world(cluster, &server, filters).await;
            // Policies evaluate the rewritten request, which is what the service receives.
            world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            world.operations =
                vec![AccessOperation { methods: vec![], paths: vec!["/v2/*".into()] }];
            world.apply();
            let mut client = Client::of(&world).await;
            client.send(&POST.replace("Content-Length", "X-Team: none\r\nContent-Length")).await;
            let head = client.head().await;
            assert!(head.contains("x-seen: yes") && !head.contains("X-Inner"), "{head}");
            let mut content = vec![0; content_length(&head)];
            client.stream.read_exact(&mut content).await.expect("content");
            let expect = "POST /v2 HTTP/1.1\r\nhost: inner\r\nContent-Length: 2\r\n\
                          x-team: books\r\n\r\nhi";
            assert_eq!(String::from_utf8_lossy(&content), expect);
        }
    })
    .await;
}

#[tokio::test]
async fn a_redirect_is_served_by_the_gateway_and_not_forwarded() {
    local(async {
        let server = Server::start(|_| text("reached")).await;
        let redirect = json!({ "scheme": "https", "statusCode": 301 });
        let filters = json!([{ "type": "RequestRedirect", "requestRedirect": redirect }]);
        let world = world("west", &server, filters).await;
        let mut client = Client::of(&world).await;
        for _ in 0..2 {
            client.send(GET).await;
            let head = client.head().await;
            assert!(head.starts_with("HTTP/1.1 301 "), "{head}");
            assert!(head.contains("location: https://reviews/reviews/1\r\n"), "{head}");
        }
        assert_eq!(server.request_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn the_source_gateway_serves_cors_preflights_and_sets_allow_origin() {
    local(async {
        let server = Server::start(|_| {
            "HTTP/1.1 200 OK\r\nAccess-Control-Allow-Origin: *\r\nContent-Length: 2\r\n\r\nhi"
                .into()
        })
        .await;
        let cors = json!({ "allowOrigins": ["https://*.example"], "allowMethods": ["PUT"] });
        let mut world = world("west", &server, json!([{ "type": "CORS", "cors": cors }])).await;
        let mut client = Client::of(&world).await;
        let asks = GET.replace("GET", "OPTIONS").replace(
            "\r\n\r\n",
            "\r\nOrigin: https://shop.example\r\nAccess-Control-Request-Method: PUT\r\n\r\n",
        );
        for _ in 0..2 {
            client.send(&asks).await;
            let expect = "HTTP/1.1 204 No Content\r\nvary: Origin\r\n\
                          access-control-allow-origin: https://shop.example\r\n\
                          access-control-allow-methods: PUT\r\naccess-control-max-age: 5\r\n\r\n";
            assert_eq!(client.head().await, expect);
        }
        assert_eq!(server.request_count(), 0);
        for (origin, may_read) in [("https://shop.example", true), ("https://evil.test", false)] {
            client.send(&GET.replace("\r\n\r\n", &format!("\r\nOrigin: {origin}\r\n\r\n"))).await;
            let head = client.head().await;
            let reported = head.contains(&format!("access-control-allow-origin: {origin}\r\n"));
            assert!(reported == may_read && !head.contains('*'), "{head}");
            client.stream.read_exact(&mut [0; 2]).await.expect("content");
        }
        // The gateway's own errors also carry CORS headers, so that a web page can read them.
        world.unserve("west");
        world.apply();
        let asks = GET.replace("\r\n\r\n", "\r\nOrigin: https://shop.example\r\n\r\n");
        client.send(&asks).await;
        let head = client.head().await;
        let reported = "access-control-allow-origin: https://shop.example\r\n";
        assert!(head.starts_with("HTTP/1.1 503 ") && head.contains(reported), "{head}");
    })
    .await;
}
