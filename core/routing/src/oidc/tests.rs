use serde_json::json;

use super::*;

const NOW: u64 = 1_800_000_000;
const EXPECTED: Expected<'static> =
    Expected { issuer: "https://id.example", client_id: "rialto", nonce: Some("once") };
const MAPPING: ClaimMapping<'static> = ClaimMapping { username: "email", groups: "groups" };

/// Valid claims with changes; `null` removes a claim.
fn claims(changes: &Value) -> Claims {
    let valid = json!({
        "iss": "https://id.example", "aud": "rialto", "sub": "1", "nonce": "once",
        "iat": NOW, "exp": NOW + 60, "email": "ada@example.com", "groups": ["shop"],
    });
    let mut claims = valid.as_object().cloned().expect("an object");
    claims.extend(changes.as_object().cloned().expect("an object"));
    claims.retain(|_, value| !value.is_null());
    claims
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_unix_ms(seconds * 1_000)
}

#[test]
fn claims_for_another_issuer_client_sign_in_or_time_are_refused() {
    let missing = |name: &str| ClaimError::Missing(name.into());
    for (changes, error) in [
        (json!({ "iss": "https://id.example/" }), ClaimError::Issuer),
        (json!({ "iss": ["https://id.example"] }), ClaimError::Issuer),
        (json!({ "iss": null }), ClaimError::Issuer),
        (json!({ "aud": "grafana" }), ClaimError::Audience),
        (json!({ "aud": [] }), ClaimError::Audience),
        (json!({ "aud": null }), ClaimError::Audience),
        (json!({ "aud": ["rialto", "grafana"] }), ClaimError::AuthorizedParty),
        (json!({ "azp": "grafana" }), ClaimError::AuthorizedParty),
        (json!({ "nonce": "earlier" }), ClaimError::Nonce),
        (json!({ "nonce": null }), ClaimError::Nonce),
        (json!({ "exp": NOW - 301 }), ClaimError::Expired(at(NOW - 301))),
        (json!({ "exp": null }), missing("exp")),
        (json!({ "exp": "never" }), missing("exp")),
        (json!({ "exp": -1 }), missing("exp")),
        (json!({ "iat": NOW + 301 }), ClaimError::NotYetValid(at(NOW + 301))),
        (json!({ "nbf": NOW + 301 }), ClaimError::NotYetValid(at(NOW + 301))),
        (json!({ "iat": null }), missing("iat")),
        (json!({ "sub": "" }), missing("sub")),
    ] {
        assert_eq!(check_id_token(&claims(&changes), EXPECTED, at(NOW)), Err(error), "{changes}");
    }
}

#[test]
fn clocks_may_differ_by_five_minutes() {
    for changes in [
        json!({}),
        json!({ "iat": NOW - 360, "exp": NOW - 300 }),
        json!({ "iat": NOW + 300, "nbf": NOW + 300, "exp": NOW + 360 }),
        json!({ "aud": ["rialto", "grafana"], "azp": "rialto" }),
    ] {
        assert_eq!(check_id_token(&claims(&changes), EXPECTED, at(NOW)), Ok(()), "{changes}");
    }
}

#[test]
fn an_unverified_email_address_is_no_username() {
    for (verified, is_accepted) in [
        (json!(true), true),
        (json!("true"), true),
        (json!(null), true),
        (json!(false), false),
        (json!("false"), false),
    ] {
        let claims = claims(&json!({ "email_verified": verified }));
        assert_eq!(MAPPING.user(&claims).is_ok(), is_accepted, "{verified}");
        assert!(ClaimMapping { username: "sub", ..MAPPING }.user(&claims).is_ok());
    }
}

#[test]
fn a_username_is_one_line_of_text_and_never_a_token() {
    for email in [json!(null), json!(""), json!(7), json!("a\nb"), json!(" a")] {
        let refused = MAPPING.user(&claims(&json!({ "email": email })));
        assert_eq!(refused, Err(ClaimError::Missing("email".into())), "{email}");
    }
    let user = MAPPING.user(&claims(&json!({ "email": "token:admin" }))).expect("a name");
    assert_eq!((user.actor.as_str(), user.is_admin_token()), ("user:token:admin", false));
}

#[test]
fn groups_come_from_a_list_a_string_or_a_nested_claim() {
    let groups = |name: &str, changes: Value| {
        let mapping = ClaimMapping { groups: name, ..MAPPING };
        mapping.user(&claims(&changes)).map(|user| user.groups.join(","))
    };
    assert_eq!(groups("groups", json!({ "groups": ["b", "a", "b", 1, ""] })), Ok("a,b".into()));
    assert_eq!(groups("groups", json!({ "groups": "a" })), Ok("a".into()));
    assert_eq!(groups("groups", json!({ "groups": null })), Ok(String::new()));
    assert_eq!(groups("realm.roles", json!({ "realm": { "roles": ["a"] } })), Ok("a".into()));
    assert_eq!(groups("x.example/g", json!({ "x.example/g": ["a"] })), Ok("a".into()));
    let many: Vec<_> = (0..2_000).map(|number| format!("{number:036}")).collect();
    assert!(groups("groups", json!({ "groups": many[..900] })).is_ok());
    assert_eq!(groups("groups", json!({ "groups": many })), Err(ClaimError::TooManyGroups));
    let elsewhere = json!({ "groups": null, "_claim_names": { "groups": "src1" } });
    assert_eq!(groups("groups", elsewhere), Err(ClaimError::TooManyGroups));
}

#[test]
fn user_info_only_adds_claims_of_the_same_user() {
    let id_token = claims(&json!({ "groups": null }));
    assert!(!MAPPING.is_complete(&id_token));
    let merged = merge(id_token.clone(), claims(&json!({ "email": "eve@example.com" })));
    let user = MAPPING.user(&merged.expect("the same user")).expect("a user");
    assert_eq!((user.actor.as_str(), user.groups), ("user:ada@example.com", vec!["shop".into()]));
    assert_eq!(merge(id_token, claims(&json!({ "sub": "2" }))), Err(ClaimError::Subject));
}
