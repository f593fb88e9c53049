use proptest::prelude::*;
use rialto_types::snapshot::{AccessEntry, SnapshotEntry};

use crate::authorize::{
    CallerInfo, Operation, authorize, local_caller, matches_any_path, may_match_any_path,
};
use crate::choose::HttpRequest;
use crate::testing::transcript;
use crate::testing::world::{World, parse};

#[test]
fn transcripts() {
    transcript::check("authorize", || {
        let mut world = World::new();
        move |line| world.run(line)
    });
}

#[test]
fn a_closed_service_is_denied_to_everybody() {
    let world = World::from_script("service b/closed ports=80/http clusters=east");
    let service = parse("b/closed");
    let http = HttpRequest::new("GET", "/", None, &[]);
    let identity = parse("spiffe://east.rialto/ns/b/sa/admin");
    for (http, identity) in [(None, None), (Some(http), Some(identity))] {
        let caller =
            CallerInfo { identity, cluster: parse("east"), address: None, has_certificate: false };
        let operation = Operation { service: &service, backend: &service, http };
        assert!(authorize(&world.snapshot, &caller, &operation).allowed);
        let mut closed = world.snapshot.clone();
        closed.insert(SnapshotEntry::Access(AccessEntry::deny_all(service.clone())));
        assert!(!authorize(&closed, &caller, &operation).allowed);
    }
}

/// Encodings that some server may interpret as the same path.
fn disguised(byte: u8, how: u8) -> String {
    match how {
        0 => format!("%{byte:02x}"),
        1 => format!("%{byte:02X}"),
        2 if byte == b'/' => "//".into(),
        3 if byte == b'/' => "/./".into(),
        4 if byte == b'/' => "/x/../".into(),
        5 if byte == b'/' => ";x=1/".into(),
        6 if byte == b'/' => "/%2e/".into(),
        7 if byte == b'/' => "\\".into(),
        8 => char::from(byte.to_ascii_uppercase()).to_string(),
        9 if byte == b'/' => "/x/%252e%252e/".into(),
        10 if byte == b'/' => "/x/..%3b/".into(),
        _ => char::from(byte).to_string(),
    }
}

