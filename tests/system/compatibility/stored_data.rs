//! A data directory written by the first release, `63a8161`: this binary opens it, reports the same
//! state, and stores no newer format until the upgrade is finished. Its keys are test keys.

use std::path::{Path, PathBuf};
use std::process::Command;

use rialto_types::format::Format;
use serde_json::{Value, json};

use crate::control_plane::rest::Bridge;
use crate::support::agent::Agent;
use crate::support::program::{PROGRAM, wait_until};

#[test]
fn a_node_from_the_first_release_retains_all_its_state() {
    let stored = fixture();
    let member = upgraded();
    let logged = |file: &str| {
        let text = std::fs::read_to_string(stored.join(file).with_extension("json"));
        serde_json::from_str::<Value>(&text.expect("a fixture")).expect("JSON")
    };
    for kind in ["accesspolicies", "clusters", "httproutes", "services", "workspaces"] {
        let printed = member.stdout_of(&["get", kind, "-o", "json"]);
        let printed: Value = serde_json::from_str(&printed).expect("JSON");
        assert_eq!(without_status(&printed), without_status(&logged(kind)), "{kind}");
    }
    let history = member.stdout_of(&["history", "-o", "json"]);
    let history: Value = serde_json::from_str(&history).expect("JSON");
    let changes = |history: &Value| history["items"].as_array().expect("changes").clone();
    let printed = changes(&history);
    let logged = changes(&logged("history"));
    // The node's new address is a separate change.
    assert_eq!(printed[printed.len() - logged.len()..], logged);

    let workspace = crate::control_plane::rest::workspace("new", "new");
    assert_eq!(member.put("/api/v1/workspaces/new", "", &workspace).status, 201);
}

#[test]
fn new_features_wait_until_the_upgrade_is_finished() {
    let member = upgraded();
    let target = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a" });
    let policy = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "TrafficPolicy",
        "metadata": { "namespace": "shop", "name": "a" },
        "spec": { "targetRefs": [target], "limits": [{ "requests": 9 }] },
    });
    let put = |query: &str| {
        let path = format!("/api/v1/namespaces/shop/trafficpolicies/a{query}");
        member.put(&path, "", &policy.to_string())
    };
    let checked = || String::from_utf8(member.rialto(&["check"]).stdout).expect("text");
    assert!(member.stdout_of(&["upgrade", "finish", "--dry-run"]).contains("can be finished"));
    for refused in [put(""), put("?dryRun=server")] {
        assert_eq!(refused.code(), "RIA2011");
        assert!(refused.body.contains("`rialto upgrade finish`"), "{}", refused.body);
    }
    assert!(member.stdout_of(&["upgrade"]).contains("stored: format 1 of"));
    assert!(checked().contains("✓ the upgrade is not finished"), "{}", checked());

    for _ in 0..2 {
        member.stdout_of(&["upgrade", "finish"]);
    }
    assert_eq!(member.stdout_of(&["history"]).matches("finished the upgrade").count(), 1);
    assert_eq!(put("").status, 201);
    assert!(!checked().contains("upgrade"), "{}", checked());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_report_does_not_prevent_a_downgrade() {
    let member = upgraded();
    let agent = Agent::join(&member).await;
    let mut report = Agent::empty_report();
    // Later than the epoch of the previous agent.
    report.epoch = u64::MAX;
    let port = json!({ "name": "api", "port": 80, "appProtocol": "http2" });
    let service = serde_json::from_value(json!({ "ports": [port], "exported": true }));
    report.services.insert("shop/new".parse().expect("a name"), service.expect("a service"));
    agent.report(&report, None).await;
    let stored = member.get("/api/v1/namespaces/shop/services/new");
    assert!(stored.status == 200 && !stored.body.contains("http2"), "{}", stored.body);
    assert_eq!(member.get("/api/v1/upgrade").json()["stored"], 1);
}

