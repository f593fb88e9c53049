use serde_json::{Value, json};

use super::super::HttpRouteSpec;
use crate::resource::spec::ResourceSpec;

fn fault(rule: Value) -> Option<String> {
    let parent = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a" });
    let spec = json!({ "parentRefs": [parent], "rules": [rule] });
    let spec: HttpRouteSpec = serde_json::from_value(spec).expect("of Gateway API's shape");
    spec.check().err().map(|error| format!("{}: {}", error.field, error.reason))
}

fn headers(name: &str, value: &str) -> Value {
    let set = [json!({ "name": name, "value": value })];
    json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "set": set } })
}

#[test]
fn filters_are_parsed_in_gateway_api_format() {
    let redirect = json!({ "type": "RequestRedirect", "requestRedirect": {
        "scheme": "https", "path": { "type": "ReplacePrefixMatch", "replacePrefixMatch": "/new" },
    }});
    assert_eq!(fault(json!({ "filters": [redirect] })), None);
    let path = json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": "" });
    let strip = json!({ "type": "URLRewrite", "urlRewrite": { "path": path } });
    assert_eq!(fault(json!({ "filters": [strip] })), None);
    let rewrite = json!({ "type": "URLRewrite", "urlRewrite": { "hostname": "b.example" } });
    assert_eq!(fault(json!({ "filters": [headers("x-team", "books"), rewrite] })), None);
}

#[test]
fn invalid_filters_are_rejected_by_field() {
    let rewrite = json!({ "type": "URLRewrite", "urlRewrite": {
        "path": { "type": "ReplacePrefixMatch", "replacePrefixMatch": "/b" },
    }});
    let exact = json!([{ "path": { "type": "Exact", "value": "/a" } }]);
    let other = json!({ "type": "URLRewrite", "requestHeaderModifier": { "remove": ["x"] } });
    let mirror = |stated: Value| {
        let service = json!({
            "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "b",
        });
        let mut mirror = json!({ "backendRef": service });
        let fields = stated.as_object().expect("an object").clone();
        mirror.as_object_mut().expect("an object").extend(fields);
        json!({ "type": "RequestMirror", "requestMirror": mirror })
    };
    let twice = json!({ "filters": [mirror(json!({})), mirror(json!({ "percent": 5 }))] });
    assert_eq!(fault(twice), None, "there may be several");
    let redirect = json!({ "type": "RequestRedirect", "requestRedirect": {} });
    let none = json!({ "numerator": 1, "denominator": 0 });
    let cors = |cors: Value| json!({ "filters": [{ "type": "CORS", "cors": cors }] });
    for (rule, expect) in [
        (cors(json!({ "allowOrigins": ["a.example"] })), "cors.allowOrigins[0]: `a.example` is no"),
        (cors(json!({ "allowOrigins": ["https://a.*"] })), "cors.allowOrigins[0]: `https://a.*`"),
        (cors(json!({ "allowMethods": ["*", "PUT"] })), "cors.allowMethods: `*` must be the only"),
        (cors(json!({ "allowHeaders": ["a b"] })), "cors.allowHeaders[0]: `a b` is not a valid"),
        (cors(json!({ "maxAge": 0 })), "cors.maxAge: must be at least 1"),
        (
            json!({ "filters": [mirror(json!({ "percent": 101 }))] }),
            "requestMirror.percent: 101 of 100 is not a valid fraction",
        ),
        (
            json!({ "filters": [mirror(json!({ "fraction": none }))] }),
            "requestMirror.fraction: 1 of 0 is not a valid fraction",
        ),
        (
            json!({ "filters": [mirror(json!({ "percent": 1, "fraction": { "numerator": 1 } }))] }),
            "requestMirror: set `percent` or `fraction`",
        ),
        (json!({ "filters": [redirect, mirror(json!({}))] }), "the earlier RequestRedirect"),
        (json!({ "filters": [headers("Host", "a")] }), "`Host` cannot be changed by a route"),
        (json!({ "filters": [headers("a b", "a")] }), "`a b` is not a valid header name"),
        (json!({ "filters": [headers("a", "b\r\nc: d")] }), "the value of `a` must be printable"),
        (json!({ "filters": [headers("a", "b"), headers("a", "b")] }), "cannot be combined"),
        (json!({ "filters": [rewrite], "matches": exact }), "that is not `PathPrefix`"),
        (json!({ "filters": [other] }), "set its field, and no other"),
    ] {
        let fault = fault(rule).expect("refused");
        assert!(fault.starts_with("spec.rules[0].filters[") && fault.contains(expect), "{fault}");
    }
}
