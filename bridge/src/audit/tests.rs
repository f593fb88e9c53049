use rialto_core::state::command::{Action, Command};
use rialto_core::state::trust::Member;
use rialto_wire::otlp::receiver::TestCollector;
use serde_json::{Value, json};

use super::*;
use crate::raft::StateMachine as _;
use crate::store::StoreWriter;

fn change(machine: &mut StoreWriter, index: u64, reason: &str) {
    let name = format!("bridge-{index}").parse().expect("a name");
    let member = Member { raft_id: index, name, address: "10.0.0.1:7600".into() };
    let command = Command {
        now: Timestamp::from_unix_ms(1_700_000_000_000),
        actor: "token:anna".into(),
        reason: Some(reason.into()),
        action: Action::PutMember(member),
    };
    machine.apply(index, &command.encode()).expect("a command of this release");
}

fn config(settings: Value) -> Config {
    let config: Config = serde_json::from_value(settings).expect("settings");
    config.validate().expect("usable");
    config
}

#[tokio::test]
async fn every_change_is_logged_once_across_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("audit.log");
    let config = config(json!({ "data": dir.path(), "auditLog": { "file": path } }));
    let (store, mut machine) = Store::new();
    let start = || AuditLog::start(&config, &ExportMetrics::default()).expect("starts");
    let mut audit = start();
    change(&mut machine, 1, "a third for the quorum");
    audit.catch_up(&store).await;
    audit.catch_up(&store).await;
    change(&mut machine, 2, "while nobody looked");
    let mut audit = start();
    audit.catch_up(&store).await;

    let text = std::fs::read_to_string(&path).expect("read");
    let lines: Vec<Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let reasons: Vec<&Value> = lines.iter().map(|line| &line["reason"]).collect();
    assert_eq!(reasons, ["a third for the quorum", "while nobody looked"]);
    assert_eq!(lines[0]["actor"], "token:anna");
    assert_eq!(lines[0]["time"], "2023-11-14T22:13:20.000Z");
}

#[tokio::test]
async fn records_are_written_after_a_full_disk_has_space_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("audit.log");
    std::os::unix::fs::symlink("/dev/full", &path).expect("linked");
    let config = config(json!({ "data": dir.path(), "auditLog": { "file": path } }));
    let (store, mut machine) = Store::new();
    let mut audit = AuditLog::start(&config, &ExportMetrics::default()).expect("starts");
    change(&mut machine, 1, "a third for the quorum");
    audit.catch_up(&store).await;
    std::fs::remove_file(&path).expect("removed");
    audit.catch_up(&store).await;
    let text = std::fs::read_to_string(&path).expect("written");
    let lines: Vec<&str> = text.lines().collect();
    assert!(matches!(lines[..], [line] if line.contains("a third for the quorum")), "{text}");
}

#[tokio::test]
async fn a_collector_receives_audit_events_as_log_records() {
    let receiver = TestCollector::start().await.expect("listens");
    let dir = tempfile::tempdir().expect("a folder");
    let collector = json!({ "endpoint": format!("http://{}", receiver.address) });
    let settings = json!({ "data": dir.path(), "auditLog": "otlp", "otlp": collector });
    let (store, mut machine) = Store::new();
    let mut audit = AuditLog::start(&config(settings), &ExportMetrics::default()).expect("starts");
    change(&mut machine, 1, "a third for the quorum");
    audit.catch_up(&store).await;
    audit.finish().await;
    let reported = receiver.wait_for_records(1).await;
    assert_eq!(reported[0].kind, "rialto.change");
    assert_eq!(reported[0].get("user.id"), Some("token:anna"));
    assert_eq!(reported[0].get("service.name"), Some("rialto-bridge"));
}