proptest! {
    /// A denied path stays denied in every encoding, and allowing one path never grants access to
    /// another.
    #[test]
    fn no_path_encoding_bypasses_a_rule(how in prop::collection::vec(0..20_u8, 12)) {
        let world = World::from_script(
            "service b/deny ports=80/http clusters=east
             access b/deny deny admin to=:/admin/*
             service b/allow ports=80/http clusters=east
             access b/allow allow public to=:/public/*",
        );
        let path = b"/admin/users".iter().zip(how).map(|(byte, how)| disguised(*byte, how));
        let path: String = path.collect();
        let http = HttpRequest::new("GET", &path, None, &[]);
        let caller = CallerInfo { identity: None, cluster: parse("east"), address: None, has_certificate: false };
        for service in ["b/deny", "b/allow"] {
            let service = parse(service);
            let operation = Operation { service: &service, backend: &service, http: Some(http) };
            let verdict = authorize(&world.snapshot, &caller, &operation);
            prop_assert!(!verdict.allowed, "{} is allowed at {}", path, service);
        }
    }
}

#[test]
fn the_denial_of_an_unidentified_caller_names_its_address() {
    let world = World::from_script(
        "own east
         cluster east
         service b/pages ports=80/http clusters=east
         access b/pages allow readers from=identity:spiffe://east.rialto/ns/b/sa/reader",
    );
    let service = parse("b/pages");
    let operation = Operation { service: &service, backend: &service, http: None };
    let caller = local_caller(&world.snapshot, &world.table, parse("::ffff:10.1.2.3"));
    let refusal = authorize(&world.snapshot, &caller, &operation).to_error(&caller);
    assert_eq!(
        refusal.expect("it is refused").text,
        "no ALLOW rule of `b/pages` admits unauthenticated clients, and the caller at 10.1.2.3 is \
         not a workload known to the agent of `east`; a registry file or a host's `host.yaml` \
         lists workloads under `callers`"
    );
}

#[test]
fn a_rule_covers_every_interpretation_of_the_method_and_path() {
    let world = World::from_script(
        "service b/deny ports=80/http clusters=east
         access b/deny deny writes to=DELETE:,:/secret|/folder/
         service b/allow ports=80/http clusters=east
         access b/allow allow reads to=GET:/public
         access b/allow allow writes to=POST:/public,PATCH:/public
         service b/callers ports=80/http clusters=east
         access b/callers allow east from=cluster:east",
    );
    for (service, method, target, headers, expected) in [
        ("b/deny", "delete", "/", "", "denied"),
        ("b/deny", "POST", "/", "X-HTTP-Method-Override:delete", "denied"),
        ("b/deny", "GET", "/", "X_HTTP_Method:DELETE", "denied"),
        ("b/deny", "POST", "/?a=b&%5fmethod=DELETE", "", "denied"),
        ("b/deny", "GET", "/?_method=DELETE", "", "open"),
        ("b/deny", "POST", "/", "X-Method-Override:PUT", "open"),
        ("b/deny", "POST", "/", "X-Method-Override:PUT,DELETE", "method_ambiguous"),
        ("b/deny", "POST", "/?_method=%44ELETE", "", "method_ambiguous"),
        ("b/deny", "POST", "/?_method=DELETE", "X-HTTP-Method:PUT", "method_ambiguous"),
        ("b/deny", "GET", "/Secret/", "", "denied"),
        ("b/deny", "GET", "/folder", "", "denied"),
        ("b/deny", "GET", "/secrets", "", "open"),
        ("b/deny", "GET", "/café/100%25", "", "open"),
        ("b/allow", "get", "/public", "", "no_rule_fits"),
        ("b/allow", "GET", "/Public", "", "no_rule_fits"),
        ("b/allow", "GET", "/public/", "", "no_rule_fits"),
        ("b/allow", "POST", "/public", "X-HTTP-Method-Override:patch", "allowed"),
        ("b/allow", "POST", "/public", "X-HTTP-Method-Override:DELETE", "no_rule_fits"),
        ("b/allow", "DELETE", "/public", "X-HTTP-Method-Override:GET", "no_rule_fits"),
        ("b/callers", "post", "/a/../b", "X-HTTP-Method:PUT,DELETE", "allowed"),
    ] {
        let header = headers.split_once(':').map(|(name, value)| (name, value.as_bytes()));
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let http = Some(HttpRequest::new(method, path, Some(query), header.as_slice()));
        let service = parse(service);
        let operation = Operation { service: &service, backend: &service, http };
        let caller = CallerInfo {
            identity: None,
            cluster: parse("east"),
            address: None,
            has_certificate: false,
        };
        let verdict = authorize(&world.snapshot, &caller, &operation);
        assert_eq!(verdict.reason.label(), expected, "{service} {method} {target} {headers}");
    }
}

#[test]
fn an_ambiguous_path_is_rate_limited_but_never_favoured() {
    let paths = ["/buy/*".to_owned()];
    for path in ["/BUY/1", "//buy", "/buy/../browse"] {
        assert!(may_match_any_path(&paths, path) && !matches_any_path(&paths, path), "{path}");
    }
    assert!(matches_any_path(&paths, "/buy/1") && !may_match_any_path(&paths, "/browse"));
}

#[test]
fn an_edge_gateway_belongs_to_the_namespace_of_its_gateway() {
    for (path, expected) in [
        ("ns/shop/sa/web", Some("shop")),
        ("ns/shop/gateway/public", Some("shop")),
        ("ns/shop/gateway/public/more", None),
        ("ns/shop/other/sa/web", None),
    ] {
        let identity = format!("spiffe://east.rialto/{path}").parse().expect("an identity");
        assert_eq!(super::namespace_of(&identity), expected, "{path}");
    }
}

#[test]
fn an_edge_gateway_is_allowed_only_by_name_but_denied_like_a_workload() {
    let service = parse("b/web");
    let operation = Operation { service: &service, backend: &service, http: None };
    for (namespace, from, is_allowed, is_denied) in [
        ("shop", "any", true, true),
        ("shop", "identity:spiffe://*/ns/shop/gateway/public", true, true),
        ("shop", "identity:spiffe://*/ns/shop/gateway/*+cluster:east", true, true),
        ("shop", "identity:spiffe://*/ns/shop/gateway/*+workspace:shop", true, true),
        ("shop", "identity:spiffe://*/ns/shop/gateway/*+cluster:west", false, false),
        ("shop", "identity:spiffe://*/ns/shop/gateway/other", false, false),
        ("shop", "identity:spiffe://*/ns/b/gateway/*+identity:spiffe://*/ns/shop/*", false, true),
        ("shop", "identity:spiffe://*/*", false, true),
        ("shop", "workspace:shop", false, true),
        ("shop", "cluster:east", false, true),
        ("gateway", "identity:spiffe://*/ns/gateway/*", false, true),
    ] {
        let identity = parse(&format!("spiffe://east.rialto/ns/{namespace}/gateway/public"));
        let caller = CallerInfo {
            identity: Some(identity),
            cluster: parse("east"),
            address: None,
            has_certificate: false,
        };
        for (action, expected) in [("allow", is_allowed), ("deny", !is_denied)] {
            let world = World::from_script(&format!(
                "service b/web ports=80/tcp clusters=east\naccess b/web {action} rule from={from}"
            ));
            let decision = authorize(&world.snapshot, &caller, &operation);
            assert_eq!(decision.allowed, expected, "{action} {from}");
        }
    }
}
