use super::*;

#[test]
fn only_a_sign_of_life_after_the_request_keeps_a_second_agent_out() {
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
fn only_an_earlier_release_is_refused_for_an_epoch_that_is_behind() {
    let east = "east".parse().expect("a name");
    assert!(check_can_report(&east, 5, 9, Format::FIRST).is_err());
    assert!(check_can_report(&east, 10, 9, Format::FIRST).is_ok());
    assert!(check_can_report(&east, 5, 9, Format::EIGHTH).is_ok());
}
