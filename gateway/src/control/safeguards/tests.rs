use super::*;
use crate::limits;

#[test]
fn identities_count_only_for_the_grace_after_a_confirmation() {
    let started = Instant::now();
    let at = |seconds| started + Duration::from_secs(seconds);
    let grace = Some(limits::CALLER_GRACE_DEFAULT);
    let restored = Facts { grace, started, confirmed: None, is_upgrading: false };
    assert_eq!(restored.validity(at(0)), CallerValidity::Expired { confirmed: started });
    let facts = Facts { confirmed: Some(at(10)), ..restored };
    assert_eq!(facts.validity(at(54)), CallerValidity::Current);
    assert_eq!(facts.validity(at(55)), CallerValidity::Expired { confirmed: at(10) });
    for unlimited in [Facts { grace: None, ..facts }, Facts { is_upgrading: true, ..facts }] {
        assert_eq!(unlimited.validity(at(999)), CallerValidity::Unlimited);
    }
}
