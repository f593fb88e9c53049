use super::EarlyDataPolicy::{All, Handshakes};
use super::*;

#[test]
fn without_the_setting_only_handshakes_on_a_long_path_are_sent_early() {
    assert_eq!(EarlyDataPolicy::new(false, || false), None);
    assert_eq!(EarlyDataPolicy::new(false, || true), Some(Handshakes));
    assert_eq!(EarlyDataPolicy::new(true, || false), Some(All));
}

#[test]
fn application_data_needs_the_setting_and_is_never_resent() {
    for first in [&b"INCR x"[..], b"GET / HTTP/1.1\r\n\r\n"] {
        assert_eq!(Handshakes.select(first), Some(EarlyData::NONE));
        assert_eq!(All.select(first), Some(EarlyData { length: first.len(), may_resend: false }));
    }
}

#[test]
fn a_handshake_may_be_resent_without_what_follows_it() {
    let resent = |length| Some(EarlyData { length, may_resend: true });
    let hello = handshake_record(304, 300);
    let zero_round_trip_data = [&hello[..], &[23, 3, 3, 0, 2, 7, 7]].concat();
    for policy in [Handshakes, All] {
        assert_eq!(policy.select(&hello), resent(309));
        assert_eq!(policy.select(&hello[..308]), None, "more is coming");
        assert_eq!(policy.select(b""), None);
        assert_eq!(policy.select(&zero_round_trip_data), resent(309));
        assert_eq!(policy.select(&handshake_record(100, 300)), resent(105));
        assert_eq!(policy.select(&handshake_record(400, 300)), resent(309));
        assert_eq!(policy.select(&[&POSTGRES_SSL_REQUEST[..], b"more"].concat()), resent(8));
    }
}

#[test]
fn bytes_that_only_resemble_a_client_hello_are_not_sent() {
    let hello = handshake_record(304, 300);
    assert_eq!(Handshakes.select(&hello[..10]), Some(EarlyData::NONE));
    for position in [0, 1, 2, 5, 6, 9, 10] {
        let mut other = hello.clone();
        other[position] = 9;
        assert_eq!(Handshakes.select(&other), Some(EarlyData::NONE), "byte {position}");
    }
}

/// A record of this length that begins with a ClientHello of that length.
fn handshake_record(record: u16, hello: u16) -> Vec<u8> {
    let (record_length, hello_length) = (record.to_be_bytes(), hello.to_be_bytes());
    let mut bytes = [&[22, 3, 1], &record_length[..], &[1, 0], &hello_length, &[3, 3]].concat();
    bytes.resize(5 + usize::from(record), 0);
    bytes
}
