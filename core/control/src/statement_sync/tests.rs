use std::time::{Duration, Instant};

use rialto_types::id::{Revision, Timestamp};
use rialto_types::object::Kind;
use rialto_types::resource::statement::{
    InvalidSpec, Statement, StatementChange, StatementContent, StatementSource,
};
use serde_json::json;

use super::*;
use crate::limits;

fn key(name: &str) -> Key {
    let namespace = Some("books".parse().expect("a namespace"));
    Key { kind: Kind::AccessPolicy, namespace, name: name.parse().expect("a name") }
}

fn with_reason(name: &str, generation: u64, reason: String) -> Statement {
    let created_at = Timestamp { unix_ms: 0 };
    let targets = vec!["books/details".parse().expect("a service")];
    Statement {
        key: key(name),
        source: StatementSource { uid: name.into(), generation, created_at, manager: None },
        staged: None,
        content: StatementContent::Invalid(InvalidSpec { field: "spec".into(), reason, targets }),
    }
}

fn statement(name: &str, generation: u64) -> Statement {
    with_reason(name, generation, String::new())
}

fn invalid(statement: &Statement) -> &InvalidSpec {
    let StatementContent::Invalid(invalid) = &statement.content else { panic!("it is valid") };
    invalid
}

#[test]
fn only_real_differences_are_proposed() {
    let stored = [statement("a", 1), statement("b", 1), statement("c", 1)];
    let mut batch = StatementBatch { stated: stored.to_vec(), ..StatementBatch::default() };
    batch.withdrawn.insert(key("never-stated"));
    assert!(differences(&batch, stored.iter()).is_empty());

    batch.stated = vec![statement("a", 1), statement("b", 2)];
    batch.withdrawn.insert(key("c"));
    let expected = StatementChange {
        stated: vec![statement("b", 2)],
        withdrawn: vec![key("c")],
        policy_crd_created_at: None,
    };
    assert_eq!(differences(&batch, stored.iter()), [expected]);
}

#[test]
fn a_listing_withdraws_only_within_its_kind_and_range() {
    let withdrawn = |kind, is_last| {
        let listing = KindListing { kind, after: Some(key("b")), keys: [key("d")].into(), is_last };
        let batch = StatementBatch { listings: vec![listing], ..StatementBatch::default() };
        let names = ["a", "b", "c", "d", "e"].into_iter();
        names.filter(|name| batch.withdraws(&key(name))).collect::<String>()
    };
    assert_eq!(withdrawn(Kind::AccessPolicy, false), "c");
    assert_eq!(withdrawn(Kind::AccessPolicy, true), "ce");
    assert_eq!(withdrawn(Kind::HttpRoute, true), "");
}

#[test]
fn commands_are_limited_and_withdraw_last() {
    let stored: Vec<_> = (0..600).map(|n| statement(&format!("old-{n}"), 1)).collect();
    let large = |name| with_reason(name, 1, "x".repeat(limits::STATEMENT_BATCH_BYTES_MAX * 2 / 3));
    let batch = StatementBatch {
        stated: vec![large("a"), large("b")],
        withdrawn: stored.iter().map(|it| it.key.clone()).collect(),
        listings: Vec::new(),
        policy_crd_created_at: Some(Timestamp::from_unix_ms(5_000)),
    };
    let changes = differences(&batch, stored.iter());
    let sizes: Vec<_> = changes.iter().map(|it| (it.stated.len(), it.withdrawn.len())).collect();
    assert_eq!(sizes, [(1, 0), (1, 499), (0, 101)]);

    let [first, second] = halves(&changes[1]).expect("many items");
    assert_eq!((first.stated.len(), first.withdrawn.len(), second.withdrawn.len()), (1, 249, 250));
    assert_eq!(halves(&changes[0]), None);
    for change in [&first, &second, &changes[2]] {
        assert_eq!(change.policy_crd_created_at, batch.policy_crd_created_at);
    }
}

#[test]
fn an_unreadable_statement_blocks_no_other_and_keeps_its_targets() {
    let spec = json!({ "targetRefs": [{ "name": "reviews" }], "ofTheFuture": true });
    let mut newer = json!(statement("newer", 1));
    newer["content"] = json!({ "valid": { "kind": "AccessPolicy", "spec": spec } });
    let json = json!({ "stated": [7, newer, statement("good", 1)], "withdrawn": [0, key("old")] });
    let (batch, skipped) = read_batch(json.to_string().as_bytes()).expect("a batch");
    assert_eq!(skipped, 2);
    assert_eq!(json!(invalid(&batch.stated[0]).targets), json!(["books/reviews"]));
    assert_eq!(batch.stated[1], statement("good", 1));
    assert!(batch.withdraws(&key("old")));
}

