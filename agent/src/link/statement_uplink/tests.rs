use rialto_control::statement_sync::{differences, read_batch};
use rialto_types::id::Timestamp;
use rialto_types::object::Spec;
use rialto_types::resource::statement::{InvalidSpec, StatementContent, StatementSource};

use super::*;

const KIND: Kind = Kind::AccessPolicy;

fn statement(name: &str, generation: u64) -> Statement {
    let namespace = Some("books".parse().expect("a namespace"));
    let created_at = Timestamp { unix_ms: 0 };
    let invalid = InvalidSpec { field: "spec".into(), reason: String::new(), targets: Vec::new() };
    Statement {
        key: Key { kind: KIND, namespace, name: name.parse().expect("a name") },
        source: StatementSource { uid: name.into(), generation, created_at, manager: None },
        staged: None,
        content: StatementContent::Invalid(invalid),
    }
}

fn cluster(listed: &[Kind], names: &[impl AsRef<str>]) -> ClusterStatements {
    let statements = names.iter().map(|name| statement(name.as_ref(), 1));
    ClusterStatements {
        listed: listed.iter().copied().collect(),
        statements: statements.map(|it| (it.key.clone(), it)).collect(),
        policy_crd_created_at: None,
    }
}

fn connected() -> StatementUplink {
    let mut uplink = StatementUplink::default();
    uplink.handle_format(Format::EIGHTH);
    uplink
}

fn status_of(statement: &Statement, is_served: bool) -> StatusBatch {
    let accepted = StatementStatus::new(statement, StatementVerdict::Accepted);
    StatusBatch { changed: vec![StatementStatus { is_served, ..accepted }], removed: Vec::new() }
}

/// Applies to `stored` all that is due, as the control plane does, and returns the batches.
fn sync(
    uplink: &mut StatementUplink,
    current: &ClusterStatements,
    stored: &mut Map<Key, Statement>,
    now: Instant,
) -> Vec<StatementBatch> {
    let mut batches = Vec::new();
    while let StatementAction::Send(batch) = uplink.poll(current, now) {
        let (batch, _) = read_batch(&serde_json::to_vec(&batch).expect("JSON")).expect("a batch");
        let changes = differences(&batch, stored.values());
        for change in changes {
            stored.extend(change.stated.into_iter().map(|it| (it.key.clone(), it)));
            for key in &change.withdrawn {
                stored.remove(key);
            }
        }
        uplink.handle_done();
        batches.push(batch);
    }
    batches
}

#[test]
fn an_older_control_plane_is_sent_nothing_and_the_statuses_say_why() {
    let (now, current) = (Instant::now(), cluster(&[KIND], &["a"]));
    let mut uplink = StatementUplink::default();
    assert_eq!(uplink.poll(&current, now), StatementAction::Nothing);
    assert!(uplink.statuses().is_empty());
    uplink.handle_format(Format::SEVENTH);
    assert_eq!(uplink.poll(&current, now), StatementAction::Nothing);
    let status = uplink.statuses().values().next().expect("a status");
    assert!(format!("{:?}", status.verdict).contains("rialto upgrade finish"));

    uplink.handle_format(Format::EIGHTH);
    assert!(matches!(uplink.poll(&current, now), StatementAction::Send(_)));
    // The next node's format is not known.
    uplink.handle_disconnected();
    assert_eq!(uplink.poll(&current, now), StatementAction::Nothing);
}

#[test]
fn only_a_listed_kind_withdraws() {
    let (now, mut uplink) = (Instant::now(), connected());
    let all = cluster(&[], &["a", "b", "c"]).statements;
    let mut stored = all.clone();
    assert!(sync(&mut uplink, &ClusterStatements::default(), &mut stored, now).is_empty());
    sync(&mut uplink, &cluster(&[Kind::HttpRoute], &["a"]), &mut stored, now);
    assert_eq!(stored, all);

    sync(&mut uplink, &cluster(&[KIND], &["a", "b"]), &mut stored, now);
    assert_eq!(stored.len(), 2);
    // The CRD is removed, and comes back with one of the objects.
    sync(&mut uplink, &ClusterStatements::default(), &mut stored, now);
    assert_eq!(stored.len(), 2);
    let current = cluster(&[KIND], &["b"]);
    sync(&mut uplink, &current, &mut stored, now);
    assert_eq!(stored, current.statements);
}

#[test]
fn every_withdrawal_has_the_age_of_the_crd() {
    let now = Instant::now();
    let policy_crd_created_at = Some(Timestamp::from_unix_ms(5_000));
    let recreated = ClusterStatements { policy_crd_created_at, ..cluster(&[KIND], &["b"]) };
    let before = cluster(&[KIND], &["a", "b"]);
    let mut running = connected();
    sync(&mut running, &before, &mut Map::default(), now);
    let restarted = connected();
    for mut uplink in [running, restarted] {
        let batches = sync(&mut uplink, &recreated, &mut before.statements.clone(), now);
        let changes = differences(&batches[0], before.statements.values());
        assert_eq!(changes[0].withdrawn, [statement("a", 1).key]);
        assert_eq!(changes[0].policy_crd_created_at, policy_crd_created_at);
    }
}

