use rialto_types::id::Timestamp;
use rialto_types::object::{Document, Kind, Metadata};

use super::*;
use crate::state::Action;
use crate::testing::session::StateFixture;

#[test]
fn large_changes_evict_old_ones_to_limit_memory() {
    let name = || "w".parse().expect("a name");
    let text = "x".repeat(limits::HISTORY_BYTES_MAX / 4);
    let mut history = HistoryLog::default();
    for index in 1..=5 {
        let after = Document {
            api_version: Kind::Workspace.api_version().into(),
            kind: Kind::Workspace.as_str().into(),
            metadata: Metadata::new(None, name()),
            spec: serde_json::Value::String(text.clone()),
            status: None,
        };
        let key = Key { kind: Kind::Workspace, namespace: None, name: name() };
        history.record_change(
            HistoryEntry {
                revision: Revision::new(1, index),
                time: Timestamp::default(),
                actor: "token:admin".into(),
                reason: None,
                summary: "changed".into(),
                changes: vec![ObjectChange { key, before: None, after: Some(after.into()) }],
                refused: None,
            },
            None,
        );
    }
    assert_eq!(history.oldest_revision(), Revision::new(1, 2));
    assert_eq!(history.newest(9).items.len(), 3);
    assert_eq!(history.gap_after(Revision::new(1, 1)), Some(Revision::new(1, 2)));
    assert_eq!(history.gap_after(Revision::new(1, 2)), None);
}

fn sign_in(fixture: &mut StateFixture, actor: &str) -> Revision {
    fixture.run(&format!("as {actor}"));
    fixture.apply(Action::Audit { summary: "signed in".into(), refused: None });
    fixture.state.newest_revision()
}

#[test]
fn one_actors_events_evict_nothing_of_others() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster east {}");
    let last = sign_in(&mut fixture, "user:ada");
    let before = fixture.state.history(usize::MAX);
    for number in 0..limits::AUDIT_ENTRIES_MAX {
        sign_in(&mut fixture, "user:eve");
        fixture.run("delete Workspace nothing");
        let expires = Timestamp::from_unix_ms(1 + u64::try_from(number).expect("small"));
        fixture.apply(Action::EndSession { id: number.to_string(), expires });
    }
    fixture.run("restart");
    let mut after = fixture.state.history(usize::MAX);
    let own: Vec<_> = after.items.drain(..limits::EVENT_ENTRIES_PER_ACTOR_MAX).collect();
    assert!(own.iter().all(|entry| entry.actor == "user:eve"));
    assert_eq!(after, before);

    let through = fixture.state.history_gap_after(last).expect("more than is kept for the log");
    let kept = fixture.state.entries_to_log().take_while(|entry| entry.revision > through);
    let expected = (through.index + 1..=fixture.state.applied_index()).rev();
    assert!(kept.map(|entry| entry.revision.index).eq(expected));
}

#[test]
fn the_events_of_many_actors_are_limited_and_evict_no_change() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    let changes = fixture.state.history_entries().count();
    for number in 0..=limits::EVENT_ENTRIES_MAX {
        sign_in(&mut fixture, &format!("user:{number}"));
    }
    assert_eq!(fixture.state.history_entries().count(), changes + limits::EVENT_ENTRIES_MAX);
    assert!(fixture.state.history_entries().all(|entry| entry.actor != "user:0"));
    assert!(fixture.state.entries_to_log().any(|entry| entry.actor == "user:0"));
}

#[test]
fn the_revision_of_an_event_names_the_state_at_that_time() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster east {}");
    let changed = fixture.state.revision();
    let event = sign_in(&mut fixture, "user:ada");
    assert_eq!(fixture.state.effective_revision(event), changed);
    let future = Revision::new(1, 99);
    assert_eq!(fixture.state.effective_revision(future), future);
    let undo = fixture.state.plan_undo(event).expect_err("nothing to undo");
    assert!(undo.detail.contains("changed 0 objects"), "{undo}");

    let reverted = fixture.apply(Action::Revert { to: event });
    assert_eq!(reverted.outcome, Ok(crate::state::Success::Reverted(Vec::new())));
    assert!(fixture.apply(Action::Revert { to: future }).outcome.is_err());
}