#[test]
fn an_oversized_statement_becomes_a_small_invalid_one() {
    let limited = within_size_limit(with_reason("a", 1, "x".repeat(limits::REST_BODY_BYTES_MAX)));
    assert!(invalid(&limited).reason.ends_with("split the object"));
    assert_eq!(invalid(&limited).targets, invalid(&statement("a", 1)).targets);
}

fn accepted(name: &str, generation: u64, index: u64) -> (StatementStatus, Revision) {
    let status = StatementStatus::new(&statement(name, generation), StatementVerdict::Accepted);
    (status, Revision::new(1, index))
}

/// `NAME` for each changed status, with `+` if it is served, and `-NAME` for each removed one.
fn sent(tracker: &mut StatusTracker) -> String {
    let StatusBatch { changed, removed } = tracker.poll_batch().unwrap_or_default();
    let changed =
        changed.iter().map(|it| format!("{}{}", it.key.name, if it.is_served { "+" } else { "" }));
    let removed = removed.iter().map(|key| format!("-{}", key.name));
    changed.chain(removed).collect::<Vec<_>>().join(" ")
}

#[test]
fn statuses_are_sent_on_change_and_a_version_stays_served() {
    let mut tracker = StatusTracker::default();
    tracker.handle_statuses(vec![accepted("a", 1, 9), accepted("b", 1, 5)]);
    tracker.handle_acknowledged(|revision| revision.index <= 5);
    assert_eq!(sent(&mut tracker), "a b+");
    tracker.handle_statuses(vec![accepted("a", 1, 9), accepted("b", 1, 12)]);
    tracker.handle_acknowledged(|_| false);
    assert_eq!(sent(&mut tracker), "");
    tracker.handle_acknowledged(|_| true);
    assert_eq!(sent(&mut tracker), "a+");
    assert!(!tracker.awaits_gateways());
    tracker.handle_statuses(vec![accepted("b", 2, 13)]);
    assert_eq!(sent(&mut tracker), "b -a");
}

#[test]
fn a_version_that_is_not_in_force_is_not_served() {
    let mut tracker = StatusTracker::default();
    tracker.handle_statuses(vec![accepted("a", 1, 1)]);
    tracker.handle_acknowledged(|_| true);
    let shadowed = StatementStatus::new(&statement("a", 1), StatementVerdict::Shadowed);
    tracker.handle_statuses(vec![(shadowed, Revision::new(1, 2))]);
    tracker.handle_acknowledged(|_| true);
    assert_eq!(sent(&mut tracker), "a");
}

#[test]
fn thousands_of_statuses_take_several_messages() {
    let mut tracker = StatusTracker::default();
    tracker.handle_statuses((0..1_200).map(|n| accepted(&format!("p-{n}"), 1, 1)).collect());
    let batches = std::iter::from_fn(|| tracker.poll_batch());
    assert_eq!(batches.map(|batch| batch.changed.len()).collect::<Vec<_>>(), [500, 500, 200]);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "an Instant cannot be made up otherwise")]
fn silence_needs_an_unbroken_observation_by_one_leader() {
    let start = Instant::now();
    let mut tracker = SilenceTracker::default();
    // Seconds, the term, whether connected (`None`: unknown), whether silent, and what is due.
    let rounds = [
        (0, 1, Some(false), false, None),
        (29, 1, Some(true), false, None),
        (31, 1, Some(false), false, None),
        (61, 2, Some(false), false, None),
        (80, 2, None, false, None),
        (91, 2, Some(false), false, None),
        (120, 2, Some(false), false, None),
        (121, 2, Some(false), false, Some(true)),
        (123, 2, Some(true), true, None),
        (130, 2, Some(false), true, None),
        (134, 2, Some(true), true, None),
        (144, 2, Some(true), true, Some(false)),
    ];
    for (seconds, term, is_connected, is_silent, expected) in rounds {
        let cluster = "east".parse().expect("a cluster");
        let agent =
            is_connected.map(|is_connected| AgentObservation { cluster, is_connected, is_silent });
        let now = start + Duration::from_secs(seconds);
        let due = tracker.observe(term, agent.into_iter().collect(), now);
        assert_eq!(due.first().map(|(_, is_silent)| *is_silent), expected, "at {seconds} s");
    }
}