#[test]
fn thousands_of_objects_are_synchronised_in_chunks_and_then_by_deltas() {
    let (now, mut uplink) = (Instant::now(), connected());
    let names = |first: u32| (0..2_200).map(|n| format!("p-{}", first + 2 * n)).collect::<Vec<_>>();
    let mut stored = cluster(&[], &names(1)).statements;
    let mut current = cluster(&[KIND], &names(0));
    let batches = sync(&mut uplink, &current, &mut stored, now);
    assert_eq!(stored, current.statements);
    assert_eq!(batches.len(), 9);
    let first_listing = batches.iter().position(|it| !it.listings.is_empty());
    assert_eq!(first_listing, batches.iter().rposition(|it| !it.stated.is_empty()));

    let (changed, gone) = (statement("p-2", 2), statement("p-4", 1).key);
    current.statements.insert(changed.key.clone(), changed.clone());
    current.statements.remove(&gone);
    let delta = StatementBatch {
        stated: vec![changed],
        withdrawn: [gone].into(),
        ..StatementBatch::default()
    };
    assert_eq!(sync(&mut uplink, &current, &mut stored, now), [delta]);

    uplink.handle_disconnected();
    uplink.handle_format(Format::EIGHTH);
    let mut restored = Map::default();
    sync(&mut uplink, &current, &mut restored, now);
    assert_eq!(restored, current.statements);
}

#[test]
fn one_batch_is_in_flight_until_it_times_out() {
    let (now, mut uplink) = (Instant::now(), connected());
    assert!(matches!(uplink.poll(&cluster(&[], &["a"]), now), StatementAction::Send(_)));
    let current = cluster(&[], &["a", "b"]);
    assert_eq!(uplink.poll(&current, now + limits::STATEMENTS_TIMEOUT), StatementAction::Nothing);
    let late = now + limits::STATEMENTS_TIMEOUT * 2;
    assert_eq!(uplink.poll(&current, late), StatementAction::TimedOut);
}

#[test]
fn a_version_stays_served_across_sessions() {
    let mut uplink = connected();
    uplink.handle_statuses(status_of(&statement("a", 1), true));
    uplink.handle_disconnected();
    for (generation, is_served) in [(1, true), (2, false)] {
        uplink.handle_statuses(status_of(&statement("a", generation), false));
        assert_eq!(uplink.statuses().values().next().map(|it| it.is_served), Some(is_served));
    }
}

#[test]
fn a_late_command_of_an_earlier_session_is_repaired() {
    let (now, mut uplink) = (Instant::now(), connected());
    let (current, mut stored) = (cluster(&[KIND], &["a"]), Map::default());
    sync(&mut uplink, &current, &mut stored, now);
    for late in [statement("a", 0), statement("deleted", 1)] {
        uplink.handle_statuses(status_of(&late, false));
        stored.insert(late.key.clone(), late);
    }
    sync(&mut uplink, &current, &mut stored, now + limits::STATEMENTS_COMPARE_INTERVAL);
    assert_eq!(stored, current.statements);
}

#[test]
fn an_alias_is_held_back_until_the_upgrade_is_finished() {
    let mut current = cluster(&[KIND, Kind::ServiceAlias], &["a"]);
    let mut alias = statement("b", 1);
    (alias.key.kind, alias.key.namespace) = (Kind::ServiceAlias, None);
    current.statements.insert(alias.key.clone(), alias.clone());
    let (mut uplink, mut stored) = (connected(), Map::default());
    sync(&mut uplink, &current, &mut stored, Instant::now());
    assert_eq!(stored.len(), 1);
    assert_eq!(uplink.statuses().get(&alias.key), Some(&refusal(&alias)));
    uplink.handle_format(Format::NINTH);
    sync(&mut uplink, &current, &mut stored, Instant::now());
    assert_eq!(stored, current.statements);
}

#[test]
fn a_newer_spec_is_invalid_and_keeps_its_targets_until_the_upgrade_is_finished() {
    let spec = serde_json::json!({
        "targetRefs": [{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "web"}],
        "action": "ALLOW",
        "rules": [{}],
        "requireCertificate": true,
    });
    let spec = Spec::AccessPolicy(serde_json::from_value(spec).expect("a spec"));
    let newer = Statement { content: StatementContent::Valid(Box::new(spec)), ..statement("a", 1) };
    let mut current = cluster(&[KIND], &["a"]);
    current.statements.insert(newer.key.clone(), newer);
    let (mut uplink, mut stored) = (connected(), Map::default());
    let batches = sync(&mut uplink, &current, &mut stored, Instant::now());
    let StatementContent::Invalid(sent) = &batches[0].stated[0].content else { panic!("valid") };
    assert_eq!(sent.targets[0].to_string(), "books/web");
    uplink.handle_format(Format::NINTH);
    sync(&mut uplink, &current, &mut stored, Instant::now());
    assert_eq!(stored, current.statements);
}
