use rialto_types::resource::route::{HttpMatch, PathMatch};
use serde_json::{Value, json};

use super::*;

/// A rule for what begins with `/old`, with one filter.
fn rule(filter: Value) -> RouteRule {
    let path = PathMatch { kind: PathMatchKind::PathPrefix, value: "/old".into() };
    RouteRule {
        source: "HTTPRoute books/reviews rule 0".into(),
        http: true,
        condition: Some(HttpMatch { path: Some(path), ..HttpMatch::default() }),
        filters: vec![serde_json::from_value(filter).expect("a filter")],
        ..RouteRule::default()
    }
}

#[test]
fn a_prefix_is_replaced_by_whole_segments() {
    for (replacement, path, expect) in [
        ("/new", "/old/a", "/new/a"),
        ("/new/", "/old/a", "/new/a"),
        ("/new", "/old", "/new"),
        ("/", "/old/a", "/a"),
        ("/", "/old", "/"),
        ("", "/old/a", "/a"),
        ("", "/old/", "/"),
        ("", "/old", "/"),
    ] {
        let modifier = json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": replacement });
        let rule = rule(json!({ "type": "URLRewrite", "urlRewrite": { "path": modifier } }));
        assert_eq!(
            RouteFilters { rule: &rule }.rewritten_path(path).as_deref(),
            Some(expect),
            "{replacement}"
        );
    }
}

#[test]
fn a_redirect_preserves_unspecified_url_components() {
    let http = HttpRequest::new("GET", "/old/a", Some("b=c"), &[]);
    for (redirect, expect) in [
        (json!({}), "http://reviews:9080/old/a?b=c"),
        (json!({ "scheme": "https" }), "https://reviews/old/a?b=c"),
        (json!({ "scheme": "https", "port": 443 }), "https://reviews/old/a?b=c"),
        (json!({ "scheme": "https", "port": 80 }), "https://reviews:80/old/a?b=c"),
        (json!({ "port": 80 }), "http://reviews/old/a?b=c"),
        (json!({ "hostname": "new.example", "port": 81 }), "http://new.example:81/old/a?b=c"),
        (
            json!({ "path": { "type": "ReplaceFullPath", "replaceFullPath": "/" } }),
            "http://reviews:9080/?b=c",
        ),
    ] {
        let rule = rule(json!({ "type": "RequestRedirect", "requestRedirect": redirect }));
        let reported = RouteFilters { rule: &rule }.redirect("reviews:1", 9080, &http);
        assert_eq!(reported, Some((302, expect.into())));
    }
}

#[test]
fn the_gateways_own_responses_get_the_rules_headers() {
    let set = [("Cache-Control", "no-store"), ("cache-control", "ignored")];
    let set = set.map(|(name, value)| json!({ "name": name, "value": value }));
    let modifier = json!({ "set": set });
    let rule =
        rule(json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": modifier }));
    let fields = RouteFilters { rule: &rule }.local_reply_headers(&HttpRequest::new(
        "GET",
        "/old",
        None,
        &[],
    ));
    assert_eq!(fields, [HeaderField { name: "Cache-Control".into(), value: "no-store".into() }]);
}
