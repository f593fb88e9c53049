use super::*;

#[test]
fn durations_are_parsed_in_gateway_api_format() {
    for (text, ms) in [("0s", 0), ("1m30s", 90_000), ("2h0m5s", 7_205_000), ("250ms", 250)] {
        assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text}");
    }
    let longest = format!("{}ms", u64::MAX);
    assert_eq!(parse(&longest).map(format), Ok(longest.clone()));
    let longer = format!("{longest}1ms");
    for text in ["", "5", "s", "1.5s", "1m 30s", "-1s", "1d", "99999999999999999h", &longer] {
        assert!(parse(text).is_err(), "{text}");
    }
    assert_eq!(format(Duration::from_millis(90_000)), "90s");
}
