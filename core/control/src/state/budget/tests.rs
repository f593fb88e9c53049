use rialto_types::snapshot::SnapshotEntry;

use super::*;
use crate::compile::Compilation;
use crate::size::json_bytes;
use crate::statement_sync::{IgnoredPolicies, StatementBatch};
use crate::testing::session::StateFixture;

fn two_teams(format: u8) -> StateFixture {
    let mut fixture = StateFixture::default();
    for line in [
        &format!("bootstrap 1 demo {format}"),
        "put Cluster east {}",
        r#"put Workspace a {"namespaces": ["a"]}"#,
        r#"put Workspace b {"namespaces": ["b"]}"#,
        "report east 1.1 service a/web http:80 exported service b/web http:80 exported",
    ] {
        fixture.run(line);
    }
    fixture
}

fn previews(count: usize) -> String {
    let names: Vec<_> = (0..count).map(|it| format!("checkout-preview-{it:05}")).collect();
    format!(r#"put Workspace previews {{"namespaces": {names:?}}}"#)
}

/// Each rule names the workspace `previews` 64 times.
fn policy(name: &str, rules: usize) -> String {
    let from = [r#"{"workspaces": ["previews"]}"#; 64].join(",");
    let rules = vec![format!(r#"{{"from": [{from}]}}"#); rules].join(",");
    format!(
        r#"AccessPolicy {name} {{"targetRefs": [@web], "action": "ALLOW", "rules": [{rules}]}}"#
    )
}

#[track_caller]
fn expect(fixture: &mut StateFixture, line: &str, part: &str) {
    let output = fixture.run(line);
    assert!(output.contains(part), "{output}");
}

fn entries(compiled: &Compilation) -> Vec<SnapshotEntry> {
    let sources = compiled.sources(&"east".parse().expect("a cluster"));
    sources.iter().map(|(_, source)| source.to_entry()).collect()
}

#[test]
fn policies_are_charged_what_they_compile_to() {
    let fixture = &mut two_teams(9);
    fixture.run(&previews(100));
    expect(fixture, &format!("put {}", policy("a/one", 16)), "created");
    let all = entries(&Compilation::new(&fixture.state, &Compilation::default()));
    let real = all.iter().map(json_bytes).max().expect("entries");
    let estimate = fixture.state.compiled_bytes(&"a/web".parse().expect("a service"));
    assert!((real..real + real / 20).contains(&estimate), "{estimate} for {real}");
    expect(fixture, &format!("put {}", policy("a/two", 16)), "workspace:a: `compiledBytes`");
    expect(fixture, &format!("put {}", policy("b/two", 16)), "created");
    expect(fixture, &format!("put {}", policy("unowned/big", 64)), "would compile to");
}

#[test]
fn a_service_that_outgrows_a_message_is_closed_alone_until_it_shrinks() {
    for format in [8, 9] {
        let fixture = &mut two_teams(format);
        fixture.run(&previews(1));
        fixture.run(&format!("put {}", policy("a/big", 64)));
        fixture.run(r#"put TrafficPolicy a/t {"targetRefs": [@web], "ejection": {"errors": 1}}"#);
        let small = Compilation::new(&fixture.state, &Compilation::default());
        fixture.run(&previews(100));
        fixture.run("restart");
        let large = Compilation::new(&fixture.state, &small);
        assert!(json_bytes(&entries(&large)) < 10_000);
        assert_eq!(large.changed_services(&small), ["a/web".parse().expect("a service")].into());
        expect(fixture, "call checkout-preview-00000 a/web", "configuration-too-large");
        expect(fixture, "told AccessPolicy a/big", "all calls to it are denied");
        expect(fixture, "told Workspace previews", "closes its service");
        fixture.run(&previews(1));
        assert_eq!(entries(&Compilation::new(&fixture.state, &large)), entries(&small));
    }
}

#[test]
fn a_workspace_that_is_over_its_budget_at_the_upgrade_can_only_shrink() {
    let fixture = &mut two_teams(8);
    fixture.run(&previews(100));
    expect(fixture, &format!("put {}", policy("a/big", 32)), "created");
    expect(fixture, "told Workspace a", "of the 4194304 `compiledBytes`");
    fixture.run("finish-upgrade");
    expect(fixture, &format!("put {}", policy("a/big", 33)), "exceeds the budget");
    expect(fixture, &format!("put {}", policy("a/big", 31)), "changed");
}

#[test]
fn one_workspace_cannot_take_all_statements_of_a_cluster() {
    let fixture = &mut two_teams(9);
    let max = limits::BUDGET_OBJECTS_DEFAULT * limits::BUDGET_STATEMENTS_FACTOR;
    let all: Vec<_> = (0..=max).map(|it| format!("east HTTPRoute a/r{it} invalid")).collect();
    expect(fixture, &format!("state {}", all.join(" and ")), "a/r4000 is ignored: workspace:a");
    fixture.run("state east HTTPRoute b/r invalid");
    assert_eq!(fixture.state.statement_verdicts().len(), max + 1);
    let grant = r#"{"role": "service-owner", "scope": "federation", "subjects": ["agent:east"]}"#;
    fixture.run(&format!("put RoleBinding git {grant}"));
    fixture.run(r#"put Workspace a {"namespaces": ["a"], "budget": {"objects": 0}}"#);
    fixture.run(&format!("state east {}", policy("a/late", 1)));
    expect(fixture, "call b a/web", "AccessPolicy `a/late`");
    expect(fixture, &format!("state east {}", policy("a/later", 1)), "is ignored");

    // The ignored one is stated again as soon as nothing else closes the service.
    let east = &"east".parse().expect("a cluster");
    let late = fixture.state.statements_of(east).find(|it| it.key.name.as_str() == "late");
    let mut later = late.expect("stored").clone();
    later.key.name = "later".parse().expect("a name");
    let batch = StatementBatch { stated: vec![later], ..StatementBatch::default() };
    let mut ignored = IgnoredPolicies::default();
    ignored.handle_batch(&batch, &fixture.state, east);
    assert!(ignored.take_storable(&fixture.state, east).is_empty());
    fixture.run(r#"put Workspace a {"namespaces": ["a"]}"#);
    assert_eq!(ignored.take_storable(&fixture.state, east), batch);
}

#[test]
fn a_change_can_be_undone_however_much_another_workspace_writes() {
    for (format, outcome, reserved) in [(8, "no longer kept", 0), (9, "deleted", 54)] {
        let fixture = &mut two_teams(format);
        fixture.run(&format!("put {}", policy("b/own", 1)));
        let revision = fixture.state.revision();
        for number in 0..limits::HISTORY_ENTRIES_MAX + 200 {
            let spec = format!(r#"{{"targetRefs": [@web], "order": ["c{number}"]}}"#);
            fixture.run(&format!("put FailoverPolicy a/busy {spec}"));
        }
        fixture.run("restart");
        let changes = fixture.state.history_entries().filter(|it| !it.changes.is_empty());
        assert_eq!(changes.count(), limits::HISTORY_ENTRIES_MAX + reserved);
        expect(fixture, &format!("undo {revision}"), outcome);
    }
}
