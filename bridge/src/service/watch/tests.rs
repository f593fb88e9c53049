use rialto_control::state::Command;
use rialto_control::state::command::{Action, Precondition, Put};
use rialto_types::id::Timestamp;
use rialto_types::object::Document;

use super::*;
use crate::limits::WATCH_PAGE_OBJECTS;

fn put(state: &mut State, index: u64, name: &str) {
    let spec = format!(r#"{{"namespaces": ["{name}-{index}"]}}"#);
    put_object(state, index, Kind::Workspace, name, &spec);
}

fn put_object(state: &mut State, index: u64, kind: Kind, name: &str, spec: &str) {
    let document = format!(
        r#"{{"apiVersion": "{}", "kind": "{kind}", "metadata": {{"name": "{name}"}},
            "spec": {spec}}}"#,
        kind.api_version()
    );
    let document = Document::from_json(document.as_bytes()).expect("a document");
    let resource = document.into_resource().expect("an object");
    let put = Put { resource, precondition: Precondition::None, fresh_issuer: None };
    let action = Action::Put(Box::new(put));
    let now = Timestamp::default();
    let actor = "test".into();
    let applied = state.apply(index, Command { now, actor, reason: None, action });
    applied.outcome.expect("an accepted write");
}

fn names(events: &[WatchEvent]) -> Vec<String> {
    let name = |event: &WatchEvent| match event {
        WatchEvent::Put(document) => Some(document.metadata.name.to_string()),
        WatchEvent::Delete(_) | WatchEvent::Bookmark(_) | WatchEvent::Reset(_) => None,
    };
    events.iter().filter_map(name).collect()
}

fn batches(update: WatchUpdate) -> Vec<Vec<WatchEvent>> {
    match update {
        WatchUpdate::List(pages) => pages.collect(),
        WatchUpdate::Changes(events) => vec![events],
    }
}

/// For an administrator who watches Workspaces.
fn update_since(state: &State, sent: Option<Revision>) -> WatchUpdate {
    let permissions = Permissions::of(state, &UserInfo::admin());
    WatchFilter { kind: Kind::Workspace, namespace: None, permissions }.update(state, sent, None)
}

fn events_since(state: &State, sent: Option<Revision>) -> Vec<WatchEvent> {
    batches(update_since(state, sent)).concat()
}

#[test]
fn a_list_comes_in_pages_with_one_bookmark_at_its_end() {
    for (objects, page_count) in [(0, 1), (WATCH_PAGE_OBJECTS, 1), (2 * WATCH_PAGE_OBJECTS + 1, 3)]
    {
        let mut state = State::default();
        let expected: Vec<String> = (0..objects).map(|number| format!("w{number:03}")).collect();
        for (index, name) in (1..).zip(&expected) {
            put(&mut state, index, name);
        }
        let pages = batches(update_since(&state, None));
        assert_eq!(pages.len(), page_count);
        let events = pages.concat();
        assert_eq!(names(&events), expected);
        assert!(matches!(events[objects..], [WatchEvent::Bookmark(at)] if at == state.revision()));
    }
}

#[test]
fn changes_arrive_in_order_with_each_object_once() {
    let mut state = State::default();
    put(&mut state, 1, "c");
    let sent = Some(state.revision());
    for (index, name) in [(2, "b"), (3, "a"), (4, "d"), (5, "b")] {
        put(&mut state, index, name);
    }
    assert_eq!(names(&events_since(&state, sent)), ["a", "d", "b"]);
}

#[test]
fn a_watch_from_a_revision_that_does_not_exist_starts_over() {
    let mut state = State::default();
    put(&mut state, 1, "a");
    let epoch = state.revision().epoch;
    for unknown in [Revision::new(epoch, 99), Revision::new(epoch + 1, 1)] {
        let events = events_since(&state, Some(unknown));
        assert!(matches!(events[0], WatchEvent::Reset(_)), "{events:?}");
        assert_eq!(names(&events), ["a"]);
    }
}

