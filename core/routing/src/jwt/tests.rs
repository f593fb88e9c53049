use rialto_types::error::Code;
use rialto_types::format::Format;
use rialto_types::snapshot::{Snapshot, SnapshotEntry};
use serde_json::json;

use super::*;
use crate::authorize::{CallerInfo, Operation, authorize};
use crate::choose::HttpRequest;
use crate::testing::world::{World, parse};

const NOW_S: u64 = 1_000_000;

/// A token with a good signature.
struct Signed(Claims);

impl VerifiedClaims for Signed {
    fn claims(&self, provider: &JwtProvider) -> Result<Rc<Claims>, TokenError> {
        check_claims(&self.0, provider, Timestamp::from_unix_ms(NOW_S * 1_000))?;
        Ok(Rc::new(self.0.clone()))
    }
}

/// A valid token of issuer `a`, with these claims changed. `null` removes a claim.
fn signed(changes: Value) -> Signed {
    let valid = json!({ "iss": "a", "aud": "shop", "exp": NOW_S + 60 });
    let mut claims = valid.as_object().cloned().expect("an object");
    claims.extend(changes.as_object().cloned().expect("an object"));
    claims.retain(|_, value| !value.is_null());
    Signed(claims)
}

fn provider(issuer: &str) -> Value {
    json!({ "issuer": issuer, "audiences": ["shop"], "jwksUri": "https://id.example/keys" })
}

/// A policy with one rule for `path`, which needs `role` if it is set.
fn policy(action: &str, issuer: Option<&str>, path: &str, role: Option<&str>) -> Value {
    let claims: Vec<Value> =
        role.iter().map(|role| json!({ "name": "roles", "values": [role] })).collect();
    let to = if path.is_empty() { json!([]) } else { json!([{ "paths": [path] }]) };
    let rule = json!({ "from": [], "to": to, "claims": claims });
    json!({ "name": "p", "action": action, "rules": [rule], "jwt": issuer.map(provider) })
}

fn entry(policies: &[Value]) -> SnapshotEntry {
    let entry = json!({ "service": "b/shop", "policies": policies });
    SnapshotEntry::Access(serde_json::from_value(entry).expect("an entry"))
}

fn snapshot(entry: SnapshotEntry) -> Snapshot {
    let mut world = World::from_script(
        "service b/shop ports=80/http clusters=east
         service b/open ports=80/http clusters=east",
    );
    world.snapshot.insert(entry);
    world.snapshot.clone()
}

/// The status of a call to `b/shop`, which must be the same if a route leads to or from it.
fn status(snapshot: &Snapshot, path: Option<&str>, token: BearerToken<'_>) -> u16 {
    let caller = CallerInfo {
        identity: None,
        cluster: parse("east"),
        address: None,
        has_certificate: false,
    };
    let http = path.map(|path| HttpRequest { token, ..HttpRequest::new("GET", path, None, &[]) });
    let calls = [("b/shop", "b/shop"), ("b/shop", "b/open"), ("b/open", "b/shop")];
    let statuses = calls.map(|(service, backend)| {
        let (service, backend) = (parse(service), parse(backend));
        let operation = Operation { service: &service, backend: &backend, http };
        authorize(snapshot, &caller, &operation).code().map_or(200, Code::status)
    });
    assert_eq!(statuses, [statuses[0]; 3]);
    statuses[0]
}

#[test]
fn allow_rules_need_a_valid_token_with_matching_claims() {
    let snapshot = snapshot(entry(&[
        policy("ALLOW", Some("a"), "/orders", Some("buyer")),
        policy("ALLOW", Some("b"), "/orders", None),
        policy("ALLOW", None, "/healthz", None),
    ]));
    for (path, claims, expected) in [
        ("/orders", json!({ "roles": ["buyer"] }), 200),
        ("/orders", json!({ "iss": "b" }), 200),
        ("/orders", json!({ "roles": ["guest"] }), 403),
        ("/orders", json!({ "roles": ["buyer"], "iss": "c" }), 401),
        ("/orders", json!({ "roles": ["buyer"], "exp": 1 }), 401),
        ("/healthz", json!({ "exp": 1 }), 200),
        ("/other", json!({ "roles": ["buyer"] }), 403),
    ] {
        let token = signed(claims.clone());
        let found = status(&snapshot, Some(path), BearerToken::new(&token));
        assert_eq!(found, expected, "{path} {claims}");
    }
    for (path, expected) in [("/orders", 401), ("/healthz", 200), ("/other", 403)] {
        assert_eq!(status(&snapshot, Some(path), BearerToken::ABSENT), expected, "{path}");
    }
    assert_eq!(status(&snapshot, Some("/orders"), BearerToken::ASSUMED), 200);
}