#[test]
fn an_upgrade_waits_for_an_unreachable_node_and_then_snapshots_each_node() {
    let first = upgraded();
    let second = first.start_another("bridge-2", json!({}));
    // No other test uses this address, so its port is free when the node returns.
    let third = first.start_another("bridge-3", json!({ "listen": "127.0.78.3:0" }));
    let settings = json!({ "id": "bridge-3", "listen": third.grpc });
    let dir = third.kill();
    assert_eq!(snapshot_format(dir.path()), Format::FIRST.number());
    let refused = second.rialto(&["upgrade", "finish"]);
    let printed = String::from_utf8_lossy(&refused.stderr);
    assert!(
        !refused.status.success() && printed.contains("bridge-3 is unreachable"),
        "{refused:?}"
    );

    let third = Bridge::run(dir, settings);
    third.stdout_of(&["upgrade", "finish"]);
    for dir in [first, second, third].map(Bridge::kill) {
        assert_eq!(snapshot_format(dir.path()), Format::CURRENT.number());
    }
}

#[test]
fn repairs_skip_a_lost_node_and_report_that_they_finish_the_upgrade() {
    for repair in [&["members", "remove", "bridge-3"][..], &["token", "replace"]] {
        let first = upgraded();
        let _second = first.start_another("bridge-2", json!({}));
        drop(first.start_another("bridge-3", json!({})));
        let done = first.rialto(repair);
        let printed = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.success() && printed.contains("finishes the upgrade"), "{done:?}");
        assert_eq!(snapshot_format(first.kill().path()), Format::CURRENT.number());
    }
}

#[test]
fn a_recovery_reports_that_it_finishes_the_upgrade() {
    let dir = upgraded().kill();
    let config = dir.path().join("bridge.yaml");
    let done = Command::new(PROGRAM).args(["recover", "--config"]).arg(config).output();
    let done = done.expect("the program starts");
    assert!(String::from_utf8_lossy(&done.stdout).contains("finishes the upgrade"), "{done:?}");
    assert_eq!(snapshot_format(dir.path()), Format::CURRENT.number());
}

#[test]
fn a_new_federation_has_no_upgrade_to_finish() {
    let member = Bridge::start();
    assert_eq!(member.get("/api/v1/upgrade").json()["finished"], true);
    assert_eq!(snapshot_format(member.kill().path()), Format::CURRENT.number());
}

fn fixture() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/testdata/63a8161")
}

/// Starts this release on the data directory of the first release.
fn upgraded() -> Bridge {
    let dir = tempfile::tempdir().expect("a folder");
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(fixture().join("member.tar.gz")).arg("-C").arg(dir.path());
    tar.arg("--transform=s,^data/bridge,data,;s,^admin.token,token,");
    assert!(tar.status().expect("tar is here").success());
    let member = Bridge::run(dir, json!({}));
    // Join tokens would point to the node's old address.
    let has_moved = || Ok(member.stdout_of(&["members"]).contains(&member.grpc));
    wait_until("its address is known", has_moved).expect("it tells it");
    member
}

/// The format byte before the state in a node's newest snapshot, which is all that the first
/// release checks.
fn snapshot_format(dir: &Path) -> u8 {
    const STATE: &[u8] = br#"{"applied":"#;
    let files = std::fs::read_dir(dir.join("data/raft")).expect("a member's folder");
    let files = files.map(|file| file.expect("a file").path());
    let newest = files.filter(|path| path.extension().is_some_and(|it| it == "bin")).max();
    let bytes = std::fs::read(newest.expect("a snapshot")).expect("a file");
    bytes[bytes.windows(STATE.len()).position(|it| it == STATE).expect("a state") - 1]
}

/// The desired state, without status.
fn without_status(list: &Value) -> Vec<Value> {
    let mut items = list["items"].as_array().expect("items").clone();
    for item in &mut items {
        item.as_object_mut().expect("an object").remove("status");
    }
    items
}
