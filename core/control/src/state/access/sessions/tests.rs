use super::*;
use crate::state::Action;
use crate::testing::session::StateFixture;

fn at(unix_ms: u64) -> Timestamp {
    Timestamp { unix_ms }
}

#[test]
fn only_signed_out_sessions_are_revoked() {
    let mut ended = RevokedSessions::default();
    assert!(ended.is_empty());
    ended.insert("one".into(), at(100), 1);
    assert!(ended.contains("one", at(100)));
    assert!(!ended.contains("another", at(100)));
}

#[test]
fn beyond_the_limit_the_oldest_sessions_all_end_and_none_becomes_valid_again() {
    let mut ended = RevokedSessions::default();
    let count = u64::try_from(limits::SESSIONS_ENDED_MAX).expect("small");
    // Two sessions per expiry time, so that those with the same expiry are evicted together.
    let expires = |number: u64| at(1_000 + number / 2);
    for number in 0..2 * count {
        ended.insert(number.to_string(), expires(number), limits::SESSIONS_ENDED_MAX);
        assert!(ended.sessions.len() <= limits::SESSIONS_ENDED_MAX);
    }
    for number in 0..2 * count {
        assert!(ended.contains(&number.to_string(), expires(number)), "{number} is good again");
    }
    assert!(!ended.contains("later", at(1_000 + count)), "a newer one is not touched");
}

#[test]
fn an_overflow_ends_only_the_sessions_of_the_actor_who_caused_it() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    fixture.run("as token:ci");
    let count = u64::try_from(limits::SESSIONS_ENDED_MAX + 1).expect("small");
    for number in 0..count {
        fixture.apply(Action::EndSession { id: number.to_string(), expires: at(1_000 + number) });
    }
    fixture.run("restart");
    let state = &fixture.state;
    assert!((0..count).all(|it| state.is_session_revoked(
        "token:ci",
        &it.to_string(),
        at(1_000 + it)
    )));
    assert!(state.is_session_revoked("token:ci", "older", at(500)));
    assert!(!state.is_session_revoked("token:admin", "older", at(500)));
    let stored = state.ended_by_actor.0["token:ci"].sessions.len();
    assert_eq!(stored, limits::SESSIONS_ENDED_PER_ACTOR_MAX);
}

#[test]
fn a_sign_out_during_an_upgrade_is_stored_as_before_and_outlasts_it() {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo 7");
    fixture.apply(Action::EndSession { id: "one".into(), expires: at(100) });
    assert!(fixture.state.ended_by_actor.is_empty());
    fixture.run("finish-upgrade");
    assert!(fixture.state.is_session_revoked("token:admin", "one", at(100)));
}

#[test]
fn at_the_total_limit_a_sign_out_costs_only_its_own_actor() {
    let mut lists = RevokedByActor::default();
    for number in 0..limits::SESSIONS_ENDED_TOTAL_MAX {
        let actor = (number / limits::SESSIONS_ENDED_PER_ACTOR_MAX).to_string();
        lists.insert(&actor, number.to_string(), at(100), at(0));
    }
    lists.insert("late", "first".into(), at(200), at(0));
    assert_eq!(lists.0["late"], RevokedSessions { sessions: BTreeMap::new(), until: at(200) });
    assert!(!lists.0["0"].contains("open", at(100)));

    lists.insert("late", "second".into(), at(300), at(150));
    assert!(!lists.0["late"].contains("open", at(250)), "expired entries made room");
    assert!(lists.0["0"].contains("0", at(100)), "still revoked for a node with a slow clock");
}

#[test]
fn over_the_limit_of_actors_a_list_that_a_cookie_depends_on_stays() {
    let count = u64::try_from(limits::SESSIONS_ENDED_ACTORS_MAX).expect("small");
    let list = |number| RevokedSessions { sessions: BTreeMap::new(), until: at(number) };
    let mut lists = RevokedByActor((0..=count).map(|it| (it.to_string(), list(it))).collect());
    lists.limit_actors(|actor| actor == "0");
    assert_eq!(["0", "1", "2"].map(|it| lists.0.contains_key(it)), [true, false, true]);
    let state = State::default();
    let needed = ["token:admin", "token:gone", "user:ada"].map(|it| state.is_stored_token(it));
    assert_eq!(needed, [true, false, false]);
}