#[test]
fn a_deny_rule_on_claims_cannot_be_avoided() {
    let deny = policy("DENY", Some("a"), "", Some("banned"));
    let others = [
        vec![],
        vec![policy("ALLOW", None, "", None)],
        vec![policy("ALLOW", Some("a"), "", None), policy("ALLOW", Some("b"), "", None)],
    ];
    for mut policies in others {
        policies.push(deny.clone());
        let snapshot = snapshot(entry(&policies));
        for (claims, expected) in [
            (json!({ "roles": ["buyer"] }), 200),
            (json!({ "roles": ["buyer", "banned"] }), 403),
            (json!({ "roles": "banned", "exp": 1 }), 401),
            (json!({ "iss": "b" }), 401),
        ] {
            let token = signed(claims.clone());
            let found = status(&snapshot, Some("/"), BearerToken::new(&token));
            assert_eq!(found, expected, "{claims}");
        }
        assert_eq!(status(&snapshot, Some("/"), BearerToken::ABSENT), 401);
        assert_eq!(status(&snapshot, Some("/"), BearerToken::ASSUMED), 200);
        assert_eq!(status(&snapshot, None, BearerToken::ABSENT), 403);
    }
}

#[test]
fn a_call_that_is_not_http_is_denied_and_the_port_is_inspected() {
    let snapshot = snapshot(entry(&[policy("ALLOW", Some("a"), "", None)]));
    assert_eq!(status(&snapshot, None, BearerToken::ASSUMED), 403);
    assert!(crate::detect::needs_http(&snapshot, &parse("b/shop"), 80));
}

#[test]
fn an_older_gateway_denies_every_call() {
    for action in ["ALLOW", "DENY"] {
        let entry = entry(&[policy(action, Some("a"), "/orders", Some("buyer"))]);
        let older = entry.for_reader(Format::SEVENTH).expect("a substitute");
        let text = serde_json::to_string(&older).expect("JSON");
        assert!(!text.contains("jwt") && !text.contains("claims"), "{text}");
        let snapshot = snapshot(older);
        for path in [None, Some("/"), Some("/orders")] {
            assert_eq!(status(&snapshot, path, BearerToken::ASSUMED), 403, "{action}");
        }
    }
}

#[test]
fn issuer_audience_and_expiry_are_required() {
    let provider: JwtProvider = serde_json::from_value(provider("a")).expect("a provider");
    for (claims, expected) in [
        (json!({ "aud": ["other", "shop"] }), None),
        (json!({ "exp": NOW_S - 60, "nbf": NOW_S + 60 }), None),
        (json!({ "iss": null }), Some(TokenError::Issuer)),
        (json!({ "iss": ["a"] }), Some(TokenError::Issuer)),
        (json!({ "aud": null }), Some(TokenError::Audience)),
        (json!({ "aud": "shop other" }), Some(TokenError::Audience)),
        (json!({ "exp": null }), Some(TokenError::NoExpiry)),
        (json!({ "exp": "never" }), Some(TokenError::NoExpiry)),
        (json!({ "exp": NOW_S - 61 }), Some(TokenError::Expired)),
        (json!({ "nbf": NOW_S + 61 }), Some(TokenError::NotYetValid)),
        (json!({ "nbf": "soon" }), Some(TokenError::Malformed)),
    ] {
        assert_eq!(signed(claims.clone()).claims(&provider).err(), expected, "{claims}");
    }
}

