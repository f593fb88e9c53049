use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use rialto_control::state::command::{Action, Command};
use rialto_rest::audit::{AuditVerdict, Expectations, LinePlace, Verification, Verifier};
use rialto_types::id::{Role, SpiffeId, Timestamp};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::identity::{Issuer, KeyRequest, TrustBundle, now};
use rialto_wire::otlp::receiver::TestCollector;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::raft::StateMachine as _;
use crate::store::StoreWriter;

#[tokio::test]
async fn every_entry_is_logged_once_across_a_restart_and_a_rotation() {
    let mut node = TestNode::new();
    let mut audit = node.start();
    node.record("first");
    audit.catch_up(&node.store).await;
    audit.catch_up(&node.store).await;
    let rotated = node.text();
    fs::remove_file(node.log()).expect("removed");
    node.record("while nobody looked");
    node.start().finish(&node.store).await;

    let text = rotated + &node.text();
    assert_eq!(reasons(&text), ["first", "while nobody looked"]);
    let released = r#"{"time":"2023-11-14T22:13:20.000Z","revision":"0.1","actor":"token:anna","reason":"first","summary":"signed in","objects":[],"refused":null,"#;
    assert!(text.starts_with(released), "{text}");
    assert_eq!(node.verify(&text).verdict, AuditVerdict::Verified);
}

#[tokio::test]
async fn a_write_that_stops_at_any_point_is_completed_after_a_restart() {
    // Lines that were written in full, and the bytes after them: -1 leaves out the line break.
    for (whole, more) in [(0, 0), (0, 40), (1, -1), (1, 0), (1, 40), (2, -1), (2, 0)] {
        let mut node = TestNode::new();
        node.record("one");
        node.record("two");
        std::os::unix::fs::symlink("/dev/full", node.log()).expect("linked");
        node.start().catch_up(&node.store).await;
        let stored = fs::read(node.dir.path().join("audit-chain")).expect("stored first");
        let stored: Value = serde_json::from_slice(&stored).expect("JSON");
        let pending =
            [0, 1].map(|at| format!("{}\n", stored["pending"][at].as_str().expect("text")));
        let length = pending[..whole].concat().len().saturating_add_signed(more);
        fs::remove_file(node.log()).expect("removed");
        fs::write(node.log(), &pending.concat()[..length]).expect("written");

        node.record("three");
        node.start().catch_up(&node.store).await;
        let result = node.verify(&node.text());
        assert_eq!((result.verdict, result.verified_lines), (AuditVerdict::Verified, 3));
        assert_eq!(result.notes.len(), usize::from(more > 0), "{result:?}");
    }
}

#[tokio::test]
async fn records_are_written_after_a_full_disk_has_space_again() {
    let mut node = TestNode::new();
    std::os::unix::fs::symlink("/dev/full", node.log()).expect("linked");
    let mut audit = node.start();
    node.record("first");
    audit.catch_up(&node.store).await;
    fs::remove_file(node.log()).expect("removed");
    audit.catch_up(&node.store).await;
    assert_eq!(reasons(&node.text()), ["first"]);
}

#[tokio::test]
async fn entries_wait_with_a_finding_while_the_file_cannot_be_reopened() {
    let mut node = TestNode::new();
    let mut audit = node.start();
    fs::remove_file(node.log()).expect("removed");
    fs::create_dir(node.log()).expect("created");
    for reason in ["one", "two"] {
        node.record(reason);
        audit.catch_up(&node.store).await;
        let finding = audit.finding.as_ref().expect("a finding");
        assert!(finding.text.starts_with("it cannot be written: cannot reopen"), "{finding:?}");
    }
    fs::remove_dir(node.log()).expect("removed");
    audit.catch_up(&node.store).await;
    assert!(audit.finding.is_none());
    assert_eq!(reasons(&node.text()), ["one", "two"]);
    assert_eq!(node.verify(&node.text()).verdict, AuditVerdict::Verified);
}

#[tokio::test]
async fn lines_that_are_cut_off_while_the_node_is_stopped_are_missed() {
    let mut node = TestNode::new();
    node.record("one");
    node.record("two");
    node.start().catch_up(&node.store).await;
    let first = node.text().split_inclusive('\n').next().expect("a line").to_owned();
    fs::write(node.log(), first).expect("written");
    node.record("three");
    node.start().catch_up(&node.store).await;
    assert_eq!(node.verify(&node.text()).verdict, AuditVerdict::Failed);
}

#[tokio::test]
async fn entries_that_left_the_history_are_recorded_as_a_gap() {
    for (lost, verdict) in [(0, AuditVerdict::Verified), (3, AuditVerdict::Incomplete)] {
        let mut node = TestNode::new();
        let mut audit = node.start();
        node.record("logged");
        audit.catch_up(&node.store).await;
        (0..limits::AUDIT_ENTRIES_MAX + lost).for_each(|_| node.record("in a burst"));
        audit.catch_up(&node.store).await;
        node.record("afterwards");
        audit.catch_up(&node.store).await;

        let result = node.verify(&node.text());
        assert_eq!(result.verdict, verdict);
        let is_gap = |text: &str| text.starts_with("entries after revision 0.1, up to 0.4,");
        let gaps: Vec<bool> = result.warnings.iter().map(|it| is_gap(&it.text)).collect();
        assert_eq!(gaps, vec![true; lost.min(1)], "{:?}", result.warnings);
    }
}

