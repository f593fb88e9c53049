use super::*;
use crate::health;

#[test]
fn a_call_fails_on_a_service_error_or_when_its_caller_gives_up() {
    let ms = Duration::from_millis;
    let is_failed = |outcome| matches!(outcome, Outcome::Failed(_));
    assert_eq!(Outcome::from_response(404, None), Outcome::Served);
    assert!(is_failed(Outcome::from_response(500, None)));
    let failures = (0..=16).filter(|status| is_failed(Outcome::from_response(200, Some(*status))));
    assert_eq!(failures.collect::<Vec<_>>(), [2, 4, 13, 14, 15]);
    assert!(is_failed(Outcome::from_error(Code::NoHealthyEndpoint)));
    assert_eq!(Outcome::from_error(Code::AccessDenied), Outcome::Refused(Code::AccessDenied));
    assert!(is_failed(Outcome::from_abandoned(ms(200))));
    assert!(!is_failed(Outcome::from_abandoned(ms(1))));
}

#[test]
fn an_error_that_only_reports_the_callers_deadline_is_not_held_against_the_endpoint() {
    let exceeded = Outcome::from_response(200, Some(4));
    assert_eq!(
        health::EndpointOutcome::from_call(exceeded),
        Some(health::EndpointOutcome::ServerError)
    );
    let late = exceeded.past_callers_deadline(Duration::from_millis(1));
    assert_eq!(health::EndpointOutcome::from_call(late), None);
}

#[test]
fn grpc_statuses_are_named_by_their_http_equivalents() {
    assert_eq!([14, 8, 4, 13, 2, 0].map(http_status_of_grpc), [503, 429, 504, 500, 500, 200]);
}

#[test]
fn a_slow_client_explains_a_timeout_and_a_stalled_one_also_a_reset() {
    let ms = Duration::from_millis;
    for (total, longest, expected) in
        [(400, 400, [false; 2]), (1_900, 50, [true, false]), (1_900, 1_900, [true; 2])]
    {
        let delay = ClientDelay { total: ms(total), longest: ms(longest) };
        assert_eq!(
            [true, false].map(|it| delay.explains_failure(it, ms(2_000))),
            expected,
            "{delay:?}"
        );
    }
}
