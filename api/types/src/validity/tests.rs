use super::*;

const HOUR: Duration = Duration::from_secs(3600);

fn at(hour: u32) -> Timestamp {
    Timestamp::default().plus(HOUR * hour)
}

fn hours(from: u32, to: u32) -> Validity {
    Validity { not_before: at(from), not_after: at(to) }
}

#[test]
fn a_working_certificate_is_not_replaced_by_one_that_is_not_valid_now() {
    let held = hours(100, 124);
    assert!(held.accepts_replacement(hours(112, 136), at(112)));
    assert!(!held.accepts_replacement(hours(125, 149), at(112)), "the issuer's clock is ahead");
    assert!(!held.accepts_replacement(hours(50, 74), at(112)), "the issuer's clock is behind");
    assert!(!held.accepts_replacement(hours(200, 224), at(130)), "expired, within its grace");
}

#[test]
fn a_component_whose_own_clock_is_ahead_keeps_renewing() {
    assert!(hours(100, 124).accepts_replacement(hours(112, 136), at(900)));
}

#[test]
fn a_certificate_from_the_future_is_replaced_at_once() {
    let held = hours(200, 224);
    assert!(held.needs_renewal(at(112)));
    assert!(held.accepts_replacement(hours(112, 136), at(112)));
    assert!(!held.needs_renewal(at(201)));
}

#[test]
fn the_grace_period_extends_validity_at_both_ends() {
    let trusts =
        |now| hours(100, 124).contains(hours(100, 124).verification_time(at(now), HOUR * 10));
    assert_eq!([89, 90, 110, 134, 135].map(trusts), [false, true, true, true, false]);
}
