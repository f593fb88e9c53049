use rialto_control::liveness::unseen_gateway;
use rialto_control::testing::session::StateFixture;
use rialto_types::rbac::UserInfo;
use serde_json::json;

use super::*;

const SETUP: &str = r#"bootstrap 1 test
put Cluster east {}
put Workspace shop {"namespaces": ["books"]}
put RoleBinding shop {"role": "service-owner", "scope": "workspace:shop", "subjects": ["user:ann"]}
report east 1.1 service books/reviews http:80 exported service ledger/vault http:80 exported"#;

#[test]
fn a_team_sees_nothing_of_another_teams_route_or_backend() {
    let own = call("books/reviews", "books/reviews");
    assert_eq!(seen_by(&ann(), &own).cause, own.cause);
    for foreign in [call("ledger/vault", "books/reviews"), call("books/reviews", "ledger/vault")] {
        let seen = seen_by(&ann(), &foreign);
        assert!(!format!("{seen:?}").contains("ledger"), "{seen:?}");
        assert_eq!(seen.cause.as_deref(), Some(Code::AccessDenied.title()));
        assert_eq!(seen.endpoint.is_some(), foreign.backend == own.backend);
        assert_eq!(seen_by(&UserInfo::admin(), &foreign), foreign);
    }
}

#[test]
fn an_edge_cannot_name_another_caller_or_gateway() {
    let edge = SubscriberKey { role: Role::Edge, ..gateway("edge-1") };
    let name: GatewayName = "books/public".parse().expect("a name");
    let round = TapRound::covered(edge, Some(&name), batch(1));
    let call = &round.batch.calls[0];
    assert_eq!(call.caller.as_ref().and_then(SpiffeId::as_edge_caller), Some(name));
    assert_eq!((&*call.reported_by, call.caller_cluster.as_str()), ("east/edge-1", "east"));
}

#[test]
fn a_busy_gateway_does_not_hide_a_quiet_one() {
    let max = limits::TAP_CALLS_PER_POLL_MAX;
    let round = TapRound::merge([
        TapRound::covered(gateway("busy"), None, TapBatch { dropped: 40, ..batch(max) }),
        TapRound::covered(gateway("quiet"), None, batch(2)),
    ]);
    let quiet = round.batch.calls.iter().filter(|call| call.reported_by == "east/quiet").count();
    assert_eq!((round.batch.calls.len(), quiet, round.batch.dropped), (max, 2, 42));
    assert_eq!(round.next_calls_max(), max);
    let many = (0..500).map(|it| TapRound::covered(gateway(&format!("g{it}")), None, batch(1)));
    assert_eq!(TapRound::merge(many).next_calls_max(), 2);
}

#[test]
fn every_gateway_that_is_not_covered_is_named() {
    let status = |id: &str, state| {
        let SubscriberKey { cluster, id, .. } = gateway(id);
        let mut status = unseen_gateway(&cluster, &id);
        status.contact.state = state;
        status
    };
    let subscribers = vec![
        status("lost", ContactState::Silent),
        status("elsewhere", ContactState::Connected),
        status("moved", ContactState::Connected),
    ];
    let round = TapRound::merge([
        TapRound::covered(gateway("moved"), None, batch(0)),
        TapRound::uncovered(gateway("moved"), "it does not respond"),
        TapRound::uncovered(gateway("old"), "it runs an older release"),
        TapRound::missing_node(),
    ]);
    let update = update(round, &ann(), &LivenessReport { subscribers, ..Default::default() });
    assert_eq!((update.covered, update.uncovered), (1, 3));
    assert_eq!(
        update.warnings[..3],
        [
            "not covered, because it is not connected to the control plane: gateway east/lost",
            "not covered, because it runs an older release: gateway east/old",
            "not covered, because its control plane node cannot pass the tap on: gateway \
             east/elsewhere",
        ]
    );
}

fn ann() -> UserInfo {
    UserInfo { actor: "user:ann".into(), ..UserInfo::default() }
}

fn gateway(id: &str) -> SubscriberKey {
    let cluster = "east".parse().expect("a name");
    SubscriberKey { cluster, role: Role::Gateway, id: id.parse().expect("an id") }
}

fn call(service: &str, backend: &str) -> TappedCall {
    let call = json!({
        "time": "2026-11-24T16:00:00Z", "flow": "1", "reportedBy": "east/one",
        "callerCluster": "west", "service": service, "port": 80, "protocol": "http",
        "route": format!("HTTPRoute {service} rule 0"), "backend": backend,
        "endpoint": "10.0.0.1:80", "attempts": 1, "failedAttempts": [], "durationUs": 1,
        "bytesFromClient": 0, "bytesToClient": 0, "outcome": "refused", "code": "RIA2002",
        "cause": format!("`{service}` or `{backend}` is denied"),
        "wouldDeny": format!("AccessPolicy {backend}"),
    });
    serde_json::from_value(call).expect("a call")
}

fn batch(calls: usize) -> TapBatch {
    TapBatch { calls: vec![call("books/reviews", "books/reviews"); calls], dropped: 0 }
}

fn update(round: TapRound, user: &UserInfo, liveness: &LivenessReport) -> TapUpdate {
    let mut fixture = StateFixture::default();
    for line in SETUP.lines() {
        fixture.run(line);
    }
    let service: ServiceName = "books/reviews".parse().expect("a service");
    round.into_update(&service, &Permissions::of(&fixture.state, user), &fixture.state, liveness)
}

fn seen_by(user: &UserInfo, call: &TappedCall) -> TappedCall {
    let batch = TapBatch { calls: vec![call.clone()], dropped: 0 };
    let round = TapRound::covered(gateway("one"), None, batch);
    update(round, user, &LivenessReport::default()).calls.remove(0)
}
