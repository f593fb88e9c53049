use super::*;

#[test]
fn grpc_timeout_is_parsed_in_every_unit() {
    let timeouts = ["1H", "2M", "3S", "4m", "5u", "6n", "99999999S"];
    let expect = [
        Duration::from_secs(3_600),
        Duration::from_secs(120),
        Duration::from_secs(3),
        Duration::from_millis(4),
        Duration::from_micros(5),
        Duration::from_nanos(6),
        Duration::from_secs(99_999_999),
    ];
    let read = timeouts.map(|text| parse_timeout(text.as_bytes()).expect("valid"));
    assert_eq!(read, expect);
    for wrong in ["", "S", "1", "1s", "-1S", "100000000S", "1 S"] {
        assert_eq!(parse_timeout(wrong.as_bytes()), None, "{wrong:?}");
    }
}

#[test]
fn grpc_message_is_encoded_as_a_valid_header_value() {
    assert_eq!(encode_message("100 % `größer`\n"), "100 %25 `gr%C3%B6%C3%9Fer`%0A");
}
