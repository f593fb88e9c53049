use rialto_types::resource::cluster::JoinRole;

use super::*;

#[test]
fn a_second_agent_is_rejected_only_if_the_first_is_seen_after_the_request() {
    let after_3_s = |state, age_ms, is_unsettled| {
        vacancy(&ComponentContact { state, age_ms }, Duration::from_secs(3), is_unsettled)
    };
    assert_eq!(after_3_s(ContactState::Connected, Some(500), false), Vacancy::Occupied);
    assert_eq!(after_3_s(ContactState::Connected, Some(4_000), false), Vacancy::Undecided);
    assert_eq!(after_3_s(ContactState::Silent, Some(500), false), Vacancy::Vacant);
    assert_eq!(after_3_s(ContactState::Unknown, None, false), Vacancy::Vacant);
    assert_eq!(after_3_s(ContactState::Unknown, None, true), Vacancy::Undecided);
}

#[test]
fn a_stale_epoch_is_rejected_only_for_an_earlier_release() {
    let east = "east".parse().expect("a name");
    assert!(check_can_report(&east, 5, 9, Format::FIRST).is_err());
    assert!(check_can_report(&east, 10, 9, Format::FIRST).is_ok());
    assert!(check_can_report(&east, 5, 9, Format::EIGHTH).is_ok());
}

#[test]
fn an_agent_rejoins_only_after_a_failure_and_with_a_new_token_for_its_cluster() {
    let id = "spiffe://east.rialto/rialto/agent/agent".parse().expect("an id");
    let tried = token("tried", Some("east"));
    let reissued = JoinToken { secret: "another".into(), ..tried.clone() };
    let cases = [
        (true, token("new", Some("east")), TokenAction::Redeem),
        (false, token("new", Some("east")), TokenAction::Ignore),
        (true, token("first", Some("east")), TokenAction::Ignore),
        (true, tried.clone(), TokenAction::Ignore),
        (true, reissued, TokenAction::Redeem),
        (true, token("new", Some("west")), TokenAction::Reject),
        (false, token("new", Some("west")), TokenAction::Ignore),
        (true, token("new", None), TokenAction::Reject),
    ];
    for (row, (has_failed, token, expected)) in cases.into_iter().enumerate() {
        let agent =
            DisconnectedAgent { id: &id, has_failed, joined_by: "first", last_tried: Some(&tried) };
        assert_eq!(rejoin_action(&agent, &token), expected, "row {row}");
    }
}

fn token(name: &str, cluster: Option<&str>) -> JoinToken {
    JoinToken {
        fleet: None,
        name: name.parse().expect("a name"),
        secret: "secret".into(),
        role: JoinRole::Agent,
        cluster: cluster.map(|cluster| cluster.parse().expect("a cluster")),
        bridges: Vec::new(),
        fingerprint: String::new(),
    }
}
