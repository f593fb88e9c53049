use proptest::prelude::*;

use super::*;

#[test]
fn weight_is_rate_by_utilization_in_every_format() {
    for (value, weight) in [
        ("TEXT cpu_utilization=0.5, rps_fractional=100", Some(200.0)),
        ("TEXT cpu_utilization=0.5,rps_fractional=100,eps=50", Some(100.0)),
        (r#"JSON {"applicationUtilization":0.25,"rps_fractional":100}"#, Some(400.0)),
        ("BIN Cc3MzMzMzOw/GKwCIgNhYmMxAAAAAAAAWUBJAAAAAAAA4D8=", Some(200.0)),
        ("TEXT cpu_utilization=0.5", None),
        ("TEXT cpu_utilization=0,rps_fractional=100", None),
        ("TEXT cpu_utilization=0.5,rps_fractional=0", None),
        ("TEXT cpu_utilization=1e-300,rps_fractional=1", None),
        ("TEXT cpu_utilization=NaN,rps_fractional=inf", None),
        ("JSON [1]", None),
        ("BIN CQ", None),
    ] {
        assert_eq!(LoadReport::parse(value.as_bytes()).weight(), weight, "{value}");
    }
}

proptest! {
    #[test]
    fn any_message_gives_a_usable_weight_or_none(cpu: u64, rate: u64, rest: Vec<u8>) {
        let known = [&[0x09][..], &cpu.to_le_bytes(), &[0x31], &rate.to_le_bytes()].concat();
        for message in [[&known[..], &rest].concat(), known] {
            let report = LoadReport::from_binary(STANDARD_NO_PAD.encode(message).as_bytes());
            let weight = report.and_then(|it| it.weight());
            prop_assert!(weight.is_none_or(|it| it > 0.0 && it.is_finite()));
        }
    }
}
