use std::path::{Path, PathBuf};

use rialto_control::state::Precondition;
use rialto_control::state::command::Put;
use rialto_control::state::trust::{Member, SealedCa};
use rialto_types::id::Timestamp;

use super::*;
use crate::raft::disk::RaftDir;
use crate::raft::transport::NoPeers;
use crate::raft::{MemberId, Raft, RaftOptions, StartMode};

#[test]
fn a_state_copy_neither_blocks_writes_nor_sees_them() {
    let (store, mut machine) = Store::new();
    let copy = store.copy();
    let member = Member { raft_id: 7, name: "m".parse().expect("a name"), address: "a:1".into() };
    let command = Command {
        now: Timestamp::default(),
        actor: "test".into(),
        reason: None,
        action: Action::PutMember(member),
    };
    machine.apply(1, &command.encode()).expect("a command of this release");
    assert_eq!(store.read().members().count(), 1);
    assert_eq!(copy.members().count(), 0);
}

#[test]
fn an_annotation_that_an_earlier_release_proposed_does_not_raise_the_stored_format() {
    let (store, mut machine) = Store::new();
    let annotations = serde_json::json!({ "rialto.dev/deletion-protection": "true" });
    let resource = serde_json::json!({
        "metadata": { "name": "shop", "annotations": annotations },
        "spec": { "kind": "Workspace", "spec": { "namespaces": [] } },
    });
    let action = serde_json::from_value(serde_json::json!({ "put": { "resource": resource } }));
    let action = action.expect("a put");
    let command = Command { now: Timestamp::default(), actor: "test".into(), reason: None, action };
    let mut encoded = command.encode();
    encoded[0] = Format::FIRST.number();
    machine.apply(1, &encoded).expect("a command of the first release");
    assert_eq!(store.read().history(1).items[0].summary, "created Workspace shop");
    assert_eq!(store.format(), Format::FIRST);
}

#[test]
fn a_snapshot_is_requested_once_the_log_would_be_slow_to_replay() {
    let (_store, mut machine) = Store::new();
    // Two clusters are created: one object for one cluster, then one for two.
    machine.replay_work = limits::RAFT_REPLAY_WORK_MAX - 3;
    let mut requests = Vec::new();
    for (index, name) in (1..).zip(["east", "west", "north"]) {
        let spec = serde_json::json!({ "kind": "Cluster", "spec": {} });
        let resource = serde_json::json!({ "metadata": { "name": name }, "spec": spec });
        let resource = serde_json::from_value(resource).expect("a cluster");
        let issuer = SealedCa { sealed_key: "key".into(), certificate: "ca".into(), seal: None };
        let put = Put { resource, precondition: Precondition::None, fresh_issuer: Some(issuer) };
        let (now, action) = (Timestamp::default(), Action::Put(Box::new(put)));
        let command = Command { now, actor: "test".into(), reason: None, action };
        machine.apply(index, &command.encode()).expect("a command of this release");
        requests.push(machine.take_snapshot_request());
    }
    assert_eq!(requests, [None, Some(SnapshotRequest::Background), None]);
}

#[test]
fn a_command_in_a_newer_format_is_never_skipped() {
    let (_store, mut machine) = Store::new();
    let error = machine.apply(1, &[u8::MAX, b'{', b'}']).expect_err("a newer release's");
    assert!(error.to_string().contains("or a newer one"), "{error}");
    machine.apply(2, b"\x01{}").expect("refused by every member alike");
}

/// Re-encodes what it reads, byte for byte.
struct Same(StoreWriter);

impl StateMachine for Same {
    fn apply(
        &mut self,
        index: u64,
        command: &[u8],
    ) -> Result<Box<dyn CommandResult>, Box<dyn std::error::Error + Send + Sync>> {
        let decoded = Command::decode(command)?;
        assert_eq!(decoded.encode(), command);
        self.0.apply(index, command)
    }

    fn snapshot(&self) -> StateEncoder {
        self.0.snapshot()
    }

    fn restore(
        &mut self,
        index: u64,
        state: &[u8],
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        self.0.restore(index, state)?;
        assert_eq!(self.0.snapshot()(), state);
        Ok(())
    }
}

/// Recreates the node's data directory, with the padding of its log restored.
pub(crate) fn stored(format: &str) -> tempfile::TempDir {
    const LOG_BYTES: u64 = 16 * 1024 * 1024;
    let dir = tempfile::tempdir().expect("a folder");
    let raft = dir.path().join("raft");
    std::fs::create_dir(&raft).expect("a folder");
    for file in std::fs::read_dir(kept(format)).expect("a folder") {
        let file = file.expect("a file");
        std::fs::copy(file.path(), raft.join(file.file_name())).expect("copied");
    }
    let log = raft.join("log-0000000001.wal");
    let log = std::fs::File::options().write(true).open(log).expect("a log");
    log.set_len(LOG_BYTES).expect("filled");
    dir
}