#[test]
fn claims_match_as_strings_lists_scopes_and_paths() {
    let Signed(claims) = signed(json!({
        "name": "not admin", "groups": ["dev", "ops"], "scope": "read write", "verified": true,
        "realm_access": { "roles": ["buyer"] }, "kubernetes.io": { "namespace": "books" },
        "https://id.example/tier": 2,
    }));
    for (name, value, expected) in [
        ("name", "not admin", true),
        ("name", "admin", false),
        ("groups", "ops", true),
        ("groups", "OPS", false),
        ("scope", "write", true),
        ("scope", "writ", false),
        ("verified", "true", true),
        ("realm_access.roles", "buyer", true),
        ("realm_access", "buyer", false),
        ("kubernetes.io.namespace", "books", true),
        ("https://id.example/tier", "2", true),
        ("absent", "null", false),
    ] {
        let wanted = ClaimMatch { name: name.into(), values: vec!["x".into(), value.into()] };
        assert_eq!(claims_match(&[wanted], &claims), expected, "{name} {value}");
    }
    let group = |value: &str| ClaimMatch { name: "groups".into(), values: vec![value.into()] };
    assert!(claims_match(&[group("dev"), group("ops")], &claims));
    assert!(!claims_match(&[group("dev"), group("hr")], &claims));
}

#[test]
fn the_token_comes_from_exactly_one_bearer_header() {
    let find = |values: &[&'static str]| bearer_token(values.iter().copied().map(str::as_bytes));
    assert_eq!(find(&["bearer  a.b.c"]), Ok("a.b.c"));
    assert_eq!(find(&[]), Err(TokenError::Missing));
    assert_eq!(find(&["Basic a.b.c"]), Err(TokenError::Missing));
    assert_eq!(find(&["Bearer a.b.c", "Bearer d.e.f"]), Err(TokenError::Repeated));
    let long = format!("Bearer {}", "a".repeat(limits::JWT_BYTES_MAX + 1));
    assert_eq!(bearer_token([long.as_bytes()].into_iter()), Err(TokenError::Malformed));
}

#[test]
fn a_cookie_may_carry_the_token_unless_another_token_differs() {
    use TokenError::{Missing, Repeated};
    for (header, cookies, expected) in [
        (Err(Missing), "a=1; id=t; idx=2", Ok("t")),
        (Err(Missing), "a=1|id=\"t\"", Ok("t")),
        (Err(Missing), "xid=t; id=", Err(Missing)),
        (Err(Missing), "id=t; id =u", Err(Repeated)),
        (Ok("t"), "id=t", Ok("t")),
        (Ok("t"), "id=u", Err(Repeated)),
        (Err(Repeated), "id=t", Err(Repeated)),
    ] {
        let found = with_cookie(header, "id", cookies.split('|').map(str::as_bytes));
        assert_eq!(found, expected, "{cookies}");
    }
}

#[test]
fn a_missing_audience_needs_its_setting_and_a_foreign_one_never_passes() {
    for (audience, allow_missing_audience, is_valid) in [
        ("", true, true),
        ("", false, false),
        (r#","aud":"b""#, true, false),
        (r#","aud":7"#, true, false),
        (r#","aud":[]"#, true, true),
        (r#","aud":null"#, true, true),
        (r#","aud":[]"#, false, false),
    ] {
        let claims = serde_json::from_str(&format!(r#"{{"iss":"","exp":9{audience}}}"#));
        let provider = JwtProvider { allow_missing_audience, ..JwtProvider::default() };
        let checked = check_claims(&claims.expect("JSON"), &provider, Timestamp::default());
        assert_eq!(checked.is_ok(), is_valid, "{audience}");
    }
}

#[test]
fn a_claim_reaches_a_header_unchanged_or_not_at_all() {
    let claims = r#"{"a":"Zoë","b":["x,y"],"c":"1\r\nx: 2","d":"admin ","e":null}"#;
    let claims = serde_json::from_str(claims).expect("JSON");
    let values = ["a", "b", "c", "d", "e"].map(|name| header_value(&claims, name));
    assert_eq!(values, [Some("Zoë".into()), Some(r#"["x,y"]"#.into()), None, None, None]);
}