#[test]
fn a_watch_resumed_from_its_last_bookmark_misses_nothing() {
    let mut state = State::default();
    put(&mut state, 1, "c");
    let sent = Some(state.revision());
    put(&mut state, 2, "b");
    put(&mut state, 3, "a");
    let events = events_since(&state, sent);
    for read in 0..=events.len() {
        let (read, _) = events.split_at(read);
        let position = read.iter().rev().find_map(|event| match event {
            WatchEvent::Bookmark(revision) => Some(*revision),
            WatchEvent::Put(_) | WatchEvent::Delete(_) | WatchEvent::Reset(_) => None,
        });
        let mut seen = names(read);
        seen.extend(names(&events_since(&state, position.or(sent))));
        assert!(["a", "b"].iter().all(|name| seen.iter().any(|it| it == name)), "{seen:?}");
    }
}

#[test]
fn an_object_that_leaves_a_users_scope_is_deleted_for_them() {
    let mut state = State::default();
    let bind = |state: &mut State, index, name, scope| {
        let subjects = format!(r#"["user:{name}"]"#);
        let spec = format!(r#"{{"role": "auditor", "scope": "{scope}", "subjects": {subjects}}}"#);
        put_object(state, index, Kind::RoleBinding, name, &spec);
    };
    bind(&mut state, 1, "ann", "workspace:shop");
    bind(&mut state, 2, "bob", "workspace:shop");
    let before = state.clone();
    bind(&mut state, 3, "bob", "workspace:bank");
    bind(&mut state, 4, "cat", "workspace:bank");
    let ann = UserInfo { actor: "user:ann".into(), ..UserInfo::default() };
    let permissions = Permissions::of(&state, &ann);
    let filter = WatchFilter { kind: Kind::RoleBinding, namespace: None, permissions };
    let sent = Some(before.revision());

    let events = batches(filter.update(&state, sent, Some(&before))).concat();
    let [WatchEvent::Delete(key), WatchEvent::Bookmark(_)] = &events[..] else {
        panic!("{events:?}")
    };
    assert_eq!(key.name.as_str(), "bob");

    let resumed = batches(filter.update(&state, sent, None)).concat();
    assert!(matches!(resumed[0], WatchEvent::Reset(_)), "{resumed:?}");
    assert_eq!(names(&resumed), ["ann"]);
}

#[test]
fn a_cached_batch_is_only_for_the_same_position_and_the_latest_revision() {
    let cache = BatchCache::default();
    let at = |index| Revision::new(1, index);
    let batch = |index| WatchBatch::encode(&[WatchEvent::Bookmark(at(index))]);
    let from = (Kind::Workspace, None, at(1));
    cache.insert(from.clone(), at(3), &batch(3));
    // From a watch that was slow to encode it.
    cache.insert(from.clone(), at(2), &batch(2));
    assert_eq!(cache.get(&from, at(3)), Some(batch(3)));
    assert_eq!(cache.get(&from, at(2)), None);
    assert_eq!(cache.get(&from, at(4)), None);
    assert_eq!(cache.get(&(Kind::Workspace, None, at(2)), at(3)), None);
    assert_eq!(cache.get(&(Kind::Role, None, at(1)), at(3)), None);
}

#[test]
fn batches_that_depend_on_the_user_are_not_shared() {
    let is_shared = |user: &UserInfo, kind| {
        let permissions = Permissions::of(&State::default(), user);
        let filter = WatchFilter { kind, namespace: None, permissions };
        filter.shared_position(Some(Revision::new(1, 1))).is_some()
    };
    let admin = UserInfo::admin();
    assert!(is_shared(&admin, Kind::Workspace));
    assert!(!is_shared(&admin, Kind::Service));
    assert!(!is_shared(&UserInfo { actor: "user:guest".into(), ..admin }, Kind::Workspace));
}
