use rialto_types::resource::service::AppProtocol;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;

fn parse(nodes: &Value) -> anyhow::Result<Listing> {
    catalog::parse_nodes(nodes.to_string().as_bytes())
}

#[test]
fn health_is_the_worst_of_node_and_service_checks() {
    let service = |id: &str| json!({"ID": id, "Service": id, "Port": 80, "Tags": null});
    let check = |id: &str, status: &str| json!({"ServiceID": id, "Status": status});
    let listing = parse(&json!([
        {"Node": "one", "Address": "10.0.0.1",
         "Services": [service("consul"), service("a"), service("b"), {"Port": -1},
                      {"Service": "a-proxy", "Kind": "connect-proxy"}],
         "Checks": [check("", "passing"), check("a", "warning"), check("b", "critical")]},
        {"Node": "two", "Address": "10.0.0.2", "Services": [service("c")],
         "Checks": [check("", "critical"), check("c", "passing")]},
    ]))
    .expect("a listing");
    let found: Vec<_> =
        listing.instances.iter().map(|it| (&*it.service, &*it.host, it.is_down)).collect();
    assert_eq!(found, [("a", "10.0.0.1", false), ("b", "10.0.0.1", true), ("c", "10.0.0.2", true)]);
    assert_eq!(listing.skipped.len(), 1);
}

#[test]
fn a_catalog_that_the_token_may_not_read_is_not_empty() {
    assert!(parse(&json!([])).is_err());
    assert!(parse(&json!([{"Node": "one", "Address": "10.0.0.1", "Services": []}])).is_err());
}

#[test]
fn only_own_records_are_listed_and_they_equal_what_was_rendered() {
    let service = PublishedService {
        name: "ORDERS".into(),
        service: "shop/orders".parse().expect("a name"),
        address: [246, 0, 0, 5].into(),
        port: 80,
        protocol: AppProtocol::Http,
        metadata: [("v".into(), "2".into()), ("dubbo/a.B".into(), String::new())].into(),
    };
    let record = catalog::render(&service, "west").expect("a record");
    assert_eq!(record.content["Meta"], json!({"v": "2", OWNER_KEY: "west"}));
    let foreign = catalog::render(&service, "east").expect("a record").content;
    let node = json!({"Services": {"a": record.content, "b": foreign, "c": {"Meta": null}}});
    assert_eq!(catalog::parse_own(node.to_string().as_bytes(), "west").expect("JSON"), [record]);
    assert_eq!(catalog::parse_own(b"null", "west").expect("JSON"), []);
}

/// The URL of a server whose catalog has one instance, at `host`.
async fn server(has_leader: bool, host: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let services = ["consul", "web"].map(|id| json!({"ID": id, "Service": id, "Port": 80}));
    let body = json!([{"Node": "one", "Address": host, "Services": services}]).to_string();
    let response = format!(
        "HTTP/1.1 200 OK\r\nX-Consul-Index: 1\r\nX-Consul-KnownLeader: {has_leader}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(&mut stream).lines();
            while lines.next_line().await.expect("a request").is_some_and(|it| !it.is_empty()) {}
            stream.write_all(response.as_bytes()).await.expect("sent");
        }
    });
    url
}

#[tokio::test]
async fn a_server_without_a_leader_is_not_followed() {
    let urls = [server(false, "10.0.0.1").await, server(true, "10.0.0.2").await];
    let read = async |urls: &[String]| {
        let config: ConsulConfig = serde_json::from_value(json!({"urls": urls})).expect("valid");
        config.adapter("east").expect("an adapter").reader.next().await
    };
    assert_eq!(read(&urls).await.expect("the second").instances[0].host, "10.0.0.2");
    let error = read(&urls[..1]).await.expect_err("outdated");
    assert!(format!("{error:#}").contains("no leader"), "{error:#}");
}
