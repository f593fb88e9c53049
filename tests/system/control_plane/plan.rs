//! `rialto plan` and `rialto rehearse` against a real control plane node.

use serde_json::{Value, json};

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;
use crate::support::documents::policy;

/// East exports `shop/web` and `bank/ledger`.
async fn federation() -> Bridge {
    let bridge = Bridge::start();
    let agent = Agent::join(&bridge).await;
    let mut report = Agent::empty_report();
    for name in ["shop/web", "bank/ledger"] {
        let service = json!({ "ports": [{ "port": 80 }], "exported": true });
        let service = serde_json::from_value(service).expect("a service");
        report.services.insert(name.parse().expect("a name"), service);
    }
    agent.report(&report, None).await;
    bridge
}

fn deny_all(service: &str) -> Value {
    policy("AccessPolicy", service, &json!({ "action": "DENY", "rules": [{}] }))
}

fn post(bridge: &Bridge, authorization: &str, path: &str, body: &Value) -> Value {
    let head = format!("{authorization}Content-Type: application/json\r\n");
    bridge.raw("POST", &format!("/api/v1/{path}"), &head, body.to_string().as_bytes()).json()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_shows_diffs_and_limits_and_changes_nothing() {
    let bridge = federation().await;
    let file = bridge.file("deny.json", &deny_all("shop/web").to_string()).display().to_string();
    let history = || bridge.get("/api/v1/history").json();
    let before = history();

    let printed = bridge.stdout_of(&["plan", "-f", &file, "--fail-on", "disruption"]);
    for part in ["+  action: DENY", "no caller is known, for: shop/web.", "1 to create"] {
        assert!(printed.contains(part), "no `{part}` in:\n{printed}");
    }
    let strict = bridge.rialto(&["plan", "-f", &file, "--fail-on", "warning"]);
    assert_eq!(strict.status.code(), Some(8), "{strict:?}");
    let missing = bridge.rialto(&["plan", "--delete-file", &file]);
    assert_eq!(missing.status.code(), Some(3), "{missing:?}");
    assert_eq!(history(), before);

    bridge.stdout_of(&["apply", "-f", &file]);
    let printed = bridge.stdout_of(&["plan", "--delete", "accesspolicy/shop/web", "-o", "json"]);
    let plan: Value = serde_json::from_str(&printed).expect("JSON");
    assert_eq!(plan["objects"][0]["outcome"], "deleted", "{plan}");
    assert_eq!(plan["impact"]["services"], 1, "{plan}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_names_the_services_that_live_only_in_the_lost_cluster() {
    let bridge = federation().await;
    let output = bridge.rialto(&["rehearse", "--lose", "east", "--fail-on", "disruption"]);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(8), "{output:?}");
    assert!(printed.contains("shop/web, today in east"), "{printed}");
    let unknown = bridge.rialto(&["rehearse", "--lose", "east,nowhere"]);
    assert!(
        String::from_utf8_lossy(&unknown.stderr).contains("no cluster `nowhere`"),
        "{unknown:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_plans_only_its_own_changes_and_sees_only_its_own_services() {
    let bridge = federation().await;
    bridge.put(
        "/api/v1/workspaces/shop",
        "",
        &crate::control_plane::rest::workspace("shop", "shop"),
    );
    let request =
        json!({ "name": "ci", "role": "service-owner", "scope": "workspace:shop", "ttl": "1h" });
    let issued = post(&bridge, &bridge.authorization(), "apitokens", &request);
    let token = issued["token"].as_str().unwrap_or_else(|| panic!("no token in {issued}"));
    let team = &format!("Authorization: Bearer {token}\r\n");

    let own = post(&bridge, team, "plan", &json!({ "apply": [deny_all("shop/web")] }));
    assert_eq!(own["objects"][0]["outcome"], "created", "{own}");
    let both = json!({ "apply": [deny_all("shop/web"), deny_all("bank/ledger")] });
    assert_eq!(post(&bridge, team, "plan", &both)["status"], 403);
    let east = json!({ "delete": [{ "kind": "Cluster", "name": "east" }] });
    assert_eq!(post(&bridge, team, "plan", &east)["status"], 403);
    assert_eq!(post(&bridge, team, "plan", &json!({}))["status"], 422);

    let rehearsal = post(&bridge, team, "rehearsal", &json!({ "lose": ["east"] }));
    assert_eq!(rehearsal["impact"]["stranded"][0]["service"], "shop/web", "{rehearsal}");
    assert!(!rehearsal.to_string().contains("bank"), "{rehearsal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_open_a_service_says_who_gains_access() {
    let bridge = federation().await;
    let path = "/api/v1/namespaces/shop/accesspolicies/web";
    let open = bridge.get("/api/v1/workspaces").json()["revision"].clone();
    let closed = bridge.put(path, "", &deny_all("shop/web").to_string()).json();
    assert_eq!((&closed["outcome"], &closed["gains"]), (&json!("created"), &Value::Null));
    let [open, closed] = [&open, &closed["revision"]].map(|it| it.as_str().expect("a revision"));
    let mut audit = deny_all("shop/web");
    audit["spec"]["mode"] = json!("Audit");
    let file = bridge.file("audit.json", &audit.to_string()).display().to_string();
    for command in [
        &["plan", "-f", &file][..],
        &["apply", "-f", &file, "--dry-run"],
        &["revert", open, "--dry-run"],
        &["revert", "--only", closed, "--dry-run"],
        &["delete", "accesspolicy", "shop/web"],
    ] {
        let output = bridge.rialto(command);
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(printed.contains("shop/web opens to every caller"), "{command:?}: {printed}");
    }
}
