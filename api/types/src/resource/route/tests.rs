use serde_json::{Value, json};

use super::{GrpcRouteSpec, HttpRouteSpec};
use crate::format::Format;
use crate::resource::spec::ResourceSpec;
use crate::snapshot::{RouteEntry, RouteRule, SnapshotEntry};

/// Parses a route with this one rule.
pub(super) fn route(rule: Value) -> Result<HttpRouteSpec, String> {
    let parent = json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a" });
    let spec = json!({ "parentRefs": [parent], "rules": [rule] });
    let spec: HttpRouteSpec = serde_json::from_value(spec).map_err(|error| error.to_string())?;
    spec.check().map_err(|error| format!("{}: {}", error.field, error.reason))?;
    Ok(spec)
}

/// Checks that each of these rules is rejected with an error that names the field.
fn check_refused(rules: impl IntoIterator<Item = (Value, &'static str)>) {
    for (rule, expect) in rules {
        let fault = route(rule).expect_err(expect);
        assert!(fault.contains(expect), "{fault}");
    }
}

/// A rule as a gateway of that format receives it.
fn for_reader(rule: &Value, reader: Format) -> Value {
    let rule: RouteRule = serde_json::from_value(rule.clone()).expect("a rule");
    let service = "books/reviews".parse().expect("a service");
    let entry = SnapshotEntry::Route(RouteEntry { service, rules: vec![rule] });
    assert_eq!(entry.format(), Format::FIFTH);
    let Some(SnapshotEntry::Route(entry)) = entry.for_reader(reader) else { panic!("an entry") };
    assert!(SnapshotEntry::Route(entry.clone()).format() <= reader);
    serde_json::to_value(&entry.rules[0]).expect("JSON")
}

/// A rule that leads to one backend.
fn compiled(rule: Value) -> Value {
    let mut whole = json!({
        "source": "HTTPRoute books/reviews rule 0", "port": null, "http": true, "condition": null,
        "backends": [{ "service": "books/v1", "port": null, "weight": 1 }], "timeout": null,
    });
    let Value::Object(fields) = rule else { panic!("an object") };
    whole.as_object_mut().expect("an object").extend(fields);
    whole
}

#[test]
fn a_bad_regular_expression_is_refused_by_field() {
    let of_path = |value: &str| json!([{ "path": { "type": "RegularExpression", "value": value }}]);
    let of_value =
        |value: &str| [json!({ "type": "RegularExpression", "name": "a", "value": value })];
    let fine = route(json!({ "matches": of_path("/v[0-9]+|.*\\.png") })).expect("read");
    assert_eq!(fine.format(), Format::FIFTH);
    let many: Vec<Value> = (0..43).flat_map(|_| of_value("a")).collect();
    check_refused([
        (json!({ "matches": of_path("/a(") }), "spec.rules[0].matches[0].path.value: `/a(` is no"),
        (
            json!({ "matches": [{ "headers": of_value("[") }] }),
            "spec.rules[0].matches[0].headers[0].value: `[` is no",
        ),
        (
            json!({ "matches": [{ "queryParams": of_value("[") }] }),
            "spec.rules[0].matches[0].queryParams[0].value: `[` is no",
        ),
        (
            json!({ "matches": vec![json!({ "headers": many }); 3] }),
            "spec.rules: have 129 regular expressions",
        ),
    ]);
}

#[test]
fn unsupported_features_are_rejected_by_name() {
    let backend = json!({
        "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a", "filters": [],
    });
    check_refused([
        (json!({ "filters": [{ "type": "ExtensionRef" }] }), "unknown variant `ExtensionRef`"),
        (json!({ "filters": [{ "type": "ExternalAuth" }] }), "unknown variant `ExternalAuth`"),
        (json!({ "backendRefs": [backend] }), "unknown field `filters`"),
        (json!({ "hostnames": ["a.example"] }), "unknown field `hostnames`"),
    ]);
}

#[test]
fn a_gateway_without_regex_support_rejects_requests_that_might_match() {
    let condition = json!({
        "method": "GET", "path": { "type": "RegularExpression", "value": "/a.*" },
        "headers": [{ "type": "Exact", "name": "a", "value": "1" }],
    });
    let older = for_reader(&compiled(json!({ "condition": condition })), Format::FOURTH);
    let left = json!({
        "method": "GET", "headers": [{ "type": "Exact", "name": "a", "value": "1" }],
    });
    assert_eq!((&older["condition"], &older["backends"]), (&left, &json!([])));
}

#[test]
fn timeouts_and_retries_are_limited() {
    let of_attempt = |request: &str| json!({ "request": request, "backendRequest": "2s" });
    for fine in [
        json!({ "timeouts": of_attempt("2s"), "retry": {} }),
        json!({ "timeouts": of_attempt("0s"), "retry": { "codes": [500, 503], "attempts": 0 } }),
    ] {
        assert_eq!(route(fine).expect("read").format(), Format::FIFTH);
    }
    check_refused([
        (json!({ "timeouts": of_attempt("1s") }), "rules[0].timeouts.backendRequest: 2s is longer"),
        (json!({ "retry": { "codes": [503, 200] } }), "rules[0].retry.codes[1]: 200 is not an"),
        (json!({ "retry": { "attempts": 8 } }), "rules[0].retry.attempts: 8 is more than 7"),
        (
            json!({ "retry": { "backoff": "11s" } }),
            "rules[0].retry.backoff: 11s is longer than 10s",
        ),
    ]);
}

#[test]
fn an_older_gateway_uses_the_per_try_timeout_as_the_request_timeout() {
    let rule = json!({ "timeout": "10s", "attemptTimeout": "2s", "retry": { "codes": [503] } });
    assert_eq!(for_reader(&compiled(rule), Format::FOURTH), compiled(json!({ "timeout": "2s" })));
    let rule = json!({ "attemptTimeout": "2s" });
    assert_eq!(for_reader(&compiled(rule), Format::FIRST), compiled(json!({ "timeout": "2s" })));
}

#[test]
fn an_older_gateway_allows_no_cross_origin_reads() {
    let cors = json!({ "type": "CORS", "cors": { "allowOrigins": ["https://a.example"] } });
    let modifier = |fields: Value| json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": fields });
    let removed = json!(["access-control-allow-origin"]);
    let older = for_reader(&compiled(json!({ "filters": [cors] })), Format::FOURTH);
    assert_eq!(older["filters"], json!([modifier(json!({ "remove": removed }))]));

    let set = |name: &str| json!({ "name": name, "value": "*" });
    let stated = modifier(json!({ "set": [set("Access-Control-Allow-Origin"), set("x")] }));
    let older = for_reader(&compiled(json!({ "filters": [stated, cors] })), Format::FOURTH);
    assert_eq!(
        older["filters"],
        json!([modifier(json!({ "set": [set("x")], "remove": removed }))])
    );
}

#[test]
fn session_persistence_is_parsed_in_gateway_api_format() {
    let permanent = json!({ "lifetimeType": "Permanent" });
    let of = |session: Value| json!({ "sessionPersistence": session });
    let fine = of(json!({
        "sessionName": "cart", "type": "Cookie", "absoluteTimeout": "1h", "idleTimeout": "5m",
        "cookieConfig": permanent,
    }));
    assert_eq!(route(fine).expect("read").format(), Format::FIFTH);
    check_refused([
        (of(json!({ "sessionName": "a b" })), "sessionPersistence.sessionName: `a b` is not a"),
        (
            of(json!({ "sessionName": "Host", "type": "Header" })),
            "sessionPersistence.sessionName: `Host` cannot be changed",
        ),
        (of(json!({ "idleTimeout": "10ms" })), "idleTimeout: is shorter than 1s"),
        (of(json!({ "cookieConfig": permanent })), "absoluteTimeout: is required where"),
        (
            of(json!({ "type": "Header", "cookieConfig": {} })),
            "sessionPersistence.cookieConfig: is for `type: Cookie` only",
        ),
    ]);
}

#[test]
fn grpc_route_errors_name_grpc_route_fields() {
    let fault = |rule: Value| {
        let parent =
            json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "a" });
        let spec = json!({ "parentRefs": [parent], "rules": [rule] });
        let spec: GrpcRouteSpec = serde_json::from_value(spec).expect("Gateway API's shape");
        spec.check().err().map(|error| format!("{}: {}", error.field, error.reason))
    };
    let method = |method: Value| json!({ "matches": [{ "method": method }] });
    let named = json!({ "service": "shop.v1.Cart", "method": "Add_2" });
    assert_eq!(fault(method(named)), None);
    let redirect = json!({ "type": "RequestRedirect", "requestRedirect": {} });
    for (rule, expect) in [
        (method(json!({})), "rules[0].matches[0].method: set `service`, `method` or both"),
        (method(json!({ "service": "a/b" })), "method.service: `a/b` is not a valid gRPC service"),
        (method(json!({ "method": "a.b" })), "method.method: `a.b` is not a valid gRPC method"),
        (
            method(json!({ "type": "RegularExpression", "method": "(" })),
            "matches[0].method.method: `(` is not a valid regular expression",
        ),
        (json!({ "filters": [redirect] }), "filters[0].type: a GRPCRoute has no filter Req"),
    ] {
        let fault = fault(rule).expect(expect);
        assert!(fault.contains(expect), "{fault}");
    }
}