pub(crate) fn reported(format: &str) -> serde_json::Value {
    let reported = std::fs::read(kept(format).join("history.json")).expect("a file");
    serde_json::from_slice(&reported).expect("JSON")
}

fn kept(format: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(format)
}

/// `testdata/format-N` are data directories of control plane nodes, without the zero padding of
/// their logs. Format 1: from the first release, one of two nodes. Format 2: the last of four nodes
/// to join; a gateway has a TCP tunnel address. Format 3: a node that took the name of a lost one;
/// another node was removed after it joined. Format 4: an HTTP/2 port, and a rotated administrator
/// token. Format 5: UDP ports and a UDP route, traffic policies (one deleted), and a rollout.
/// Format 6: load balancing, capacity, a federation-wide rate limit, adaptive concurrency, and idle
/// timeouts. Format 7: a load-based rate limit, and priority by header. Format 7, upgraded: created
/// by the first release; a request queue, a byte rate limit, and packet loss. Format 8: shifts and
/// rollouts on three kinds of ports, a deadline, and a stripped prefix. Format 8, teams: a tenant,
/// roles, tokens, a Guardrail, a refused write and a team's revert. Format 8, statements: two
/// clusters' statements that agree, wait, are rejected or orphaned, with JWTs, weights and a shift
/// over a stated route. Format 8, relay: a relay and an outbound-only gateway. Format 8, names:
/// aliases, an external service, and a service with endpoint IPs and without failover. Format 8,
/// imports: clusters that import on demand, with requests and an expiry. Format 9: created by
/// `9918583`; a Guardrail with `gateways`, a rule for everybody, a budget and a rollback.
/// Format 9, undo: a change of weights that is taken back. Format 9, identity: certificates, an
/// authorizer, tokens from a cookie, and denied direct calls. Format 9, fleets: a standby, hosts
/// that join, are revoked or forgotten, zones, prices, boundaries and balancing by load.
/// Format 9, ecosystem: subsets, a fault by header, Dubbo and Thrift ports, a filter and APIs.
/// Format 9, staged: staged changes that pass, halt, revert or are stopped, and an exact undo.
/// Format 10 stores nothing new: two clusters, and a route that is changed.
/// `history.json` is the history that the release reported.
#[tokio::test]
async fn data_from_earlier_releases_is_read_and_reencoded_identically() {
    let dirs = [
        ("format-1", 1, 20),
        ("format-2", 4, 47),
        ("format-3", 4, 30),
        ("format-4", 1, 34),
        ("format-5", 1, 43),
        ("format-6", 1, 36),
        ("format-7", 3, 35),
        ("format-7-upgraded", 1, 9),
        ("format-8", 2, 25),
        ("format-8-teams", 1, 18),
        ("format-8-statements", 2, 33),
        ("format-8-relay", 1, 17),
        ("format-8-names", 1, 22),
        ("format-8-imports", 1, 30),
        ("format-9", 1, 34),
        ("format-9-undo", 1, 17),
        ("format-9-identity", 1, 7),
        ("format-9-fleets", 1, 28),
        ("format-9-ecosystem", 1, 19),
        ("format-9-staged", 1, 39),
        ("format-10", 1, 18),
    ];
    for (format, member, applied) in dirs {
        let dir = stored(format);
        let (store, machine) = Store::new();
        let disk = RaftDir::open(&dir.path().join("raft")).expect("a folder");
        let options = RaftOptions::new(MemberId::new(member).expect("not 0"), StartMode::Resume);
        let on_failure = |failure| panic!("{failure}");
        let raft = Raft::start(Box::new(disk), options, Same(machine), |_| NoPeers, on_failure);
        let raft = raft.expect("a good folder");
        raft.wait_applied(applied).await.expect("applied");
        raft.stop().await;

        let reported = reported(format);
        let history = serde_json::to_value(store.read().history(100)).expect("JSON");
        assert_eq!(history, reported, "{format}");
    }
}

#[test]
fn stored_callers_are_read_and_reencoded_identically() {
    let stored = std::fs::read(kept("format-9-staged").join("callers.json")).expect("a file");
    let mut history = rialto_insight::view::CallerHistory::default();
    history.remember(serde_json::from_slice(&stored).expect("callers"));
    assert_eq!(history.caller_count(), 6);
    assert_eq!(serde_json::to_vec(&history.past_callers(None, usize::MAX)).expect("JSON"), stored);
}
