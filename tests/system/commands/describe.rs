//! `rialto describe` for a service that the agent of a Kubernetes cluster exports.

use rialto_types::report::ReportedService;
use serde_json::json;

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;
use crate::support::documents::policy;

#[tokio::test(flavor = "multi_thread")]
async fn an_unsupported_port_is_reported_with_the_reason() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let service = json!({
        "ports": [{ "name": "dns-tcp", "port": 53 }],
        "exported": true,
        "export": { "since": "2026-01-01T00:00:00Z", "traits": {
            "clientAffinityS": 60,
            "ports": [
                { "name": "dns-tcp", "protocol": "TCP", "port": 53 },
                { "name": "dns", "protocol": "UDP", "port": 53 },
                { "name": "calls", "protocol": "SCTP", "port": 9 },
            ],
        }},
    });
    let service: ReportedService = serde_json::from_value(service).expect("as agents report");
    let mut report = Agent::empty_report();
    report.services.insert("shop/names".parse().expect("a name"), service);
    agent.report(&report, None).await;

    let printed = bridge.stdout_of(&["describe", "service", "shop/names"]);
    let old = "the agents that export it are older than gateways that carry UDP";
    let never = "gateways carry TCP and UDP only";
    for (name, protocol, why) in [("dns 53", "UDP", old), ("calls 9", "SCTP", never)] {
        let line = format!("! port {name}/{protocol} is unreachable from other clusters: {why}");
        assert!(
            printed.lines().any(|printed| printed.trim() == line),
            "no `{line}` in:\n{printed}"
        );
    }
    assert!(!printed.contains("53/TCP is unreachable"), "{printed}");
    assert!(printed.contains("ClientIP"), "{printed}");
    assert!(printed.contains("53/tcp: proxied as opaque TCP (no protocol that"), "{printed}");
    assert!(
        printed.contains("ejection     after 5 consecutive errors or 2 connection"),
        "{printed}"
    );

    let get = |path: &str| bridge.raw("GET", path, &bridge.authorization(), b"").json();
    let status = &get("/api/v1/namespaces/shop/services/names")["status"];
    let udp = json!({ "name": "dns", "port": 53, "protocol": "UDP",
                      "reason": old });
    assert_eq!(status["notCarried"][0], udp, "{status}");
    let page = get("/api/v1/views/namespaces/shop/services/names");
    assert_eq!(page["notCarried"].as_array().map(Vec::len), Some(2), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_and_describe_report_an_http_rule_on_a_tcp_port() {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let service = serde_json::from_value(json!({ "ports": [{ "port": 80 }], "exported": true }));
    let mut report = Agent::empty_report();
    report.services.insert("shop/web".parse().expect("a name"), service.expect("a service"));
    agent.report(&report, None).await;

    let spec = json!({ "action": "ALLOW", "rules": [{ "to": [{ "methods": ["GET"] }] }] });
    let file = bridge.file("policy.json", &policy("AccessPolicy", "shop/web", &spec).to_string());
    let applied = bridge.rialto(&["apply", "-f", &file.display().to_string()]);
    let stored = bridge.get("/api/v1/namespaces/shop/accesspolicies/web").json();
    let problem = stored["status"]["problems"][0]["detail"].as_str().expect("a problem");
    assert!(String::from_utf8_lossy(&applied.stderr).contains(problem), "{applied:?}");
    for kind in ["service", "accesspolicy"] {
        let printed = bridge.stdout_of(&["describe", kind, "shop/web"]);
        assert!(printed.contains(problem), "{printed}");
    }
}
