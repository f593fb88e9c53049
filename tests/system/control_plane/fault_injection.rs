//! Fault injection: the command, its REST action, and what the web UI gets.

use serde_json::{Value, json};

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;
use crate::support::program::wait_until;

const FAULTS: &str = "/api/v1/namespaces/shop/faults/reviews";

#[tokio::test(flavor = "multi_thread")]
async fn an_injected_fault_is_shown_until_it_is_stopped_or_expires() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let mut report = Agent::empty_report();
    let port = json!({ "name": "http", "port": 80, "appProtocol": "http" });
    let service = serde_json::from_value(json!({ "ports": [port], "exported": true }));
    report.services.insert("shop/reviews".parse().expect("a name"), service.expect("a service"));
    agent.report(&report, None).await;
    let shown = || {
        let page = bridge.get("/api/v1/views/namespaces/shop/services/reviews").json();
        page["faults"][0]["text"].clone()
    };

    let from = ["spiffe://*/ns/shop/*"];
    let wish = json!({ "for": "1h", "percent": 5, "loss": true, "from": from });
    let preview = bridge.put(&format!("{FAULTS}?dryRun=server"), "", &wish.to_string()).json();
    assert_eq!(shown(), Value::Null);
    let command = preview["command"].as_str().expect("the same as a command").replace('\'', "");
    let printed = bridge.stdout_of(&command.split(' ').skip(1).collect::<Vec<_>>());
    assert!(printed.contains("it ends in 1h"), "{printed}");
    assert_eq!(shown(), "5 % of the calls from spiffe://*/ns/shop/* get no response");
    bridge.stdout_of(&["fault", "shop/reviews", "--abort", "503", "--delay", "2s"]);
    assert_eq!(shown(), "100 % of all calls wait 2s and get 503");

    for _ in 0..2 {
        bridge.stdout_of(&["fault", "shop/reviews", "--stop"]);
    }
    assert_eq!(shown(), Value::Null);
    assert_eq!(bridge.get("/api/v1/trafficpolicies").json()["items"], json!([]));
    bridge.stdout_of(&["fault", "shop/reviews", "--reset", "--for", "1s"]);
    wait_until("it is over", || Ok(shown().is_null())).expect("it ends by itself");
}

#[test]
fn an_invalid_fault_injection_is_rejected_and_not_stored() {
    let bridge = Bridge::start();
    for wish in [
        json!({ "for": "5m", "percent": 5 }),
        json!({ "for": "0s", "percent": 5, "reset": true }),
        json!({ "for": "2h", "percent": 5, "reset": true }),
        json!({ "for": "5m", "percent": 101, "reset": true }),
        json!({ "for": "5m", "percent": 5, "abort": 200 }),
        json!({ "for": "5m", "percent": 5, "abort": 503, "loss": true }),
        json!({ "for": "5m", "percent": 5, "reset": true, "from": ["somebody"] }),
    ] {
        let refused = bridge.put(FAULTS, "", &wish.to_string());
        assert!([400, 422].contains(&refused.status), "{wish}: {}", refused.body);
    }
    assert_eq!(bridge.get("/api/v1/trafficpolicies").json()["items"], json!([]));
}