#[tokio::test]
async fn events_beyond_an_actors_share_of_the_history_are_all_logged() {
    let mut node = TestNode::new();
    let action = Action::FinishUpgrade { format: rialto_types::format::Format::CURRENT };
    let finish = Command { now: now(), actor: "token:admin".into(), reason: None, action };
    node.machine.apply(1, &finish.encode()).expect("a command of this release");
    node.machine.batch_applied(1);
    let mut entries = node.store.watch_history();
    entries.mark_unchanged();
    let count = 3 * limits::EVENT_ENTRIES_PER_ACTOR_MAX;
    (0..count).for_each(|_| node.record("in a burst"));
    node.machine.batch_applied(node.store.copy().applied_index());
    assert!(entries.has_changed().expect("a writer"), "an event wakes the audit log");

    node.start().catch_up(&node.store).await;
    assert_eq!(node.text().matches("in a burst").count(), count);
    assert_eq!(node.verify(&node.text()).verdict, AuditVerdict::Verified);
}

#[tokio::test]
async fn the_chain_begins_after_what_an_earlier_release_logged() {
    let mut node = TestNode::new();
    node.record("logged without a signature");
    node.record("new");
    let position = node.dir.path().join("audit");
    fs::write(&position, "0.1").expect("written");
    node.start().catch_up(&node.store).await;
    assert_eq!(reasons(&node.text()), ["new"]);
    assert_eq!(fs::read_to_string(position).expect("read"), "0.2");
}

#[tokio::test]
async fn entries_that_were_logged_during_a_downgrade_are_not_repeated() {
    let mut node = TestNode::new();
    node.record("before");
    node.start().catch_up(&node.store).await;
    node.record("logged by the earlier release");
    fs::write(node.dir.path().join("audit"), "0.2").expect("written");
    node.record("after");
    node.start().catch_up(&node.store).await;
    assert_eq!(reasons(&node.text()), ["before", "after"]);
}

#[tokio::test]
async fn a_collector_receives_records_that_can_be_verified() {
    let receiver = TestCollector::start().await.expect("listens");
    let mut node = TestNode::new();
    let collector = json!({ "endpoint": format!("http://{}", receiver.address) });
    let audit = node.start_with(json!({ "auditLog": "otlp", "otlp": collector }));
    node.record("first");
    audit.finish(&node.store).await;
    let reported = receiver.wait_for_records(1).await;
    assert_eq!(reported[0].kind, "rialto.change");
    assert_eq!(reported[0].get("user.id"), Some("token:anna"));
    assert_eq!(reported[0].get("service.name"), Some("rialto-bridge"));
    let result = node.verify(reported[0].get("log.record.original").expect("the line"));
    assert_eq!(result.verdict, AuditVerdict::Verified);
    assert_eq!(reported[0].get("rialto.audit.hash"), result.last_hash.as_deref());
}

struct TestNode {
    dir: TempDir,
    ca: Issuer,
    store: Store,
    machine: StoreWriter,
}

impl TestNode {
    fn new() -> Self {
        let ca = Issuer::create(&bridge_trust_domain(), [1; 16], now()).expect("a CA");
        let (store, machine) = Store::new();
        Self { dir: tempfile::tempdir().expect("a directory"), ca, store, machine }
    }

    fn log(&self) -> PathBuf {
        self.dir.path().join("audit.log")
    }

    fn text(&self) -> String {
        fs::read_to_string(self.log()).expect("read")
    }

    fn start(&self) -> AuditLog {
        self.start_with(json!({ "auditLog": { "file": self.log() } }))
    }

    /// Each start has a new certificate.
    fn start_with(&self, mut settings: Value) -> AuditLog {
        settings["data"] = json!(self.dir.path());
        let config: Config = serde_json::from_value(settings).expect("settings");
        config.validate().expect("usable");
        let id = SpiffeId::component(self.ca.domain(), Role::Member, &config.id);
        let request = KeyRequest::new().expect("a key");
        let chain = self.ca.sign(request.csr(), &id, [2; 16], Duration::from_secs(86_400), now());
        let svid = request.into_svid(chain.expect("issued")).expect("an SVID");
        let identity = Identity::new(svid, TrustBundle::default());
        AuditLog::start(&config, &identity, &ExportMetrics::default()).expect("starts")
    }

    fn record(&mut self, reason: &str) {
        let command = Command {
            now: Timestamp::from_unix_ms(1_700_000_000_000),
            actor: "token:anna".into(),
            reason: Some(reason.into()),
            action: Action::Audit { summary: "signed in".into(), refused: None },
        };
        let index = self.store.read().applied_index() + 1;
        self.machine.apply(index, &command.encode()).expect("a command of this release");
    }

    fn verify(&self, text: &str) -> Verification {
        let mut bundle = TrustBundle::default();
        bundle.insert(self.ca.domain(), self.ca.certificate()).expect("an anchor");
        let mut verifier = Verifier::new(vec![bundle], Expectations::default());
        for (line, text) in (1..).zip(text.lines()) {
            verifier.check_line(&LinePlace { file: "log".into(), line }, text.as_bytes());
        }
        verifier.finish()
    }
}

fn reasons(text: &str) -> Vec<Value> {
    let reason = |line| serde_json::from_str::<Value>(line).expect("JSON")["reason"].clone();
    text.lines().map(reason).collect()
}
