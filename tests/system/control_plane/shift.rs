//! Starting and ending traffic shifts.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use rialto_types::report::ReportedService;
use serde_json::{Value, json};

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;

#[tokio::test(flavor = "multi_thread")]
async fn callers_with_a_header_get_their_own_version_until_the_shift_ends() {
    let (bridge, _agent) = with_two_versions().await;
    let rules = || {
        let path = "/api/v1/namespaces/shop/httproutes/reviews";
        let route = bridge.raw("GET", path, &bridge.authorization(), b"").json();
        let rules = route["spec"]["rules"].as_array().cloned().unwrap_or_default();
        let first = |rule: &Value| rule["backendRefs"][0]["name"].as_str().map(str::to_owned);
        rules.iter().filter_map(first).collect::<Vec<_>>()
    };
    bridge.stdout_of(&["shift", "shop/reviews", "reviews-v1=1"]);
    let header = ["--header", "x-canary: yes"];
    let told =
        bridge.stdout_of(&[&["shift", "shop/reviews", "reviews-v3=1"], &header[..]].concat());
    assert!(told.contains("`rialto unshift shop/reviews --header` ends it"), "{told}");
    assert_eq!(rules(), ["reviews-v3", "reviews-v1"]);
    bridge.stdout_of(&["unshift", "shop/reviews", "--header"]);
    assert_eq!(rules(), ["reviews-v1"]);
    bridge.stdout_of(&["unshift", "shop/reviews"]);
    assert_eq!(rules(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_that_a_shift_prints_restores_the_earlier_weights() {
    let (bridge, _agent) = with_two_versions().await;
    bridge.stdout_of(&["shift", "shop/reviews", "reviews-v1=100"]);
    let before = bridge.get(ROUTE).json();
    let printed = bridge.stdout_of(&["shift", "shop/reviews", "reviews-v1=80", "reviews-v3=20"]);
    let command = printed.split('`').nth(1).expect("a command");
    bridge.stdout_of(&command.split(' ').skip(1).collect::<Vec<_>>());
    assert_eq!(bridge.get(ROUTE).json()["spec"], before["spec"], "{printed}");

    bridge.stdout_of(&["unshift", "shop/reviews"]);
    let deleted = bridge.get("/api/v1/namespaces/shop/httproutes").json();
    bridge.stdout_of(&["revert", "--only", deleted["revision"].as_str().expect("a revision")]);
    let restored = bridge.get(ROUTE).json();
    assert_eq!(restored["spec"], before["spec"]);
    assert!(before["metadata"]["createdAt"].is_string(), "{before}");
    assert_eq!(restored["metadata"]["createdAt"], before["metadata"]["createdAt"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn unshift_is_a_rest_action_with_a_dry_run() {
    let (bridge, _agent) = with_two_versions().await;
    let unshift = |query: &str, body: &str| {
        let path = format!("/api/v1/namespaces/shop/services/reviews:unshift{query}");
        let headers = format!("{}Content-Type: application/json\r\n", bridge.authorization());
        bridge.raw("POST", &path, &headers, body.as_bytes())
    };
    assert_eq!(unshift("", "{}").json()["written"], json!([]), "not shifted yet");
    bridge.stdout_of(&["shift", "shop/reviews", "reviews-v1=1"]);
    assert_eq!(unshift("", r#"{"header": true}"#).json()["written"], json!([]));
    assert_eq!(unshift("", r#"{"weights": {}}"#).status, 422);

    let preview = unshift("?dryRun=server", "{}").json();
    assert_eq!(preview["written"][0]["outcome"], "deleted", "{preview}");
    assert!(preview["diff"].as_str().expect("a diff").contains("reviews-v1"), "{preview}");
    let stored = bridge.get("/api/v1/namespaces/shop/httproutes").json();
    assert_eq!(preview["revision"], stored["revision"], "a dry run reports the revision it read");
    assert_eq!(bridge.get(ROUTE).status, 200, "a dry run stores nothing");

    let ended = unshift("?reason=done", "{}").json();
    assert_eq!(ended["written"][0]["outcome"], "deleted", "{ended}");
    assert_eq!(ended["revision"], ended["written"][0]["revision"]);
    assert_eq!(ended["command"], "rialto unshift shop/reviews --reason 'done'");
    assert_eq!(bridge.get(ROUTE).status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn unshift_prints_the_same_against_a_control_plane_without_the_action() {
    let (bridge, _agent) = with_two_versions().await;
    let older = proxy_without_unshift(&bridge);
    bridge.stdout_of(&["shift", "shop/reviews", "reviews-v1=1"]);
    assert_eq!(
        bridge.stdout_of(&["unshift", "shop/reviews", "--dry-run", "--server", &older]),
        bridge.stdout_of(&["unshift", "shop/reviews", "--dry-run"]),
    );
    let printed = bridge.stdout_of(&["unshift", "shop/reviews", "--server", &older]);
    assert!(printed.contains("deleted at revision"), "{printed}");
    assert_eq!(bridge.get(ROUTE).status, 404);
}

const ROUTE: &str = "/api/v1/namespaces/shop/httproutes/reviews";

async fn with_two_versions() -> (Bridge, Agent) {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let mut report = Agent::empty_report();
    for name in ["shop/reviews", "shop/reviews-v1", "shop/reviews-v3"] {
        let port = json!({ "name": "http", "port": 80, "appProtocol": "http" });
        let service = json!({ "ports": [port], "exported": true });
        let service: ReportedService = serde_json::from_value(service).expect("as agents report");
        report.services.insert(name.parse().expect("a name"), service);
    }
    agent.report(&report, None).await;
    (bridge, agent)
}

/// Returns the URL of a proxy that, like the first release, knows neither `:unshift` nor GRPCRoute.
fn proxy_without_unshift(bridge: &Bridge) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let upstream = bridge.rest.clone();
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = BufReader::new(client.expect("a connection"));
            let mut line = String::new();
            client.read_line(&mut line).expect("a request line");
            let line = line.replace(":unshift", ":unknown").replace("/grpcroutes", "/unknown")
                + "Connection: close\r\n";
            let mut server = TcpStream::connect(&upstream).expect("the node listens");
            server.write_all(line.as_bytes()).expect("the node reads");
            let mut to_client = client.get_ref().try_clone().expect("a socket");
            let mut to_server = server.try_clone().expect("a socket");
            // Ends when the client closes its connection.
            std::thread::spawn(move || std::io::copy(&mut client, &mut to_server));
            let mut response = Vec::new();
            server.read_to_end(&mut response).expect("a response");
            to_client.write_all(&response).expect("the client reads");
        }
    });
    url
}
