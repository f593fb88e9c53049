use std::net::Ipv4Addr;

use rialto_control::state::access::oidc::{OidcSession, OidcSessionChange};
use rialto_control::state::{Command, State};
use rialto_types::id::Timestamp;
use serde_json::json;

use super::audit::{FailureBudget, FailureRecord};
use super::*;
use crate::authority::SealKey;

fn address(last: u8) -> IpAddr {
    Ipv4Addr::new(192, 0, 2, last).into()
}

#[test]
fn a_sign_in_code_is_single_use_and_expires() {
    let mut codes = SignInCodes::default();
    let start = Instant::now();
    codes.add("one", (UserInfo::admin(), None), start);
    codes.add("two", (UserInfo::admin(), None), start);
    assert_eq!(codes.redeem("three", start), None);
    assert_eq!(codes.redeem("one", start), Some((UserInfo::admin(), None)));
    assert_eq!(codes.redeem("one", start), None, "used");
    let late = start + limits::SIGN_IN_CODE_TTL;
    assert_eq!(codes.redeem("two", late), None, "too old");
}

#[test]
fn the_oldest_code_is_evicted() {
    let mut codes = SignInCodes::default();
    let start = Instant::now();
    for number in 0..=limits::SIGN_IN_CODES_MAX {
        codes.add(&number.to_string(), (UserInfo::admin(), None), start);
    }
    assert_eq!(codes.redeem("0", start), None);
    assert!(codes.redeem("1", start).is_some());
}

#[test]
fn repeated_failures_are_throttled() {
    let mut attempts = SignInLimiter::default();
    let start = Instant::now();
    for _ in 0..limits::SIGN_IN_FAILURES_MAX {
        assert_eq!(attempts.check(address(1), start), Ok(()));
        attempts.record_failure(address(1), start);
    }
    assert_eq!(attempts.check(address(1), start), Err(limits::SIGN_IN_WINDOW));
    assert_eq!(attempts.check(address(2), start), Ok(()), "others need not wait");
    assert_eq!(attempts.check(address(1), start + limits::SIGN_IN_WINDOW), Ok(()));
}

#[test]
fn memory_is_bounded_for_many_client_addresses() {
    let mut attempts = SignInLimiter::default();
    let start = Instant::now();
    for number in 0..u32::try_from(2 * limits::SIGN_IN_ADDRESSES_MAX).expect("small") {
        attempts.record_failure(Ipv4Addr::from_bits(0x0a00_0000 + number).into(), start);
    }
    assert_eq!(attempts.check(address(9), start), Err(limits::SIGN_IN_WINDOW));
    let late = start + limits::SIGN_IN_WINDOW;
    attempts.record_failure(address(9), late);
    assert_eq!(attempts.check(address(9), late), Ok(()), "old failures are forgotten");
}

#[test]
fn a_session_sealed_with_another_key_or_purpose_is_rejected() {
    let own = SealKey::from_bytes([7; 32]).derive("session a");
    let sealed = own.seal(b"content", Purpose::Cookie.aad()).expect("sealed");
    assert_eq!(own.unseal(&sealed, Purpose::Cookie.aad()).expect("its own"), b"content");
    let member = SealKey::from_bytes([7; 32]).derive("session a");
    assert_eq!(
        member.unseal(&sealed, Purpose::Cookie.aad()).expect("another member's"),
        b"content"
    );
    let others = [
        SealKey::from_bytes([7; 32]),
        SealKey::from_bytes([7; 32]).derive("session b"),
        SealKey::from_bytes([8; 32]).derive("session a"),
    ];
    for other in others {
        assert!(other.unseal(&sealed, Purpose::Cookie.aad()).is_err());
    }
    assert!(own.unseal(&sealed, "east.rialto").is_err());
    for other in [Purpose::Bearer, Purpose::BrowserFlow, Purpose::DeviceFlow, Purpose::RefreshToken]
    {
        assert!(own.unseal(&sealed, other.aad()).is_err(), "{other:?}");
    }
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert!(own.unseal(&changed, Purpose::Cookie.aad()).is_err(), "byte {at}");
    }
}

#[test]
fn a_flood_of_failed_sign_ins_becomes_one_count() {
    let mut budget = FailureBudget::default();
    let start = tokio::time::Instant::now();
    let until = start + limits::SIGN_IN_AUDIT_PERIOD;
    for _ in 0..limits::SIGN_IN_AUDIT_FAILURES_MAX {
        assert_eq!(budget.spend(start), FailureRecord::Entry);
    }
    assert_eq!(budget.spend(start), FailureRecord::FirstCounted { until });
    for _ in 1..1_000 {
        assert_eq!(budget.spend(start), FailureRecord::Counted);
    }
    assert_eq!(budget.take_count(), 1_000);
    assert_eq!(budget.spend(until), FailureRecord::Entry);
}

#[test]
fn a_callback_must_answer_this_browsers_request() {
    for (callback, expected) in [
        (json!({ "state": "own", "code": "c", "iss": "https://id" }), Ok("c")),
        (json!({ "state": "earlier", "code": "c" }), Err("`state`")),
        (json!({ "code": "c" }), Err("`state`")),
        (json!({ "state": "other", "error": "call 555" }), Err("`state`")),
        (json!({ "state": "own", "code": "c", "iss": "https://other" }), Err("`iss`")),
        (json!({ "state": "own", "error": "access_denied" }), Err("`access_denied`")),
        (json!({ "state": "own" }), Err("no authorization code")),
    ] {
        let parsed = serde_json::from_value(callback.clone()).expect("a callback");
        match (oidc::authorization_code(parsed, "own", "https://id"), expected) {
            (Ok(code), Ok(expected)) => assert_eq!(code, expected),
            (Err(problem), Err(text)) => assert!(problem.detail.contains(text), "{problem}"),
            (found, _) => panic!("{callback}: {found:?}"),
        }
    }
}

#[test]
fn a_person_has_the_stored_groups_until_the_session_expires_or_is_signed_out() {
    let start = Timestamp::from_unix_ms(1_000);
    let expires = start.plus(limits::SESSION_TTL);
    let groups = (0..500).map(|number| format!("group-{number}")).collect();
    let user = UserInfo { actor: "user:ada".into(), groups, ..UserInfo::default() };
    let claims = SessionClaims::new(&user, expires, "secret".into());
    assert!(serde_json::to_vec(&claims).expect("JSON").len() < 100, "groups are left out");
    let session: BrowserSession = serde_json::from_value(json!({
        "actor": user.actor, "expiresAt": expires, "csrf": "secret", "federation": "",
        "version": "",
    }))
    .expect("a session");
    let current = |state: &State, now| current_user(state, claims.user(), Some(&session), now);
    let command = |action| Command { now: start, actor: "test".into(), reason: None, action };
    let mut state = State::default();
    assert_eq!(current(&state, start), None, "not stored");

    let id = session_id("secret");
    let stored =
        OidcSession { user: user.clone(), expires, sealed_grant: String::new(), lock: None };
    let change = Box::new(OidcSessionChange::Open(stored));
    state.apply(1, command(Action::OidcSession { id: id.clone(), change }));
    assert_eq!(current(&state, start), Some(user));
    assert_eq!(current(&state, expires), None, "expired");
    state.apply(2, command(Action::EndSession { id, expires }));
    assert_eq!(current(&state, start), None, "signed out");
}
