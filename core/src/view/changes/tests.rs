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

/// The names of the services that a document with this spec refers to.
fn services(kind: Kind, spec: &Value) -> Vec<String> {
    let metadata = json!({"namespace": "books", "name": "example"});
    let document =
        json!({"apiVersion": "v1", "kind": kind.as_str(), "metadata": metadata, "spec": spec});
    let mut subjects = BTreeSet::new();
    add_service_refs(&serde_json::from_value(document).expect("a document"), kind, &mut subjects);
    subjects.into_iter().map(|subject| subject.name).collect()
}
