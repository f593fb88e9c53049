use super::*;
use crate::state::{Action, codec};
use crate::testing::session::StateFixture;

const LATER: u64 = 200_000_000_000_000;

fn fixture() -> StateFixture {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture
}

fn change(fixture: &mut StateFixture, id: &str, change: OidcSessionChange) {
    let before = fixture.state.revision();
    let applied = fixture.apply(Action::OidcSession { id: id.into(), change: Box::new(change) });
    assert_eq!((applied.outcome, applied.revision), (Ok(Success::Accepted), before));
}

fn open(fixture: &mut StateFixture, id: &str, actor: &str, expires_ms: u64) {
    let user = UserInfo { actor: actor.into(), groups: vec!["shop".into()], ..UserInfo::default() };
    let expires = Timestamp::from_unix_ms(expires_ms);
    let session = OidcSession { user, expires, sealed_grant: "first".into(), lock: None };
    change(fixture, id, OidcSessionChange::Open(session));
}

fn lock(name: &str, replaces: Option<&str>) -> OidcSessionChange {
    OidcSessionChange::Lock { lock: name.into(), replaces: replaces.map(Into::into) }
}

fn unlock(name: &str) -> OidcSessionChange {
    let groups = Some(vec![name.into()]);
    OidcSessionChange::Unlock { lock: name.into(), grant: Some(name.into()), groups }
}

#[test]
fn only_the_holder_of_the_lock_replaces_the_refresh_token() {
    let mut fixture = fixture();
    open(&mut fixture, "id", "user:ada", LATER);
    for (step, expected) in [
        (lock("a", None), (Some("a"), "first", "shop")),
        (lock("b", None), (Some("a"), "first", "shop")),
        (unlock("b"), (Some("a"), "first", "shop")),
        // Node a has failed.
        (lock("b", Some("a")), (Some("b"), "first", "shop")),
        (unlock("a"), (Some("b"), "first", "shop")),
        (unlock("b"), (None, "b", "b")),
    ] {
        change(&mut fixture, "id", step.clone());
        let OidcSession { lock, sealed_grant, user, .. } =
            fixture.state.oidc_session("id").expect("open");
        let found = (lock.as_deref(), sealed_grant.as_str(), user.groups[0].as_str());
        assert_eq!(found, expected, "{step:?}");
    }
    let decoded = codec::decode(&codec::encode(&fixture.state)).expect("its own format");
    assert_eq!(decoded.oidc_session("id"), fixture.state.oidc_session("id"));
}

#[test]
fn a_session_is_opened_once_and_stays_signed_out() {
    let mut fixture = fixture();
    open(&mut fixture, "id", "user:ada", LATER);
    open(&mut fixture, "id", "user:eve", LATER);
    assert_eq!(fixture.state.oidc_session("id").expect("open").user.actor, "user:ada");
    change(&mut fixture, "id", lock("a", None));
    fixture.apply(Action::EndSession { id: "id".into(), expires: Timestamp::from_unix_ms(LATER) });
    change(&mut fixture, "id", unlock("a"));
    open(&mut fixture, "id", "user:ada", LATER + 1);
    assert_eq!(fixture.state.oidc_session("id"), None);
}

#[test]
fn expired_sessions_and_a_users_own_oldest_are_evicted() {
    let mut fixture = fixture();
    open(&mut fixture, "expired", "user:bob", 1);
    assert!(fixture.state.oidc_session("expired").is_some());
    fixture.now = Timestamp::from_unix_ms(1);
    open(&mut fixture, "other", "user:bob", LATER);
    let count = u64::try_from(limits::OIDC_SESSIONS_PER_USER_MAX).expect("small");
    for number in 0..=count {
        open(&mut fixture, &number.to_string(), "user:ada", LATER + 1 + number);
    }
    let is_open = |id: &str| fixture.state.oidc_session(id).is_some();
    assert_eq!(["expired", "other", "0", "1"].map(is_open), [false, true, false, true]);
    assert_eq!(fixture.state.oidc_sessions.len(), limits::OIDC_SESSIONS_PER_USER_MAX + 1);
}
