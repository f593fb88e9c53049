use rialto_control::state::Action;
use rialto_control::testing::session::StateFixture;
use serde_json::json;

use super::*;

#[test]
fn a_change_concerns_mirror_and_fallback_backends() {
    let mirror =
        json!({"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "shadow"}}});
    let rule = json!({"backendRefs": [{"name": "v2"}], "filters": [mirror]});
    let route = json!({"parentRefs": [{"name": "reviews"}], "rules": [rule]});
    assert_eq!(services(Kind::HttpRoute, &route), ["reviews", "shadow", "v2"]);

    let fallback = json!({"backendRef": {"name": "cache"}});
    let policy = json!({"targetRefs": [{"name": "reviews"}], "fallback": fallback});
    assert_eq!(services(Kind::TrafficPolicy, &policy), ["cache", "reviews"]);
}

#[test]
fn sign_ins_and_refusals_are_not_recent_changes() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("put Cluster east {}");
    let now = fixture.now;
    let recent = |state: &State| newest(state, 10, now, |_| true);
    let before = recent(&fixture.state);
    for number in 0..limits::VIEW_CHANGES_LOOK_BACK {
        fixture.run(&format!("as user:{number}"));
        fixture.apply(Action::Audit { summary: "signed in".into(), refused: None });
    }
    fixture.run("delete Workspace nothing");
    assert_eq!(recent(&fixture.state), before);

    let second = |by| {
        let query = ChangesQuery { by, ..ChangesQuery::default() };
        let mut page = changes(&fixture.state, &query, now, |_| String::new()).expect("a page");
        assert!(page.items[0].refused.is_some());
        page.items.remove(1).summary
    };
    assert_eq!(second(ActorFilter::People), before[0].summary);
    assert_eq!(second(ActorFilter::All), "signed in");
}

#[test]
fn changes_are_searched_and_filtered_by_time() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    let mut times = Vec::new();
    for (user, cluster) in [("ada", "east"), ("bob", "west"), ("ada", "north")] {
        fixture.now.unix_ms += 3_600_000;
        fixture.run(&format!("put Cluster {cluster} {{}}"));
        let summary = format!("{user} looked at {cluster}");
        fixture.apply(Action::Audit { summary, refused: None });
        let entries = fixture.state.history_entries();
        times.push(entries.take(2).map(|entry| entry.time).min());
    }
    let count = |search: &str, since: Option<Timestamp>, until: Option<Timestamp>| {
        let query =
            ChangesQuery { search: Some(search.into()), since, until, ..Default::default() };
        changes(&fixture.state, &query, fixture.now, |_| String::new())
            .map(|it| it.items.len())
            .ok()
    };
    assert_eq!(count("LOOKED  ada", None, None), Some(2));
    assert_eq!(count("cluster west", None, None), Some(1));
    assert_eq!(count("ada west", None, None), Some(0));
    assert_eq!(count("looked", times[1], None), Some(2));
    assert_eq!(count("", times[1], times[2]), Some(2));
    assert_eq!(count("", times[2], times[1]), Some(0));
    assert_eq!(count(&"x".repeat(limits::VIEW_SEARCH_BYTES_MAX + 1), None, None), None);
}

/// The names of the services that a document with this spec refers to.
fn services(kind: Kind, spec: &Value) -> Vec<String> {
    let metadata = json!({"namespace": "books", "name": "example"});
    let document =
        json!({"apiVersion": "v1", "kind": kind.as_str(), "metadata": metadata, "spec": spec});
    let mut subjects = BTreeSet::new();
    add_service_refs(&serde_json::from_value(document).expect("a document"), kind, &mut subjects);
    subjects.into_iter().map(|subject| subject.name).collect()
}
