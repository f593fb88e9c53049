use rialto_types::snapshot;

use super::*;
use crate::grpc::delta_entry;

fn names() -> Entry {
    delta_entry(&snapshot::SnapshotEntry::Names(snapshot::NamesEntry::new(
        "east".parse().expect("valid"),
        None,
    )))
}

fn raw(name: &str, bytes: &'static [u8]) -> Entry {
    Entry {
        name: name.into(),
        hash: crate::digest::sha256(bytes).to_vec().into(),
        bytes: bytes.into(),
    }
}

fn part(index: u64, entries: Vec<Entry>, removed: &[&str], last: bool) -> Delta {
    Delta {
        revision: Some(Revision::new(1, index).into()),
        entries,
        removed: removed.iter().map(|name| name.to_string()).collect(),
        last,
    }
}

#[test]
fn chunks_are_applied_atomically() {
    let mut assembly = Assembler::default();
    assert!(assembly.receive(part(5, vec![names()], &[], false)).expect("taken").is_none());
    assert_eq!(assembly.revision(), Revision::default(), "nothing is in service yet");
    let whole = assembly.receive(part(5, vec![], &[], true)).expect("taken").expect("whole");
    assert_eq!(whole.snapshot.revision, Revision::new(1, 5));
    assert!(whole.snapshot.names.is_some());
    assert_eq!(assembly.entry_hashes().len(), 1);
}

#[test]
fn an_empty_delta_advances_and_an_older_one_is_refused() {
    let mut assembly = Assembler::default();
    assembly.receive(part(5, vec![names()], &[], true)).expect("taken");
    let whole = assembly.receive(part(7, vec![], &[], true)).expect("taken").expect("whole");
    assert!(whole.snapshot.names.is_some(), "what was held stays");
    let older = assembly.receive(part(6, vec![], &["names"], true));
    assert!(matches!(older, Err(DeltaError::Older { .. })));
    assert_eq!(assembly.entry_hashes().len(), 1);
}

#[test]
fn a_wrong_hash_or_an_unreadable_entry_changes_nothing() {
    let mut assembly = Assembler::default();
    assembly.receive(part(5, vec![names()], &[], true)).expect("taken");
    let mut forged = names();
    forged.bytes = b"{}".as_slice().into();
    assert!(matches!(
        assembly.receive(part(6, vec![forged], &[], true)),
        Err(DeltaError::Entry(_))
    ));
    let odd = raw("route/books/reviews", b"{\"future\":{}}");
    assert!(matches!(assembly.receive(part(6, vec![odd], &[], true)), Err(DeltaError::Entry(_))));
    assert_eq!(assembly.revision(), Revision::new(1, 5));
    assert_eq!(assembly.entry_hashes().len(), 1);
}

#[test]
fn an_unreadable_access_entry_denies_its_service_and_no_other() {
    let mut assembly = Assembler::default();
    let odd =
        raw("access/books/reviews", b"{\"access\":{\"service\":\"books/reviews\",\"new\":1}}");
    let whole =
        assembly.receive(part(6, vec![names(), odd], &[], true)).expect("taken").expect("whole");
    let service: ServiceName = "books/reviews".parse().expect("valid");
    assert_eq!(whole.snapshot.access.get(&service), Some(&Access::Unreadable));
    assert_eq!(whole.unreadable.len(), 1);
    assert!(whole.snapshot.names.is_some());
}

#[test]
fn chunks_of_two_revisions_do_not_mix() {
    let mut assembly = Assembler::default();
    assembly.receive(part(5, vec![names()], &[], false)).expect("taken");
    assert!(matches!(assembly.receive(part(6, vec![], &[], true)), Err(DeltaError::Mixed { .. })));
}

#[test]
fn only_a_component_that_matches_requests_compiles_expressions() {
    let condition = serde_json::json!({"path": {"type": "RegularExpression", "value": "/a+"}});
    let rule =
        serde_json::json!({"source": "", "http": true, "condition": condition, "backends": []});
    let route = serde_json::json!({"route": {"service": "a/web", "rules": [rule]}});
    let route: SnapshotEntry = serde_json::from_value(route).expect("an entry");
    for matches_requests in [true, false] {
        let mut state = Assembler::new(matches_requests).current;
        state.insert(&delta_entry(&route)).expect("readable");
        let rule = &state.snapshot.routes.values().next().expect("a route").rules[0];
        assert_eq!(rule.patterns.matches_path(b"/aa"), matches_requests);
    }
}
