use std::time::Duration;

use expect_test::expect;
use rialto_types::api::{History, HistoryEntry};
use rialto_types::id::{Revision, Timestamp};

use super::{DAY_SECONDS, parse_time, table, user_changes};

#[test]
fn a_time_is_an_age_a_date_or_exact() {
    let now: Timestamp = "2026-03-10T12:00:00Z".parse().expect("a time");
    let cases = [
        ("90m", Some("2026-03-10T10:30:00.000Z")),
        ("7d", Some("2026-03-03T12:00:00.000Z")),
        ("999999d", Some("1970-01-01T00:00:00.000Z")),
        ("2026-02-28", Some("2026-03-01T00:00:00.000Z")),
        ("2026-03-01T09:00:00+01:00", Some("2026-03-01T08:00:00.000Z")),
        ("yesterday", None),
        ("2026-13-01", None),
        ("-1d", None),
        ("", None),
    ];
    for (text, expected) in cases {
        let found = parse_time(text, Duration::from_secs(DAY_SECONDS), now);
        let found = found.ok().map(|time| time.to_string());
        assert_eq!(found.as_deref(), expected, "{text}");
    }
}

#[test]
fn a_rejected_change_is_shown_as_rejected() {
    let entry = HistoryEntry {
        revision: Revision::new(1, 7),
        time: Timestamp::from_unix_ms(1_000),
        actor: "token:admin".into(),
        reason: Some("maintenance".into()),
        summary: "drain cluster east".into(),
        changes: vec![],
        refused: Some("no cluster is named east".into()),
    };
    let done = HistoryEntry { reason: None, refused: None, ..entry.clone() };
    let history = History { items: vec![entry, done], oldest: Revision::new(1, 1) };
    expect![[r#"
        REVISION  TIME                      ACTOR        CHANGE                                                  REASON
        1.7       1970-01-01T00:00:01.000Z  token:admin  refused: no cluster is named east (drain cluster east)  maintenance
        1.7       1970-01-01T00:00:01.000Z  token:admin  drain cluster east                                      –
    "#]]
    .assert_eq(&table(&history));
}

#[test]
fn agent_reports_do_not_crowd_out_user_changes() {
    let entry = |at, actor: &str| HistoryEntry {
        revision: Revision::new(1, at),
        time: Timestamp::from_unix_ms(1_000),
        actor: actor.into(),
        reason: None,
        summary: "a change".into(),
        changes: vec![],
        refused: None,
    };
    let reports = (10..40).rev().map(|at| entry(at, "agent:east"));
    let others = [entry(9, "token:admin"), entry(8, "member:bridge-1"), entry(7, "token:admin")];
    let items: Vec<_> = reports.chain(others).collect();
    let history = History { items, oldest: Revision::new(1, 1) };
    let (shown, omitted) = user_changes(history.clone(), 20);
    let revisions: Vec<u64> = shown.items.iter().map(|entry| entry.revision.index).collect();
    assert_eq!((revisions, omitted), (vec![9, 7], 31));
    let (shown, omitted) = user_changes(history, 1);
    assert_eq!((shown.items.len(), omitted), (1, 30));
}
