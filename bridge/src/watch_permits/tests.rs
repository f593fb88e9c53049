use rialto_control::rbac::Grant;

use super::*;

fn user(scope: &str) -> Permissions {
    let (role, scope) = ("viewer".parse().expect("a name"), scope.parse().expect("a scope"));
    let grants = vec![Grant { role, scope, source: None, permissions: Arc::default() }];
    Permissions { actor: "user:ada".into(), grants, expires_at: None }
}

#[test]
fn teams_leave_watches_for_each_other_and_for_administrators() {
    let permits = WatchPermits::default();
    let take_all =
        |scope: &str| Vec::from_iter(std::iter::from_fn(|| permits.acquire(&user(scope)).ok()));
    let first = take_all("workspace:a");
    let refusal = permits.acquire(&user("workspace:a")).expect_err("over its budget");
    assert_eq!(refusal.detail, "the budget of workspace:a allows 200 open watches");
    let others = ["workspace:b", "workspace:c", "tenant:d", "tenant:e", "federation"].map(take_all);
    assert_eq!(others.each_ref().map(Vec::len), [200, 200, 200, 100, 100]);
    drop((first, others));
    assert_eq!(permits.open(), 0);
}

#[test]
fn a_watch_waits_only_for_those_of_its_own_team() {
    let (permits, now) = (WatchPermits::default(), Instant::now());
    let scopes = ["workspace:a", "workspace:a", "workspace:b", "federation", "federation"];
    let open = scopes.map(|scope| permits.acquire(&user(scope)).expect("room"));
    let turns = open.each_ref().map(|permit| permit.take_turn(now));
    assert_eq!(turns, [None, Some(now + limits::SCOPE_WATCH_TURN), None, None, None]);
}
