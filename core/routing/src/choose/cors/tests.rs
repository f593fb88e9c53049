use serde_json::{Value, json};

use super::*;

fn cors(cors: Value) -> Cors {
    serde_json::from_value(cors).expect("Gateway API's shape")
}

fn written(fields: &[HeaderField]) -> Vec<String> {
    fields.iter().map(|field| format!("{}: {}", field.name, field.value)).collect()
}

fn asks<'a>(headers: &'a [(&'a str, &'a [u8])]) -> HttpRequest<'a> {
    HttpRequest::new("OPTIONS", "/", None, headers)
}

#[test]
fn an_origin_is_allowed_by_scheme_host_and_port() {
    for (allowed, origin, expect) in [
        ("https://a.example", "https://a.example", true),
        ("https://a.example:443", "https://A.example", true),
        ("https://a.example", "http://a.example", false),
        ("https://a.example", "https://a.example:8443", false),
        ("https://*.a.example", "https://x.y.a.example", true),
        ("https://*.a.example", "https://a.example", false),
        ("https://*.a.example", "https://.a.example", false),
        ("https://*.a.example", "https://evila.example", false),
        ("https://*", "https://any.where", true),
        ("https://*", "null", false),
        ("http://localhost:3000", "http://localhost:3000", true),
        ("http://localhost:3000", "http://[::1]:3000", false),
    ] {
        assert_eq!(origin_matches(allowed, origin), expect, "{allowed} {origin}");
    }
}

#[test]
fn a_preflight_response_lists_what_the_browser_may_send() {
    let headers: [(&str, &[u8]); 3] = [
        ("Origin", b"https://shop.example"),
        ("Access-Control-Request-Method", b"PUT"),
        ("Access-Control-Request-Headers", b"x-team,x-user"),
    ];
    let http = asks(&headers);
    assert_eq!(requested_method(&http), Some("PUT"));
    let stated = json!({
        "allowOrigins": ["https://shop.example"], "allowMethods": ["PUT", "DELETE"],
        "allowHeaders": ["x-team"], "maxAge": 60,
    });
    assert_eq!(
        written(&preflight(&cors(stated), &http)),
        [
            "vary: Origin",
            "access-control-allow-origin: https://shop.example",
            "access-control-allow-methods: PUT, DELETE",
            "access-control-allow-headers: x-team",
            "access-control-max-age: 60",
        ]
    );
    let all = json!({ "allowOrigins": ["*"], "allowMethods": ["*"], "allowHeaders": ["*"] });
    assert_eq!(
        written(&preflight(&cors(all.clone()), &http)),
        [
            "access-control-allow-origin: *",
            "access-control-allow-methods: *",
            "access-control-allow-headers: *",
            "access-control-max-age: 5",
        ]
    );
    // With credentials, `*` is not a wildcard.
    let mut all = cors(all);
    all.allow_credentials = true;
    assert_eq!(
        written(&preflight(&all, &http)),
        [
            "vary: Origin",
            "access-control-allow-origin: https://shop.example",
            "access-control-allow-credentials: true",
            "access-control-allow-methods: PUT",
            "access-control-allow-headers: x-team,x-user",
            "access-control-max-age: 5",
        ]
    );
    let others = cors(json!({ "allowOrigins": ["https://other.example"] }));
    assert_eq!(written(&preflight(&others, &http)), ["vary: Origin"]);
}

#[test]
fn the_routes_cors_headers_replace_the_services() {
    let headers: [(&str, &[u8]); 1] = [("Origin", b"https://shop.example")];
    let set = json!([{ "name": "Access-Control-Allow-Origin", "value": "*" }]);
    let mut answer: HeaderModifier =
        serde_json::from_value(json!({ "set": set, "remove": ["x-inner"] })).expect("a modifier");
    let cors = cors(json!({
        "allowOrigins": ["https://shop.example"], "exposeHeaders": ["x-total"],
    }));
    apply(&cors, &asks(&headers), &mut answer);
    assert!(answer.replaces(b"Access-Control-Allow-Origin") && answer.replaces(b"x-inner"));
    let written: Vec<HeaderField> = answer.headers_to_write().cloned().collect();
    assert_eq!(
        self::written(&written),
        [
            "vary: Origin",
            "access-control-allow-origin: https://shop.example",
            "access-control-expose-headers: x-total",
        ]
    );
}

#[test]
fn a_preflight_exposes_headers_and_a_wildcard_allows_authorization() {
    let headers: [(&str, &[u8]); 2] =
        [("Origin", b"https://a.example"), ("Access-Control-Request-Headers", b"authorization")];
    let stated = json!({ "allowOrigins": ["*"], "allowHeaders": ["*"], "exposeHeaders": ["x-a"] });
    assert_eq!(
        written(&preflight(&cors(stated), &asks(&headers)))[1..3],
        ["access-control-allow-headers: authorization", "access-control-expose-headers: x-a"]
    );
}
