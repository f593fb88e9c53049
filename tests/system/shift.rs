//! A version for callers who send a header.

use rialto_types::report::ReportedService;
use serde_json::{Value, json};

use crate::agent::Agent;
use crate::rest::Bridge;

#[tokio::test(flavor = "multi_thread")]
async fn callers_who_send_a_header_have_a_version_of_their_own_until_that_ends() {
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

    let rules = || {
        let path = "/api/v1/namespaces/shop/httproutes/reviews";
        let route = bridge.raw("GET", path, &bridge.authorization(), b"").json();
        let rules = route["spec"]["rules"].as_array().cloned().unwrap_or_default();
        let first = |rule: &Value| rule["backendRefs"][0]["name"].as_str().map(str::to_owned);
        rules.iter().filter_map(first).collect::<Vec<_>>()
    };
    bridge.told(&["shift", "shop/reviews", "reviews-v1=1"]);
    let header = ["--header", "x-canary: yes"];
    let told = bridge.told(&[&["shift", "shop/reviews", "reviews-v3=1"], &header[..]].concat());
    assert!(told.contains("`rialto unshift shop/reviews --header` ends it"), "{told}");
    assert_eq!(rules(), ["reviews-v3", "reviews-v1"]);
    bridge.told(&["unshift", "shop/reviews", "--header"]);
    assert_eq!(rules(), ["reviews-v1"]);
    bridge.told(&["unshift", "shop/reviews"]);
    assert_eq!(rules(), [""; 0]);
}
