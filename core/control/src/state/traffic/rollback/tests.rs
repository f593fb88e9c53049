use crate::compile::Compilation;
use crate::testing::session::StateFixture;

const ROLLOUT: &str = "rollout books/cart v2 50,100 5m errors<2%";
const STOP: &str = "steer books/cart stop";

/// The backends that must give up their sessions after the commands, which begin at revision 1.5.
fn released_after(commands: &[&str]) -> Vec<String> {
    let mut fixture = StateFixture::default();
    let services = ["cart", "v2", "v3"].map(|it| format!("service books/{it} http:80 exported"));
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster east {}");
    fixture.run(&format!("report east 1.1 {}", services.join(" ")));
    fixture.run(&route("@cart*1, @v2*0, @v3*0"));
    for command in commands {
        fixture.run(command);
    }
    fixture.run("restart");
    let compiled = Compilation::new(&fixture.state, &Compilation::default());
    let entries = compiled.sources(&"east".parse().expect("a name")).into_iter();
    let rules = entries.flat_map(|(_, source)| {
        let rialto_types::snapshot::SnapshotEntry::Route(route) = source.to_entry() else {
            return Vec::new();
        };
        route.rules
    });
    rules.flat_map(|rule| rule.rolled_back).map(|it| it.service.name.to_string()).collect()
}

fn route(backends: &str) -> String {
    let rule = format!(r#"{{"backendRefs": [{backends}], "sessionPersistence": {{}}}}"#);
    format!(r#"put HTTPRoute books/cart {{"parentRefs": [@cart], "rules": [{rule}]}}"#)
}

#[test]
fn every_kind_of_rollback_releases_the_sessions_of_the_canary() {
    for rollback in [STOP, "undo 1.5", "revert 1.4"] {
        assert_eq!(released_after(&[ROLLOUT, rollback]), ["v2"], "{rollback}");
    }
    assert_eq!(released_after(&[&route("@cart*1, @v2*1"), "undo 1.5"]), ["v2"]);
    assert_eq!(released_after(&[ROLLOUT, &route("@cart*1, @v2*0"), STOP]), ["v2"]);
    assert_eq!(
        released_after(&[&route("@cart*1, @v2*1"), "unshift books/cart", &route("@cart*1, @v2*0")]),
        ["v2"]
    );
}

#[test]
fn an_edit_of_the_weights_releases_nothing() {
    assert!(released_after(&[&route("@cart*1, @v2*1"), &route("@cart*1, @v2*0")]).is_empty());
}

#[test]
fn a_rollback_outlasts_the_record_of_its_rollout() {
    assert_eq!(released_after(&[ROLLOUT, STOP, STOP]), ["v2"]);
    let next = &ROLLOUT.replace("v2", "v3");
    assert_eq!(released_after(&[ROLLOUT, STOP, next]), ["v2"]);
    assert_eq!(released_after(&[ROLLOUT, STOP, next, STOP]), ["v2", "v3"]);
}

#[test]
fn a_backend_that_returns_gets_no_session_back() {
    assert_eq!(released_after(&[ROLLOUT, STOP, ROLLOUT]), ["v2"]);
    let deleted = "delete HTTPRoute books/cart";
    assert_eq!(released_after(&[ROLLOUT, STOP, deleted, &route("@cart*1, @v2*0")]), ["v2"]);
}
